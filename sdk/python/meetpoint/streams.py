"""The two halves of a stream. Several tasks may use them; each call is served in its turn."""

from __future__ import annotations

import sys
from asyncio import IncompleteReadError
from typing import Union

from . import _native
from .arrivals import next_of
from .operations import complete

# Limits what a peer can make this process keep in memory.
LIMIT = 64 * 1024

Data = Union[bytes, bytearray, memoryview]


def as_bytes(data: Data) -> bytes:
    """`data`, or a copy that nobody changes. Raises TypeError for a number, of which `bytes` would make as many zeros."""
    return data if isinstance(data, bytes) else bytes(memoryview(data))


class SendStream:
    """The sending half of a stream.

    As a context manager it ends the stream, if the block has not: it finishes it, or resets it if the block fails.
    """

    def __init__(self, native: _native.Sender) -> None:
        self._native = native
        self._has_ended = False

    async def write(self, data: Data) -> None:
        """Sends `data`, and waits until the stream has taken all of it.

        If the task is canceled, the rest stays queued. Call `finish` to wait for it, or `reset` to
        discard it. If the node leaves first, the peer's read fails.
        """
        await complete(self._native.write(as_bytes(data)))

    async def finish(self) -> None:
        """Ends the stream after what was written."""
        self._has_ended = True
        await complete(self._native.finish())

    async def stopped(self) -> None:
        """Waits until the peer has received everything, after `finish`. Raises StreamError if it reads no more."""
        await self._native.stopped()

    async def reset(self, code: int = 0) -> None:
        """Gives the stream up: what was not sent yet is dropped, and the peer's reader gets an error."""
        self._has_ended = True
        await self._native.reset(code)

    async def __aenter__(self) -> SendStream:
        return self

    async def __aexit__(self, kind: object, error: object, trace: object) -> None:
        if not self._has_ended:
            await (self.finish() if kind is None else self.reset())


class RecvStream:
    """The receiving half of a stream. Iterating over it gives its lines."""

    def __init__(self, native: _native.Receiver) -> None:
        self._native = native
        self._data = native.data()
        self._buffer = bytearray()

    async def _more(self) -> bool:
        """Waits for more data; False at the end."""
        data = await next_of(self._data)
        self._buffer += data or b""
        return data is not None

    def _take(self, n: int) -> bytes:
        taken = bytes(self._buffer[:n])
        del self._buffer[:n]
        return taken

    async def read(self, n: int = -1) -> bytes:
        """Between 1 and `n` bytes, as soon as there are some; b"" at the stream's end.

        Without `n` all that comes until the end, however much that is: `read_to_end` limits it.
        """
        if n < 0:
            return await self.read_to_end(sys.maxsize)
        while n > 0 and not self._buffer and await self._more():
            pass
        return self._take(n)

    async def read_to_end(self, limit: int = LIMIT) -> bytes:
        """All that comes until the stream's end. Raises ValueError if that is more than `limit` bytes."""
        while len(self._buffer) <= limit:
            if not await self._more():
                return self._take(limit)
        raise ValueError(f"stream exceeds the limit of {limit} bytes")

    async def readexactly(self, n: int) -> bytes:
        """Exactly `n` bytes. Raises `asyncio.IncompleteReadError`, with the rest, if the stream ends before."""
        if n < 0:
            raise ValueError(f"n must not be negative, got {n}")
        while len(self._buffer) < n:
            if not await self._more():
                raise IncompleteReadError(self._take(n), n)
        return self._take(n)

    async def readline(self, limit: int = LIMIT) -> bytes:
        """A line with its b"\\n", which the last one may lack; b"" at the stream's end.

        Raises ValueError if the line has more than `limit` bytes, and skips what has come of it.
        """
        searched = 0
        while (end := self._buffer.find(b"\n", searched)) < 0 and len(self._buffer) <= limit:
            searched = len(self._buffer)
            if not await self._more():
                return self._take(limit)
        if not 0 <= end < limit:
            del self._buffer[: end + 1 or None]
            raise ValueError(f"line exceeds the limit of {limit} bytes")
        return self._take(end + 1)

    def __aiter__(self) -> RecvStream:
        return self

    async def __anext__(self) -> bytes:
        if line := await self.readline():
            return line
        raise StopAsyncIteration

    async def stop(self, code: int = 0) -> None:
        """Reads no more: the peer's writer gets an error."""
        await self._native.stop(code)
