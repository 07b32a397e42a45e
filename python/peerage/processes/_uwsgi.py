"""uWSGI loads the application in its master, and then forks from C, without the GIL and without Python's fork hooks.

A thread that holds the GIL at that moment keeps it for ever in the worker. native/binding/process.c makes the fork as
safe as `os.fork`. The master's nodes also leave before it, because a reload closes their descriptors without notice.
"""

from __future__ import annotations

import atexit
import contextlib
import functools
import importlib
import logging
import os
import signal
import sys
from collections.abc import Callable
from typing import Any

from .. import _native, greenlets

log = logging.getLogger("peerage")

NO_THREADS = (
    "uWSGI runs Python threads only during requests, so schedules, leases and messages would stall: "
    "start it with --enable-threads")

MERCY_S = 60        # uWSGI's default

_loader_pid = os.getpid()


def module() -> Any:
    """None outside of uWSGI."""
    found = sys.modules.get("uwsgi")
    return found if hasattr(found, "worker_id") else None


def master_pid() -> int:
    """Without `--master`, the first worker forks the others."""
    return int(module().masterpid() or _loader_pid)


def is_master() -> bool:
    return module().worker_id() == 0 and os.getpid() == master_pid()


def autoreloads() -> bool:
    return any(_has_option(f"{python}-{name}") for python in ("py", "python") for name in ("autoreload", "auto-reload"))


def reload_mercy() -> int:
    """Seconds until the master kills a worker that it has told to end."""
    with contextlib.suppress(TypeError, ValueError):
        return int(module().opt.get("worker-reload-mercy")) or MERCY_S
    return MERCY_S


def _has_option(name: str) -> bool:
    return module().opt.get(name, b"0") not in (b"0", b"false", b"off", b"no")


def check_threads(are_needed: bool) -> None:
    """A cache works without Python threads, but logs and frees memory late."""
    if module() and not module().has_threads:
        if are_needed:
            raise _native.UnsupportedError(NO_THREADS)
        _warn_of_no_threads()


@functools.cache
def _warn_of_no_threads() -> None:
    log.warning(NO_THREADS)


@functools.cache
def guard_forks(leave: Callable[[], None], start: Callable[[], None]) -> None:
    """In uWSGI's master, call `leave` before each fork, and `start` in each new worker."""
    if not module() or not is_master():
        return
    _start_after_fork(start)        # a single process does not fork, and pyuwsgi forks unnoticed

    def before_fork() -> None:
        if os.getpid() == master_pid():
            _start_after_fork(start)
            if module().masterpid():        # else this process goes on as the first worker
                leave()

    if _has_option("py-call-uwsgi-fork-hooks"):
        # `os.fork` has a calling frame. The application may fork while it loads, and keeps its nodes then.
        os.register_at_fork(before=lambda: None if sys._getframe().f_back else before_fork())
    else:
        _native.Node.guard_forks(before_fork)


def _start_after_fork(start: Callable[[], None]) -> None:
    """The application may replace the hook while it loads, so call this again afterwards."""
    own_hook = getattr(module(), "post_fork_hook", None)
    if getattr(own_hook, "__module__", None) == __name__:
        return

    def post_fork_hook() -> None:
        greenlets.renew_hub()
        if own_hook:
            own_hook()
        if module().worker_id() and _has_option("gevent-monkey-patch"):
            importlib.import_module("gevent").spawn(start)      # the patch follows this hook
        elif module().worker_id():
            _obeying_master(start)

    module().post_fork_hook = post_fork_hook


def _obeying_master(start: Callable[[], None]) -> None:
    """A worker gets its signal handlers after the hook. So a stop or a reload during a slow start would be lost."""
    def handle(handler: Callable[[int, Any], None]) -> None:
        with contextlib.suppress(ValueError):       # not the main interpreter
            for number in signal.SIGINT, signal.SIGHUP:
                signal.signal(number, handler)

    received: dict[int, Any] = {}
    handle(received.__setitem__)
    try:
        start()
    finally:
        handle(_end_worker)     # until uWSGI replaces it
        if received:
            _end_worker()


def _end_worker(*said: Any) -> None:
    atexit._run_exitfuncs()
    os._exit(0)


def uses_gevent() -> bool:
    return _has_option("gevent")
