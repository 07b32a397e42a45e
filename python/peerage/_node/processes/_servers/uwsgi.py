"""The adapter for uWSGI.

uWSGI loads the application in its master, and then forks from C, without the GIL and without Python's fork hooks. A
thread that holds the GIL at that moment keeps it for ever in the worker. native/binding/process.c makes the fork as
safe as `os.fork`. The master's nodes also leave the fleet before the fork, because a reload closes their descriptors
without notice.
"""

from __future__ import annotations

import atexit
import contextlib
import functools
import importlib
import os
import signal
import sys
import time
from collections.abc import Callable
from typing import Any

from .... import _native
from ...._base import greenlets
from ...._base.patches import install
from .._masters import start_time
from .base import EmbeddingAdapter, Frames, Grace, ServerProcess, ShutdownListener, grace_before_kill, kill_master
from .names import attribute

NO_THREADS = (
    "uWSGI runs Python threads only during requests, so schedules, leases and messages would stall: "
    "start it with --enable-threads"
)

MERCY_S = 60  # uWSGI's default for the time until the master kills a worker that it has told to end
HANDLERS_WAIT_S = 60.0  # the longest wait for uWSGI to load the application and install its signal handlers

_loader_pid = os.getpid()


class Uwsgi(EmbeddingAdapter):
    owns_signals = True

    def is_running(self) -> bool:
        return hasattr(sys.modules.get("uwsgi"), "worker_id")

    def process(self) -> ServerProcess:
        autoreloads = any(
            _has_option(f"{python}-{name}") for python in ("py", "python") for name in ("autoreload", "auto-reload")
        )
        if _is_master():
            return ServerProcess("master", os.getpid(), autoreloads)
        return ServerProcess("worker" if _module().worker_id() else "other", _master_pid(), autoreloads)

    def has_loaded(self) -> bool:
        return bool(_module().workers()[_module().worker_id() - 1]["apps"])

    def interpreter_start(self) -> float:
        """Return the start time, which uWSGI gives only in whole seconds. A reload re-executes uWSGI in its process."""
        return max(float(_module().started_on), start_time(_first_pid()) or 0.0)

    def inherited_modules(self, frames: Frames) -> set[str] | None:
        return set() if self.is_running() and (_has_option("lazy-apps") or _has_option("lazy")) else None

    def why_threads_stall(self) -> str | None:
        return None if _module().has_threads else NO_THREADS

    def allows_autostart(self, process: ServerProcess) -> bool:
        """Return True only in a worker. The master must have no thread when it forks."""
        return process.kind == "worker"

    def grace(self, frames: Frames) -> Grace | None:
        if not self.is_running():
            return None
        with contextlib.suppress(TypeError, ValueError):
            return grace_before_kill(int(_module().opt.get("worker-reload-mercy")) or MERCY_S)
        return grace_before_kill(MERCY_S)

    def count_workers(self, frames: Frames) -> int:
        return int(_module().numproc) if self.is_running() else 0

    def halt(self, frames: Frames, error: Exception) -> None:
        if self.is_running():
            kill_master(_first_pid())

    def is_stopping(self) -> bool:
        return self.is_running() and _native.Node.uwsgi_is_stopping()

    def heartbeat(self) -> Harakiri | None:
        """Return the `--harakiri` timer, if a master enforces one. Later versions have another C function for it."""
        if self.is_running() and _module().masterpid() and _module().version_info[:2] == (2, 0):
            with contextlib.suppress(TypeError, ValueError, ImportError):
                given = _module().opt.get("harakiri")
                seconds = int(given[-1] if isinstance(given, list) else given)
                if seconds > 0:
                    function = attribute("uwsgi", importlib.import_module("ctypes").PyDLL(None), "set_harakiri")
                    return Harakiri(seconds, function) if function else None
        return None

    def patch_fork(self, leave: Callable[[], None], start: Callable[[], None]) -> None:
        if not _is_master():
            return
        _start_after_fork(start)  # a single process does not fork, and pyuwsgi forks unnoticed

        def before_fork() -> None:
            if os.getpid() == _master_pid():
                _start_after_fork(start)
                if _module().masterpid():  # else this process goes on as the first worker
                    leave()

        with install("uwsgi.fork"):
            if _has_option("py-call-uwsgi-fork-hooks"):
                # `os.fork` has a calling frame. The application may fork while it loads, and keeps its nodes then.
                os.register_at_fork(before=lambda: None if sys._getframe().f_back else before_fork())
            else:
                _native.Node.guard_forks(before_fork)

    def patch_exit(self, frames: Frames, shutdown: ShutdownListener) -> None:
        if not self.is_running():
            return
        if _has_option("gevent"):
            _close_in_exit_hook(shutdown.close)
        else:
            _guard_signals(os.getpid())


