"""Attaches asyncio protocols, readers and writers to native streams."""

from __future__ import annotations

import asyncio
from asyncio.sslproto import SSLProtocol
from collections.abc import Callable
from typing import TYPE_CHECKING, TypeVar, cast

from . import _native
from .errors import ArgumentError
from .transport import StreamPair, StreamTransport

if TYPE_CHECKING:
    from ssl import SSLContext

P = TypeVar("P", bound=asyncio.BaseProtocol)


def open_streams(
    stream: _native.ByteStream, service: str, limit: int, *, server_side: bool = False
) -> StreamPair:
    """Wraps a native stream, as `asyncio.open_connection` wraps a socket."""
    reader = asyncio.StreamReader(limit)
    protocol = asyncio.StreamReaderProtocol(reader)
    transport = StreamTransport(stream, service, protocol)
    protocol.connection_made(transport)

    if server_side:
        # `StreamWriter.start_tls` acts as the server if this callback exists.
        protocol._client_connected_cb = lambda *_: None  # type: ignore[attr-defined]

    return reader, asyncio.StreamWriter(transport, protocol, reader, asyncio.get_running_loop())


def check_protocol_arguments(factory: object, ssl: object) -> None:
    """Rejects arguments that would otherwise only fail once a stream is open."""
    if not callable(factory):
        raise ArgumentError(
            f"invalid protocol factory {factory!r}: must be a callable that returns a protocol"
        )
    if ssl is not None and not hasattr(ssl, "wrap_bio"):
        raise ArgumentError(f"invalid ssl argument {ssl!r}: must be an ssl.SSLContext or None")


async def open_protocol(
    stream: _native.ByteStream,
    service: str,
    factory: Callable[[], P],
    ssl: SSLContext | None,
    server_hostname: str | None,
) -> tuple[asyncio.Transport, P]:
    """Connects a new protocol to a stream. Without `server_hostname`, it is the TLS server."""
    transport = StreamTransport(stream, service, asyncio.Protocol())
    try:
        protocol = factory()
        if ssl is None:
            transport.set_protocol(protocol)
            protocol.connection_made(transport)
            return transport, protocol

        # `loop.start_tls` is not an option, because uvloop only accepts its own transports.
        loop = asyncio.get_running_loop()
        handshake = loop.create_future()
        tls = SSLProtocol(loop, protocol, ssl, handshake, server_hostname is None, server_hostname)
        encrypted = cast(asyncio.Transport, tls._app_transport)

        transport.set_protocol(tls)
        tls.connection_made(transport)
        await handshake
        return encrypted, protocol
    except BaseException:
        transport.abort()
        raise
