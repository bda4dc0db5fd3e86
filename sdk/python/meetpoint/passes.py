"""A node's key from memory, and the calls of the application's backend for passes."""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Awaitable, Callable
from typing import Union

from . import _native

FetchPass = Callable[[str], Union[str, Awaitable[str]]]  # noqa: UP007 - Python 3.9 evaluates this.


def new_key() -> str:
    """A new secret key in PEM, for `Node(key=...)`. Whoever has it can act as that node."""
    return _native.new_key()


def backend(fetch: FetchPass) -> Callable[[str, _native.Reply], object]:
    """A function by which another thread has `fetch` called from the running event loop."""
    loop = asyncio.get_running_loop()

    def begin(node_id: str, reply: _native.Reply) -> None:
        task = loop.create_task(_answer(fetch, node_id, reply))
        reply.ended().add_done_callback(lambda _: task.cancel())

    return lambda node_id, reply: loop.call_soon_threadsafe(begin, node_id, reply)


async def _answer(fetch: FetchPass, node_id: str, reply: _native.Reply) -> None:
    try:
        # A plain function may block, or return a coroutine.
        is_async = inspect.iscoroutinefunction(fetch)
        given: object = fetch(node_id) if is_async else await asyncio.to_thread(fetch, node_id)
        if inspect.isawaitable(given):
            given = await given
        if isinstance(given, str):
            reply.answer(given.encode())
        else:
            reply.fail(f"fetch_pass must return a str, not {type(given).__name__}")
    except Exception as error:  # noqa: BLE001 - The node reports it, and asks again.
        reply.fail(f"{type(error).__name__}: {error}")
