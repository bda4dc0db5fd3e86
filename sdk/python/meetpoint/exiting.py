"""Lets the remaining nodes deliver their data before the process exits."""

from __future__ import annotations

import atexit
import sys
import threading
from functools import cache

from . import _native

# Lower priorities run later, and the program's own finalizers may still need a node.
EXIT_PRIORITY = -1000


class _LastExitHandler:
    """Leaves after all other `atexit` handlers, which may still use a node to flush their logs.

    Handlers run in reverse order of registration, but are only released after the last one.
    """

    def __init__(self) -> None:
        # A handler that is registered during the exit is released without being called.
        self._is_exiting = not threading.main_thread().is_alive()

    def __call__(self) -> None:
        self._is_exiting = True

    def __del__(self) -> None:
        # `multiprocessing` also releases the handlers when it starts a worker.
        if self._is_exiting:
            _native.stop()


atexit.register(_LastExitHandler())


@cache
def leave_when_worker_exits() -> None:
    """Registers a finalizer in a `multiprocessing` worker. Call this after a node has started.

    The `fork` and `forkserver` start methods exit with `os._exit`, which skips `atexit` handlers.
    """
    if "multiprocessing" not in sys.modules:
        return

    from multiprocessing import get_start_method, parent_process, util

    if parent_process() is None or get_start_method(allow_none=True) == "spawn":
        return

    if util.is_exiting():
        threading.Thread(target=_leave_after_other_threads, daemon=False).start()
    else:
        util.Finalize(None, _on_exit, exitpriority=EXIT_PRIORITY)


def _on_exit() -> None:
    # Some versions of Python run finalizers before they stop and join the worker's threads.
    if _other_threads():
        threading.Thread(target=_leave_after_other_threads).start()
    else:
        _native.stop()


def _leave_after_other_threads() -> None:
    while threads := _other_threads():
        threads[0].join()

    _native.stop()


def _other_threads() -> list[threading.Thread]:
    threads = set(threading.enumerate()) - {threading.current_thread()}
    return [thread for thread in threads if thread.is_alive() and not thread.daemon]
