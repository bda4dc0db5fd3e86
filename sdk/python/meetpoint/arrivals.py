"""Queues of arrivals from peers, taken one at a time."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable
from typing import Any, Callable, Optional, TypeVar

from . import _native
from .operations import complete

T = TypeVar("T")


def next_of(arrivals: _native.Arrivals) -> Awaitable[Any]:
    """Waits for the next item, or returns None at the end. Canceling loses no item."""
    return complete(arrivals.next())


class Arrivals(AsyncIterator[T]):
    """The items that arrive from now on, for `async for`.

    No generator, because a generator ends when a task that waits for it is cancelled, as by `asyncio.wait_for`. This goes on.
    """

    def __init__(self, native: _native.Arrivals, make: Callable[..., T]) -> None:
        self._native: Optional[_native.Arrivals] = native
        self._make = make

    async def __anext__(self) -> T:
        arrived = await next_of(self._native) if self._native else None
        if arrived is None:
            raise StopAsyncIteration
        return self._make(*arrived)

    async def aclose(self) -> None:
        """Reads no more, as `contextlib.aclosing` wants it."""
        self._native = None
