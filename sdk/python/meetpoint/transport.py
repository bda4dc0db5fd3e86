"""The asyncio transport below the streams of `Node.dial` and `Node.listen`.

Like a socket transport, it uses callbacks instead of tasks, so canceling all tasks does not affect
it. Its write buffer is in the native library, which keeps sending after the event loop has stopped.
"""

from __future__ import annotations

import asyncio
import ipaddress
import sys
from asyncio import constants, transports
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Any

from . import _native
from .close_reason import CloseReason
from .connection import ConnectionStats, PathInfo
from .errors import Error
from .streams import Data, as_bytes

StreamPair = tuple[asyncio.StreamReader, asyncio.StreamWriter]
StreamHandler = Callable[[asyncio.StreamReader, asyncio.StreamWriter], object]


@dataclass(frozen=True)
class PeerIdentity:
    """The authenticated identity of a stream's peer, from `writer.get_extra_info("peer")`."""

    id: str
    """The peer's public key. Use this for authorization, because names can be reused."""
    name: str
    capabilities: tuple[str, ...]
    """The capabilities that the peer declared."""
    owner: str | None
    """The user who owns the peer, as verified by the server."""
    tags: tuple[str, ...]
    """The peer's tags, as verified by the server."""


class _Service(str):
    """A service name in the place of a port. Libraries that convert it to a number get 0."""

    __slots__ = ()

    def __index__(self) -> int:
        return 0


