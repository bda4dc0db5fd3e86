"""Prevents two `async for` loops from silently splitting the items of one queue."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from typing import TypeVar
from weakref import WeakValueDictionary

from .errors import ArgumentError

T = TypeVar("T")

# The loop that is reading each queue. `break` drops a loop's iterator, which removes its entry.
RunningLoops = WeakValueDictionary[str, object]


class ExclusiveIterator(AsyncIterator[T]):
    """Allows one loop at a time among the iterators that have the same `loops` and `subject`."""

    def __init__(self, loops: RunningLoops, subject: str) -> None:
        self._loops = loops
        self._subject = subject

    def __aiter__(self) -> AsyncIterator[T]:  # noqa: PYI034 (one iterator per loop)
        return _Loop(self, self._loops, self._subject)


class _Loop(AsyncIterator[T]):
    def __init__(self, source: AsyncIterator[T], loops: RunningLoops, subject: str) -> None:
        self._source = source
        self._loops = loops
        self._subject = subject

    async def __anext__(self) -> T:
        if not self._claim():
            # The other loop may have just been canceled, and needs a turn to exit.
            await asyncio.sleep(0)
            if not self._claim():
                raise ArgumentError(f"another loop is already reading {self._subject}; stop it first")

        try:
            return await self._source.__anext__()
        except BaseException:
            # The traceback keeps this iterator alive.
            if self._loops.get(self._subject) is self:
                del self._loops[self._subject]
            raise

    def _claim(self) -> bool:
        return self._loops.setdefault(self._subject, self) is self
