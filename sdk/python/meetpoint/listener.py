"""Accepts the streams of a service, like the server that `asyncio.start_server` returns."""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Callable, Coroutine
from typing import TYPE_CHECKING, Any

from . import _native
from .arrivals import next_of
from .attach import open_protocol, open_streams
from .close_reason import CloseReason
from .errors import Error, NodeEnded
from .transport import StreamHandler, StreamPair

if TYPE_CHECKING:
    from ssl import SSLContext

_Handler = Callable[[_native.ByteStream], Coroutine[Any, Any, None]]

# The event loop only keeps weak references to tasks, and handlers can outlive their listener.
_TASKS: set[asyncio.Task[None]] = set()


class Listener:
    """A service that peers can dial. Create it with `Node.listen` or `Node.create_server`.

    As an asynchronous context manager, it closes at the end of the block.
    """

    sockets: tuple[()] = ()
    """Always empty. It exists for code that expects an `asyncio.Server`."""

    def __init__(
        self, native: _native.Listener, service: str, handler: _Handler | None, limit: int
    ) -> None:
        self._native = native
        self._streams = native.streams()
        self._service = service
        self._handler = handler
        self._limit = limit
        self._loop = asyncio.get_running_loop()
        self._closed = asyncio.Event()
        self._failure: NodeEnded | None = None
        self._waiters = 0

        if handler is not None:
            _spawn(self._serve(handler))

    async def accept(self) -> StreamPair:
        """Waits for the next stream of a listener that has no handler. Canceling loses no stream.

        Raises NotConnected if the listener is closed or the node has shut down.
        """
        if self._handler is not None:
            raise RuntimeError("cannot call accept() on a listener that has a handler")

        stream = await next_of(self._streams)
        return open_streams(stream, self._service, self._limit, server_side=True)

    async def serve_forever(self) -> None:
        """Waits until you close the listener or leave the cluster. Canceling this closes it.

        Raises NotConnected with the reason if the node shuts down otherwise.
        """
        if self._handler is None:
            raise RuntimeError("the listener has no handler; pass one to listen(), or call accept()")

        try:
            await self.wait_closed()
        finally:
            self._stop()

    async def start_serving(self) -> None:
        """Does nothing, because a listener serves from the moment that it is created."""

    def get_loop(self) -> asyncio.AbstractEventLoop:
        """Returns the event loop in which the listener was created."""
        return self._loop

    def is_serving(self) -> bool:
        """Returns True until the listener is closed."""
        return not self._closed.is_set()

    def close(self) -> None:
        """Stops the service and releases its name. Streams that have been accepted stay open."""
        # Cleanup code that calls this method and then `wait_closed` must not fail.
        self._failure = None
        self._stop()

    async def wait_closed(self) -> None:
        """Waits until the listener is closed. It does not wait for running handlers.

        Unless you have called `close`, this fails like `serve_forever`.
        """
        self._waiters += 1
        try:
            await self._closed.wait()
        finally:
            self._waiters -= 1

        if self._failure is not None:
            raise self._failure

    async def __aenter__(self) -> Listener:  # noqa: PYI034 (typing.Self needs Python 3.11)
        return self

    async def __aexit__(self, kind: object, error: object, trace: object) -> None:
        self.close()

    async def _serve(self, handler: _Handler) -> None:
        try:
            while True:
                _spawn(handler(await next_of(self._streams)))
        except NodeEnded as error:
            if error._is_unexpected:
                self._report(error)
        finally:
            self._stop()

    def _report(self, error: NodeEnded) -> None:
        self._failure = error

        if self._waiters == 0:
            context = {"message": f"the service {self._service!r} has stopped", "exception": error}
            self._loop.call_exception_handler(context)

    def _stop(self) -> None:
        self._native.close()
        self._closed.set()


async def run_protocol(
    factory: Callable[[], asyncio.BaseProtocol],
    service: str,
    ssl: SSLContext | None,
    stream: _native.ByteStream,
) -> None:
    """Passes an accepted stream to a new protocol."""
    try:
        await open_protocol(stream, service, factory, ssl, None)
    except Exception as error:  # noqa: BLE001 (the event loop reports it)
        # As in asyncio, peers must not be able to fill the log with failed TLS handshakes.
        loop = asyncio.get_running_loop()
        if ssl is None or not isinstance(error, OSError) or loop.get_debug():
            loop.call_exception_handler({"message": "failed to accept a stream", "exception": error})


async def run_handler(
    handler: StreamHandler, service: str, limit: int, stream: _native.ByteStream
) -> None:
    """Passes an accepted stream to a handler that takes a reader and a writer."""
    reader, writer = open_streams(stream, service, limit, server_side=True)
    # Only the transport may keep the stream alive, because the handler can outlive it.
    del stream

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
