"""Sends httpx requests to peers. Requires the `httpx` package."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager

import anyio
import httpcore
import httpx

from .node import Node

__all__ = ["Transport"]

# These are the defaults of `httpx.AsyncClient`.
DEFAULT_LIMITS = httpx.Limits(max_connections=100, max_keepalive_connections=20)


class Transport(httpx.AsyncBaseTransport):
    """Dials `service` on the peer whose name or ID is the host of an `http://` URL.

    Pass it to `httpx.AsyncClient(transport=...)`. It reuses streams and raises httpx's exceptions.
    """

    def __init__(self, node: Node, service: str, *, limits: httpx.Limits = DEFAULT_LIMITS) -> None:
        self._pool = httpcore.AsyncConnectionPool(
            max_connections=limits.max_connections,
            max_keepalive_connections=limits.max_keepalive_connections,
            keepalive_expiry=limits.keepalive_expiry,
            network_backend=_Backend(node, service),
        )

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        url = request.url
        if url.scheme not in ("http", "ws"):
            raise httpx.UnsupportedProtocol(
                f"unsupported scheme {url.scheme!r}: use http://; streams are already encrypted"
            )

        converted = httpcore.Request(
            request.method,
            httpcore.URL(scheme=url.scheme, host=url.raw_host, port=url.port, target=url.raw_path),
            headers=request.headers.raw,
            content=request.stream,
            extensions=request.extensions,
        )
        with _httpx_errors():
            response = await self._pool.handle_async_request(converted)

        return httpx.Response(
            response.status,
            headers=response.headers,
            stream=_Body(response),
            extensions=response.extensions,
        )

    async def aclose(self) -> None:
        await self._pool.aclose()


class _Body(httpx.AsyncByteStream):
    def __init__(self, response: httpcore.Response) -> None:
        self._response = response

    async def __aiter__(self) -> AsyncIterator[bytes]:
        with _httpx_errors():
            async for chunk in self._response.aiter_stream():
                yield chunk

    async def aclose(self) -> None:
        await self._response.aclose()


class _Backend(httpcore.AsyncNetworkBackend):
    def __init__(self, node: Node, service: str) -> None:
        self._node = node
        self._service = service

    async def connect_tcp(
        self,
        host: str,
        port: int,
        timeout: float | None = None,
        local_address: object = None,
        socket_options: object = None,
    ) -> _Stream:
        with _httpcore_errors(httpcore.ConnectTimeout, httpcore.ConnectError):
            return _Stream(*await self._node.dial(host, self._service, timeout=timeout))


class _Stream(httpcore.AsyncNetworkStream):
    # The write timeout applies to each chunk, so that it only expires without progress.
    CHUNK_BYTES = 64 * 1024

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader = reader
        self._writer = writer

    async def read(self, max_bytes: int, timeout: float | None = None) -> bytes:
        with _httpcore_errors(httpcore.ReadTimeout, httpcore.ReadError), anyio.fail_after(timeout):
            return await self._reader.read(max_bytes)

    async def write(self, buffer: bytes, timeout: float | None = None) -> None:
        with _httpcore_errors(httpcore.WriteTimeout, httpcore.WriteError):
            for start in range(0, len(buffer), self.CHUNK_BYTES):
                self._writer.write(buffer[start : start + self.CHUNK_BYTES])
                with anyio.fail_after(timeout):
                    await self._writer.drain()

    async def aclose(self) -> None:
        # This only discards data if a write is still blocked, which means that it was abandoned.
        self._writer.close()
        self._writer.transport.abort()

    def get_extra_info(self, info: str) -> object:
        # This is how the pool detects that the peer has closed an idle stream.
        if info == "is_readable":
            # The reader is outdated if the event loop has not been running.
            has_closed = self._writer.get_extra_info("close_reason") is not None
            return has_closed or self._reader.at_eof() or self._writer.is_closing()
        return self._writer.get_extra_info(info)


@contextmanager
def _httpcore_errors(on_timeout: type[Exception], on_failure: type[Exception]) -> Iterator[None]:
    try:
        yield
    except TimeoutError as error:
        raise on_timeout(str(error)) from error
    except OSError as error:
        raise on_failure(str(error)) from error


@contextmanager
def _httpx_errors() -> Iterator[None]:
    try:
        yield
    except (httpcore.TimeoutException, httpcore.NetworkError, httpcore.ProtocolError) as error:
        # The two libraries use the same names for these exceptions.
        raise getattr(httpx, type(error).__name__, httpx.TransportError)(str(error)) from error
