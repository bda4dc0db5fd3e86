"""Lets the nodes of a `multiprocessing` worker deliver their data before it exits.

The `fork` and `forkserver` start methods exit with `os._exit`, which skips our `atexit` handler.
"""

from __future__ import annotations

import sys
import threading
from functools import cache

from . import _native

# Lower priorities run later, and the program's own finalizers may still need a node.
EXIT_PRIORITY = -1000


@cache
def leave_when_worker_exits() -> None:
    """Registers the exit handler if necessary. Call this after a node has started."""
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
