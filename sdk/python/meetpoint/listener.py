"""Accepts the streams of a service, like the server that `asyncio.start_server` returns."""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Coroutine
from typing import Any

from . import _native
from .arrivals import next_of
from .close_reason import CloseReason
from .errors import Error, NodeEnded
from .transport import StreamHandler, StreamPair, open_streams

# The event loop only keeps weak references to tasks, and handlers can outlive their listener.
_TASKS: set[asyncio.Task[None]] = set()


class Listener:
    """A service that peers can dial. Create it with `Node.listen`.

    As an asynchronous context manager, it closes at the end of the block.
    """

    def __init__(
        self, native: _native.Listener, service: str, handler: StreamHandler | None, limit: int
    ) -> None:
        self._native = native
        self._streams = native.streams()
        self._service = service
        self._handler = handler
        self._limit = limit
        self._closed = asyncio.Event()

        if handler is not None:
            _spawn(self._serve(handler))

    async def accept(self) -> StreamPair:
        """Waits for the next stream of a listener that has no handler. Canceling loses no stream.

        Raises NotConnected if the listener is closed or the node has shut down.
        """
        if self._handler is not None:
            raise RuntimeError("cannot call accept() on a listener that has a handler")

        return await self._next_stream()

    async def serve_forever(self) -> None:
        """Waits until the listener is closed or the node shuts down. Canceling this closes it."""
        if self._handler is None:
            raise RuntimeError("the listener has no handler; pass one to listen(), or call accept()")

        try:
            await self.wait_closed()
        finally:
            self.close()

    def is_serving(self) -> bool:
        """Returns True until the listener is closed."""
        return not self._closed.is_set()

    def close(self) -> None:
        """Stops the service and releases its name. Streams that have been accepted stay open."""
        self._native.close()
        self._closed.set()

        # A canceled `accept` may have left a stream here, whose peer would wait forever.
        if unclaimed := self._streams.take():
            unclaimed.abort()

    async def wait_closed(self) -> None:
        """Waits until the listener is closed. It does not wait for running handlers."""
        await self._closed.wait()

    async def __aenter__(self) -> Listener:  # noqa: PYI034 (typing.Self needs Python 3.11)
        return self

    async def __aexit__(self, kind: object, error: object, trace: object) -> None:
        self.close()

    async def _next_stream(self) -> StreamPair:
        return open_streams(await next_of(self._streams), self._service, self._limit)

    async def _serve(self, handler: StreamHandler) -> None:
        try:
            while True:
                _spawn(_handle(handler, *await self._next_stream()))
        except NodeEnded:
            pass
        finally:
            self.close()


async def _handle(
    handler: StreamHandler, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> None:
    try:
        result = handler(reader, writer)
        if inspect.isawaitable(result):
            await result
    except asyncio.CancelledError:
        writer.close()
        raise
    except Exception as error:  # noqa: BLE001 (the event loop reports it)
        writer.close()

        # Leaving interrupts all running handlers, which is as expected as canceling them.
        if not (isinstance(error, Error) and error.close_reason is CloseReason.NODE_ENDED):
            context = {"message": "unhandled exception in a stream handler", "exception": error}
            asyncio.get_running_loop().call_exception_handler(context)


def _spawn(work: Coroutine[Any, Any, None]) -> None:
    task = asyncio.create_task(work)
    _TASKS.add(task)
    task.add_done_callback(_TASKS.discard)
