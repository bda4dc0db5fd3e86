"""A node's key from memory, and the calls of the application's backend for passes."""

from __future__ import annotations

import asyncio
import contextvars
import inspect
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from typing import Any, Union

from . import _native

FetchPass = Callable[[str], Union[str, Awaitable[str]]]  # noqa: UP007 - Python 3.9 evaluates this.

# A node abandons a call that hangs and makes another one, but a thread cannot be stopped.
MAX_THREADS_PER_NODE = 32


def new_key() -> str:
    """A new secret key in PEM, for `Node(key=...)`. Whoever has it can act as that node."""
    return _native.new_key()


def backend(fetch: FetchPass) -> Callable[[str, _native.Reply], object]:
    """A function by which another thread has `fetch` called from the running event loop."""
    loop = asyncio.get_running_loop()
    if not inspect.iscoroutinefunction(fetch):
        fetch = _in_daemon_thread(fetch)

    def begin(node_id: str, reply: _native.Reply) -> None:
        task = loop.create_task(_answer(fetch, node_id, reply))
        reply.ended().add_done_callback(lambda _: task.cancel())

    return lambda node_id, reply: loop.call_soon_threadsafe(begin, node_id, reply)


async def _answer(fetch: FetchPass, node_id: str, reply: _native.Reply) -> None:
    try:
        # A plain function may itself return a coroutine.
        given: object = fetch(node_id)
        while inspect.isawaitable(given):
            given = await given
        if isinstance(given, str):
            reply.answer(given.encode())
        else:
            reply.fail(f"fetch_pass must return a str, not {type(given).__name__}")
    except asyncio.CancelledError:
        reply.fail("the call of fetch_pass was canceled")
        raise
    except Exception as error:  # noqa: BLE001 - The node reports it, and asks again.
        reply.fail(f"{type(error).__name__}: {error}")


def _in_daemon_thread(fetch: FetchPass) -> FetchPass:
    """Wraps a blocking function. With an executor, a call that hangs would prevent the exit."""
    free_threads = threading.Semaphore(MAX_THREADS_PER_NODE)

    def run(node_id: str, result: Future[Any]) -> None:
        try:
            if result.set_running_or_notify_cancel():
                result.set_result(fetch(node_id))
        except BaseException as error:  # noqa: BLE001 (the waiting task raises it)
            result.set_exception(error)
        finally:
            free_threads.release()

    def start(node_id: str) -> Awaitable[str]:
        if not free_threads.acquire(blocking=False):
            raise RuntimeError(f"{MAX_THREADS_PER_NODE} calls of fetch_pass are stuck; add a timeout")

        result: Future[Any] = Future()
        context = contextvars.copy_context()
        threading.Thread(target=context.run, args=(run, node_id, result), daemon=True).start()
        return asyncio.wrap_future(result)

    return start
