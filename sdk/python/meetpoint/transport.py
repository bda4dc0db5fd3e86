"""The asyncio transport below the streams of `Node.dial` and `Node.listen`.

Like a socket transport, it uses callbacks instead of tasks, so canceling all tasks does not affect
it. Its write buffer is in the native library, which keeps sending after the event loop has stopped.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Any, cast

from . import _native
from .close_reason import CloseReason
from .connection import PathInfo
from .errors import Error
from .streams import Data, as_bytes

StreamPair = tuple[asyncio.StreamReader, asyncio.StreamWriter]
StreamHandler = Callable[[asyncio.StreamReader, asyncio.StreamWriter], object]

# These are the defaults of asyncio's socket transports.
HIGH_WATER_BYTES = 64 * 1024
HIGH_TO_LOW_RATIO = 4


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


def open_streams(stream: _native.ByteStream, service: str, limit: int) -> StreamPair:
    """Wraps a native stream, as `asyncio.open_connection` wraps a socket."""
    reader = asyncio.StreamReader(limit)
    protocol = asyncio.StreamReaderProtocol(reader)
    transport = StreamTransport(stream, service, protocol)
    protocol.connection_made(transport)

    return reader, asyncio.StreamWriter(transport, protocol, reader, asyncio.get_running_loop())


class StreamTransport(asyncio.Transport):
    """Connects a native stream to an asyncio protocol."""

    def __init__(self, stream: _native.ByteStream, service: str, protocol: asyncio.Protocol) -> None:
        super().__init__()
        self._loop = asyncio.get_running_loop()
        self._protocol = protocol
        self._info = _identity(stream.connection(), service)
        self._is_closing = False

        # The native stream closes when these two references are released.
        self._stream: _native.ByteStream | None = stream
        self._incoming: _native.Arrivals | None = stream.data()

        self._readable: asyncio.Future[bool] | None = None
        self._is_reading_paused = False

        self._buffered_bytes = 0
        self._is_writing_paused = False
        self._has_written_eof = False
        self.set_write_buffer_limits()

        self._call_soon(self._wait_for_data)

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        """Returns `peer`, `peername`, `path` or `close_reason`, even after the stream is closed."""
        self._update_info()
        return self._info.get(name, default)

    def get_protocol(self) -> asyncio.BaseProtocol:
        return self._protocol

    def set_protocol(self, protocol: asyncio.BaseProtocol) -> None:
        self._protocol = cast(asyncio.Protocol, protocol)

    def is_reading(self) -> bool:
        return not self._is_reading_paused and not self._is_closing

    def pause_reading(self) -> None:
        self._is_reading_paused = True

    def resume_reading(self) -> None:
        self._is_reading_paused = False
        self._call_soon(self._wait_for_data)

    def write(self, data: Data) -> None:
        data = as_bytes(data)
        if self._has_written_eof:
            raise RuntimeError("cannot call write() after write_eof()")
        if not data or self._stream is None or self._is_closing:
            return

        self._stream.write(data)
        if self._buffered_bytes == 0:
            self._call_soon(self._flush)

        self._buffered_bytes += len(data)
        self._apply_write_limits()

    def can_write_eof(self) -> bool:
        return True

    def write_eof(self) -> None:
        if self._stream is not None and not self._is_closing:
            self._has_written_eof = True
            self._stream.write_eof()

    def get_write_buffer_size(self) -> int:
        return self._buffered_bytes

    def get_write_buffer_limits(self) -> tuple[int, int]:
        return self._low_water_bytes, self._high_water_bytes

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        if high is None:
            high = HIGH_WATER_BYTES if low is None else low * HIGH_TO_LOW_RATIO
        if low is None:
            low = high // HIGH_TO_LOW_RATIO
        if not high >= low >= 0:
            raise ValueError(f"invalid write buffer limits: expected high ({high}) >= low ({low}) >= 0")

        self._high_water_bytes: int = high
        self._low_water_bytes: int = low
        self._apply_write_limits()

    def is_closing(self) -> bool:
        return self._is_closing

    def close(self) -> None:
        if self._stream is None or self._is_closing:
            return

        self._is_closing = True
        self._stream.write_eof()
        if self._buffered_bytes == 0:
            self._release(None)

    def abort(self) -> None:
        self._abort(None)

    def _wait_for_data(self) -> None:
        if self._incoming is not None and self._readable is None and self.is_reading():
            self._readable = asyncio.ensure_future(self._incoming.wait())
            self._readable.add_done_callback(self._on_readable)

    def _on_readable(self, readable: asyncio.Future[bool]) -> None:
        self._readable = None
        if readable.cancelled():
            return

        # If reading is paused, the next wait has the same result, so nothing is lost.
        error = readable.exception()
        if self._incoming is None or not self.is_reading():
            return
        if error is not None:
            self._release(error)
            return

        try:
            if readable.result():
                self._protocol.data_received(self._incoming.take())
                self._wait_for_data()
            else:
                self._incoming = None
                if not self._protocol.eof_received():
                    self.close()
        except Exception as failure:  # noqa: BLE001 (the event loop reports it)
            message = "the protocol failed to handle incoming data"
            self._loop.call_exception_handler({"message": message, "exception": failure})
            self._abort(failure)

    def _flush(self) -> None:
        """Starts to wait for the buffered data. One such wait is pending while there is any."""
        if self._stream is not None:
            self._stream.flush().add_done_callback(partial(self._on_flushed, self._buffered_bytes))

    def _on_flushed(self, size: int, flushed: asyncio.Future[None]) -> None:
        error = flushed.exception()
        if error is not None or self._stream is None:
            self._release(error)
            return

        self._buffered_bytes -= size
        if self._buffered_bytes > 0:
            self._flush()
        elif self._is_closing:
            self._release(None)

        self._apply_write_limits()

    def _apply_write_limits(self) -> None:
        if self._is_writing_paused and self._buffered_bytes <= self._low_water_bytes:
            self._is_writing_paused = False
            self._protocol.resume_writing()
        elif not self._is_writing_paused and self._buffered_bytes > self._high_water_bytes:
            self._is_writing_paused = True
            self._protocol.pause_writing()

    def _abort(self, error: Exception | None) -> None:
        if self._stream is not None:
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
        self._incoming = None
        if self._readable is not None and not self._loop.is_closed():
            self._readable.cancel()

        self._call_soon(self._protocol.connection_lost, error)

    def _update_info(self) -> None:
        if self._stream is None:
            return

        connection = self._stream.connection()
        self._info["path"] = PathInfo(*connection.path())
        if reason := connection.close_reason:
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
    return {"peer": peer, "peername": (peer.name, service)}
