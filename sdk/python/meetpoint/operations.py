"""Runs native operations on the thread of the event loop."""

from __future__ import annotations

import asyncio
import threading
from time import perf_counter
from typing import TypeVar

from . import _native

T = TypeVar("T")

# How long operations can keep completing immediately before other tasks get a turn.
TIME_SLICE_S = 0.001


class _TimeSlice(threading.local):
    deadline = 0.0


_slice = _TimeSlice()


async def complete(operation: _native.Operation[T]) -> T:
    """Waits for the result. Canceling loses nothing, because no `await` follows the last poll."""
    try:
        if perf_counter() > _slice.deadline:
            await asyncio.sleep(0)
            _slice.deadline = perf_counter() + TIME_SLICE_S

        while True:
            wakeup, result = operation.poll()
            if wakeup is None:
                return result

            await wakeup
            _slice.deadline = perf_counter() + TIME_SLICE_S
    except BaseException:
        # The traceback keeps the operation alive, which would block the next reader.
        operation.cancel()
        raise
