"""Closes a worker's nodes at the end of a child that `multiprocessing` has forked. Such a child skips `atexit`.

A finalizer of `multiprocessing` takes the place of `atexit`. The child's other threads may outlast its finalizers, so
the nodes then close after those threads.
"""

from __future__ import annotations

import functools
import multiprocessing.util
import os
import sys
import threading
from collections.abc import Callable

from ._stacks import callers, place_of

# These functions end their process by `os._exit`. A spawned child has neither on its stack.
FORKING = {("multiprocessing.popen_fork", "_launch"), ("multiprocessing.forkserver", "main")}
LAST_PRIORITY = -1000  # the application's own finalizers may still use the cache


def close_at_end(close: Callable[[], None]) -> None:
    """Call `close` at the end of this process, if it is such a child."""
    if multiprocessing.parent_process():
        _add_finalizer(close, os.getpid())
    elif getattr(multiprocessing.current_process(), "_inheriting", False):
        # A fork server's child imports the program first, and then drops all finalizers.
        multiprocessing.util.register_after_fork(close, functools.partial(_add_finalizer, pid=os.getpid()))


@functools.cache
def _add_finalizer(close: Callable[[], None], pid: int) -> None:
    if pid == os.getpid():
        multiprocessing.util.Finalize(None, _finalize, [close], exitpriority=LAST_PRIORITY)


def _finalize(close: Callable[[], None]) -> None:
    if FORKING.isdisjoint(map(place_of, callers(sys._getframe()))):
        return
    if _awaited_threads():
        threading.Thread(target=_close_after_threads, args=[close], name="peerage-exit", daemon=False).start()
    else:
        close()


def _close_after_threads(close: Callable[[], None]) -> None:
    while threads := _awaited_threads():
        threads[0].join()
    close()


def _awaited_threads() -> list[threading.Thread]:
    """Return the other threads for which the process waits before it ends."""
    own = threading.main_thread(), threading.current_thread()
    return [thread for thread in threading.enumerate() if thread not in own and not thread.daemon and thread.is_alive()]