class StreamTransport(transports._FlowControlMixin):
    """Connects a native stream to an asyncio protocol."""

    # `loop.sendfile` and `loop.start_tls` require these attributes and the base class.
    _sendfile_compatible = constants._SendfileMode.FALLBACK
    _start_tls_compatible = True

    # The base class provides these, but its type stubs omit them.
    _loop: asyncio.AbstractEventLoop
    _protocol_paused: bool
    _maybe_pause_protocol: Callable[[], None]
    _maybe_resume_protocol: Callable[[], None]

    def __init__(
        self, stream: _native.ByteStream, service: str, protocol: asyncio.BaseProtocol
    ) -> None:
        super().__init__(loop=asyncio.get_running_loop())
        self._protocol: Any = protocol
        self._info = _identity(stream.connection(), service)
        self._stream: _native.ByteStream | None = stream
        self._is_closing = False

        self._pending_read: _native.Operation[bytes] | None = None
        # The part of a chunk that did not fit in the buffer of a BufferedProtocol.
        self._unread: bytes | memoryview = b""
        self._is_read_scheduled = False
        self._is_reading_paused = False
        self._has_read_eof = False

        self._buffered_bytes = 0
        self._has_written_eof = False
        self._deferred_error: BrokenPipeError | None = None
        self._tls_flow_control: Callable[[], None] | None = None

        # As with a socket, a task that `connection_made` creates starts before any data arrives.
        self._call_soon(self._schedule_read)

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        """Returns `peer`, `peername`, `path`, `stats` or `close_reason`, even after closing."""
        if name in ("path", "stats", "close_reason"):
            self._update_info()
        return self._info.get(name, default)

    def get_protocol(self) -> asyncio.BaseProtocol:
        protocol: asyncio.BaseProtocol = self._protocol
        return protocol

    def set_protocol(self, protocol: asyncio.BaseProtocol) -> None:
        # `loop.sendfile` can remove its temporary protocol while that is paused. The original one is
        # not paused then, and would reject the call to resume.
        if type(getattr(self, "_protocol", None)).__name__ == "_SendfileFallbackProtocol":
            self._protocol_paused = False
        self._protocol = protocol

        # Since Python 3.11, a paused TLS layer keeps data in its own buffer, which would be lost
        # when the node leaves. It is therefore never paused, and applies its limits to our buffer.
        self._tls_flow_control = getattr(protocol, "_control_app_writing", None)
        if self._tls_flow_control is not None:
            self._protocol._get_write_buffer_size = self.get_write_buffer_size

    def is_reading(self) -> bool:
        return not self._is_reading_paused and not self._is_closing

    def pause_reading(self) -> None:
        self._is_reading_paused = True

    def resume_reading(self) -> None:
        self._is_reading_paused = False
        self._schedule_read()

    def write(self, data: Data) -> None:
        data = as_bytes(data)
        if self._has_written_eof:
            raise RuntimeError("cannot call write() after write_eof()")
        if not data or self._stream is None or self._is_closing:
            return
        if self._deferred_error is not None:
            self._release(self._deferred_error)
            return

        self._stream.write(data)
        if self._buffered_bytes == 0:
            self._call_soon(self._flush)

        self._buffered_bytes += len(data)
        if self._tls_flow_control is None:
            self._maybe_pause_protocol()

    def can_write_eof(self) -> bool:
        return True

    def write_eof(self) -> None:
        if self._stream is not None and not self._is_closing:
            self._has_written_eof = True
            self._stream.write_eof()

    def get_write_buffer_size(self) -> int:
        return self._buffered_bytes

    def is_closing(self) -> bool:
        return self._is_closing

    def close(self) -> None:
        if self._stream is None or self._is_closing or sys.is_finalizing():
            return

        self._update_info()
        self._is_closing = True
        self._pending_read = None
        self._call_soon(self._poll_close, self._stream.close())

    def abort(self) -> None:
        # Libraries call this right after `close`, when a socket's drained data is in the kernel.
        if self._is_closing and not self._protocol_paused:
            self._release(None)
        else:
            self._force_close(None)

    def _schedule_read(self) -> None:
        if not self._is_read_scheduled and not self._has_read_eof:
            self._is_read_scheduled = True
            self._call_soon(self._read)

    def _read(self, _wakeup: object = None) -> None:
        """Delivers at most one chunk, so that a fast peer cannot starve the event loop."""
        self._is_read_scheduled = False
        if self._stream is None or not self.is_reading():
            return

        if not self._unread:
            self._pending_read = self._pending_read or self._stream.read()
            try:
                wakeup, data = self._pending_read.poll()
            except Error as error:
                self._release(error)
                return

            if wakeup is not None:
                self._is_read_scheduled = True
                wakeup.add_done_callback(self._read)
                return

            self._pending_read = None
            self._unread = data

        try:
            self._deliver()
        except Exception as error:  # noqa: BLE001 (the event loop reports it)
            message = "the protocol failed to handle incoming data"
            self._loop.call_exception_handler({"message": message, "exception": error})
            self._force_close(error)
        else:
            self._schedule_read()

    def _deliver(self) -> None:
        data = self._unread
        self._unread = b""

        if not data:
            self._has_read_eof = True
            if not self._protocol.eof_received():
                self.close()
        elif isinstance(self._protocol, asyncio.BufferedProtocol):
            with memoryview(self._protocol.get_buffer(len(data))).cast("B") as buffer:
                size = min(len(buffer), len(data))
                buffer[:size] = data[:size]
            if size == 0:
                raise RuntimeError("get_buffer() returned an empty buffer")

            self._unread = memoryview(data)[size:]
            self._protocol.buffer_updated(size)
        else:
            self._protocol.data_received(bytes(data))

    def _flush(self) -> None:
        """Starts to wait for the buffered data. After `close`, `_poll_close` waits instead."""
        if self._stream is not None and not self._is_closing:
            self._stream.flush().add_done_callback(partial(self._on_flushed, self._buffered_bytes))

    def _on_flushed(self, size: int, flushed: asyncio.Future[None]) -> None:
        error = flushed.exception()
        is_blocked = self._protocol_paused or self._buffered_bytes > self.get_write_buffer_limits()[1]
        if isinstance(error, BrokenPipeError) and self._stream is not None and not is_blocked:
            # As with TCP, only the next write fails, so the peer's last data can still be read.
            self._deferred_error = error
        elif error is not None or self._stream is None:
            self._release(error)
            return

        self._buffered_bytes -= size
        if self._buffered_bytes > 0:
            self._flush()

        self._maybe_resume_writing()

    def _maybe_resume_writing(self) -> None:
        if self._tls_flow_control is None:
            self._maybe_resume_protocol()
        else:
            self._tls_flow_control()

    def _poll_close(self, closing: _native.Operation[None], _wakeup: object = None) -> None:
        if self._stream is None:
            return

        try:
            wakeup, _ = closing.poll()
        except Error as error:
            self._release(error)
            return

        if wakeup is None:
            self._buffered_bytes = 0
            self._maybe_resume_writing()
            self._release(None)
        else:
            wakeup.add_done_callback(partial(self._poll_close, closing))

    def _force_close(self, error: Exception | None) -> None:
        """Aborts the stream. asyncio's TLS layer calls this method by name."""
        # When the TLS shutdown times out, a slow reader must still get the remaining data.
        is_slow = self._tls_flow_control is not None and isinstance(error, TimeoutError)
        if self._stream is not None and not is_slow:
            self._stream.abort()

        self._release(error)

    def _release(self, error: BaseException | None) -> None:
        """Drops the native stream and notifies the protocol, unless that has already happened."""
        if self._stream is None:
            return

        self._update_info()
        reason = error.close_reason if isinstance(error, Error) else None
        self._info.setdefault("close_reason", reason or CloseReason.CLOSED)

        self._is_closing = True
        self._buffered_bytes = 0
        self._stream = None
        self._pending_read = None

        self._call_soon(self._protocol.connection_lost, error)

    def _update_info(self) -> None:
        if self._stream is None:
            return

        connection = self._stream.connection()
        self._info["path"] = PathInfo(*connection.path())
        self._info["stats"] = ConnectionStats(*connection.stats())
        if not self._is_closing and (reason := connection.close_reason):
            self._info["close_reason"] = reason

    def _call_soon(self, callback: Callable[..., None], *arguments: object) -> None:
        # The finalizer of a StreamWriter can close the transport after the loop has been closed.
        if not self._loop.is_closed():
            self._loop.call_soon(callback, *arguments)


def _identity(connection: _native.Connection, service: str) -> dict[str, object]:
    peer = PeerIdentity(
        id=connection.peer,
        name=connection.peer_name,
        capabilities=tuple(connection.peer_capabilities),
        owner=connection.peer_owner,
        tags=tuple(connection.peer_tags),
    )

    # Code that was written for TCP expects `peername` to be a pair of a host and a port.
    return {"peer": peer, "peername": (_host(peer), _Service(service))}


def _host(peer: PeerIdentity) -> str:
    """Returns the peer's name, or its ID if the name is an IP address. Both can be dialed.

    A peer may choose its own name, and libraries trust certain addresses. For example, uvicorn
    accepts forwarding headers from 127.0.0.1.
    """
    try:
        ipaddress.ip_address(peer.name)
    except ValueError:
        return peer.name

    return peer.id