def _module() -> Any:
    return sys.modules["uwsgi"]


def _master_pid() -> int:
    """Return the pid of the process that forks the workers. Without `--master`, that is the first worker."""
    return int(_module().masterpid() or _loader_pid)


def _first_pid() -> int:
    """Return the pid of the server's first process, even if peerage was imported only after the fork."""
    return int(_module().masterpid() or _module().workers()[0]["pid"] or os.getpid())


def _is_master() -> bool:
    return _module().worker_id() == 0 and os.getpid() == _master_pid()


def _has_option(name: str) -> bool:
    return _module().opt.get(name, b"0") not in (b"0", b"false", b"off", b"no")


class Harakiri:
    """Restarts the timer after which the master kills a worker whose request has not ended.

    uWSGI's Python API has no call for that, so this class calls the C function with which each request begins."""

    def __init__(self, seconds: int, set_harakiri: Callable[[int], object]) -> None:
        self._seconds = seconds
        self._set = set_harakiri
        self._has_set = False  # the timer may have been set just after the request ended, and must then be cleared
        self.poll_s = min(0.5, seconds / 10)

    def is_overdue(self) -> bool:
        """Return False, because the master does not tell how much time is left."""
        return False

    def stand_in(self, is_needed: bool) -> None:
        if not (is_needed or self._has_set):
            return
        if _module().workers()[_module().worker_id() - 1]["status"] not in ("busy", b"busy"):
            if self._has_set:
                self._set(0)
            self._has_set = False
        elif is_needed:
            self._set(self._seconds)
            self._has_set = True


# -- forking ---------------------------------------------------------------------------------------------


def _start_after_fork(start: Callable[[], None]) -> None:
    """Chain `start` to `uwsgi.post_fork_hook`. Call this again after the application has loaded, because the
    application may have replaced the hook."""
    own_hook = getattr(_module(), "post_fork_hook", None)
    if getattr(own_hook, "__module__", None) == __name__:
        return

    def post_fork_hook() -> None:
        greenlets.renew_hub()
        if own_hook:
            own_hook()
        if _module().worker_id() and _has_option("gevent-monkey-patch"):
            importlib.import_module("gevent").spawn(start)  # gevent patches the process after this hook
        elif _module().worker_id():
            _start_interruptibly(start)

    with install("uwsgi.fork") as patch:
        patch.replace(_module(), "post_fork_hook", post_fork_hook, is_optional=True)


def _start_interruptibly(start: Callable[[], None]) -> None:
    """Call `start`, and then exit the worker if the master has meanwhile told it to stop.

    A worker gets uWSGI's signal handlers only after the hook. So a stop or a reload during a slow start would be lost.
    """

    def handle(handler: Callable[[int, Any], None]) -> None:
        with install("uwsgi.fork"), contextlib.suppress(ValueError):  # not the main interpreter
            for number in signal.SIGINT, signal.SIGHUP, signal.SIGTERM:
                signal.signal(number, handler)

    received: dict[int, Any] = {}
    handle(received.__setitem__)
    try:
        start()
    finally:
        handle(_end_worker)  # until uWSGI replaces it
        if received:
            _end_worker()


def _end_worker(*_: Any) -> None:
    atexit._run_exitfuncs()
    os._exit(0)


# -- ending ----------------------------------------------------------------------------------------------


@functools.cache
def _close_in_exit_hook(close: Callable[[], None]) -> None:
    """Chain `close` to `uwsgi.atexit`. With `--gevent`, uWSGI calls that hook but skips Python's `atexit`."""
    own_hook = getattr(_module(), "atexit", lambda: None)

    def at_exit() -> None:
        try:
            own_hook()
        finally:
            close()

    with install("uwsgi.exit") as patch:
        patch.replace(_module(), "atexit", at_exit, is_optional=True)


@functools.cache
def _guard_signals(pid: int) -> None:
    """Wrap uWSGI's handlers of stop signals (native/binding/uwsgi_exit.c), once for each process.

    uWSGI installs them after its last hook, so a thread may have to wait for them."""

    def retry() -> None:
        until = time.monotonic() + HANDLERS_WAIT_S
        pause = greenlets.Wakeup()
        with install("uwsgi.signals"):
            while not _native.Node.guard_exit():
                if time.monotonic() > until:
                    raise LookupError("SIGTERM does not have uWSGI's handler")
                pause.wait(0.01)

    with install("uwsgi.signals"):
        if not _native.Node.guard_exit():
            greenlets.start_thread("exit-guard", retry)
