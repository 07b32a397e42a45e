"""The adapter for gunicorn. `integrations/gunicorn.py` has the hooks that a user may add to its configuration."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import itertools
import os
import signal
import sys
import time
from collections.abc import Awaitable, Callable
from pathlib import Path
from types import FrameType
from typing import Any

from .... import _native
from ...._base.patches import failures, install
from .. import _fatal_sigterm
from .._masters import children_of, status_of
from .._stacks import callers, place_of
from .base import (
    Frames,
    Grace,
    ServerAdapter,
    ServerProcess,
    ShutdownListener,
    as_count,
    grace_before_kill,
    master,
    modules_until,
    patch_lifespan,
)
from .names import attribute, local

SPAWN_WORKER = "gunicorn.arbiter", "spawn_worker"
RUN = "gunicorn.app.base", "run"
ASGI_WORKER = "gunicorn.workers.gasgi"
APP_LOAD_ERROR = 4  # if a worker exits with this status, so does its master
PF_FORKNOEXEC = 0x40  # in the flags of /proc/PID/stat: the process was forked, and has executed no new program
HEARTBEAT_FILE = "/wgunicorn-"  # in the path of the file that each worker touches for its master
MASTER_HOOKS = "on_starting", "when_ready", "on_reload", "pre_fork", "child_exit", "nworkers_changed"
LOGGING_NAMES = {"log", "debug", "info", "warning", "error", "pid"}  # as in `server.log.info("%d", worker.pid)`

MARGIN_S_MAX = 5.0  # the longest margin before gunicorn's timeout at which a heartbeat counts as overdue
TICK_S = 1.2  # workers with an event loop check once a second whether a heartbeat is due
CONFIRM_S = 0.05  # the time between the two checks that must both find a heartbeat overdue

_of = functools.partial(attribute, "gunicorn")


def _worker(frame: FrameType) -> ServerProcess:
    return ServerProcess("worker", os.getppid(), bool(local(frame, "self", "cfg", "reload")))


def _side_of_fork(frame: FrameType) -> ServerProcess:
    if local(frame, "pid") == 0:
        return _worker(frame)
    return master(frame)


class Gunicorn(ServerAdapter):
    markers = {
        ("gunicorn.workers.base", "init_process"): _worker,
        SPAWN_WORKER: _side_of_fork,
        RUN: master,
    }
    accepting = [(f"gunicorn.workers.{kind}", "run") for kind in ("sync", "gthread", "ggevent")]
    loading = [("gunicorn.workers.base", "load_wsgi")]
    lifespan = optional = ("gunicorn.asgi.lifespan", "startup"), ("gunicorn.asgi.lifespan", "shutdown")
    stop_names = {SPAWN_WORKER: [f"worker.{name}" for name in ("alive", "handle_exit", "notify", "nr", "max_requests")]}

    def __init__(self) -> None:
        self._worker: Any = None  # gunicorn's object for this process
        self._listeners: set[str] = set()  # the sockets that it shares with its master, as /proc names them
        self._heartbeat_file = ""  # this worker's heartbeat file, as /proc names it

    def _find_worker(self, frames: Frames) -> Any:
        """Return gunicorn's object for this worker, or None. It is remembered, because its frame ends before exit."""
        worker: Any = None
        if SPAWN_WORKER in frames:
            worker = local(frames[SPAWN_WORKER], "worker")
        if worker is not None and worker is not self._worker:
            self._worker = worker
            with contextlib.suppress(OSError, AttributeError):
                sockets = _of(worker, "sockets") or ()
                self._listeners.update(os.readlink(f"/proc/self/fd/{socket.fileno()}") for socket in sockets)
            with contextlib.suppress(OSError, TypeError, ValueError):
                self._heartbeat_file = os.readlink(f"/proc/self/fd/{_of(worker, 'tmp', 'fileno')()}")
        return self._worker

    def grace(self, frames: Frames) -> Grace | None:
        worker = self._find_worker(frames)
        if not worker:
            return None
        return grace_before_kill(_setting(worker, "graceful_timeout"))._replace(ends_reload=False)

    def patch_exit(self, frames: Frames, shutdown: ShutdownListener) -> None:
        if worker := self._find_worker(frames):
            _keep_heartbeat_file(worker)
            loop = _of(worker, "loop") if type(worker).__module__ == ASGI_WORKER else getattr(worker, "loop", None)
            if isinstance(loop, asyncio.AbstractEventLoop):  # it does not exist yet during the hook `post_fork`
                _postpone_sigterm_after_loop(loop)
                _wake_uvloop(loop)

    def patch_for_jobs(self, frames: Frames, shutdown: ShutdownListener) -> None:
        if worker := self._find_worker(frames):
            _report_forced_stop(worker, shutdown)
        if ASGI_WORKER in sys.modules:
            patch_lifespan("gunicorn.lifespan", "gunicorn.asgi.lifespan:LifespanManager", "shutdown")

    def is_stopping(self) -> bool:
        """Return whether the worker has handled SIGTERM, or has received one that will end it.

        A worker that waits in C, as for the client of a slow download, does not run its handler. Its wakeup pipe proves
        nothing, because forked children write their signals there too."""
        if _of(self._worker, "pid") != os.getpid():
            return False
        if _of(self._worker, "alive") is False:
            return True
        if not _native.Node.watch_sigterm():
            return False
        # The application's own handler may let the worker go on, unless the whole server stops.
        has_usual_handler = signal.getsignal(signal.SIGTERM) == _of(self._worker, "handle_exit")
        return has_usual_handler or self._master_listens() is False

    def heartbeat(self) -> FileHeartbeat | None:
        is_this_process = _of(self._worker, "pid") == os.getpid()
        if is_this_process and _setting(self._worker, "timeout") and "gunicorn.heartbeat" not in failures:
            with contextlib.suppress(ValueError, AttributeError):  # the worker has ended, or has no such file
                return FileHeartbeat(self._worker)
        return None

    def send_heartbeat(self) -> None:
        if self._worker:
            with contextlib.suppress(OSError, ValueError, AttributeError):
                self._worker.notify()

    def count_workers(self, frames: Frames) -> int:
        if SPAWN_WORKER in frames:
            return as_count(local(frames[SPAWN_WORKER], "self", "num_workers"))
        return as_count(local(frames[RUN], "self", "cfg", "workers")) if RUN in frames else 0

    def inherited_modules(self, frames: Frames) -> set[str] | None:
        """Return the master's modules. It imports the worker class after its configuration, which each reload rereads.

        The master's hooks run later, and nothing records what they import. With such a hook, only the modules of the
        import in progress are certainly the worker's own."""
        worker = self._find_worker(frames)
        if not worker or _setting(worker, "preload_app"):
            return None
        if not any(_may_import(_setting(worker, name)) for name in MASTER_HOOKS):
            return modules_until(type(worker).__module__) - {"__config__"}
        since_fork = itertools.takewhile(lambda place: place != SPAWN_WORKER, map(place_of, callers(sys._getframe())))
        importing = [module for module, function in since_fork if function == "<module>"]
        before = modules_until(importing[-1]) if importing else set()
        return (before or set(sys.modules)) - {"__config__", *importing}

    def halt(self, frames: Frames, error: Exception) -> None:
        worker = self._find_worker(frames)
        if _setting(worker, "errorlog") not in (None, "-") and not _setting(worker, "capture_output"):
            worker.log.error("peerage.SettingError: %s", error)  # a daemon has no standard error
        if worker and self.master_stops():  # a second APP_LOAD_ERROR would crash the master, with another status
            os._exit(os.EX_CONFIG)
        if worker or RUN in frames:
            os._exit(APP_LOAD_ERROR)

    def master_stops(self) -> bool:
        has_closed = self._master_listens() is False and not _setting(self._worker, "reuse_port")
        return has_closed and not self.next_master(os.getppid())

    def master_stays(self) -> bool:
        listens = self._master_listens()
        if listens or (listens is False and not _setting(self._worker, "reuse_port")):
            return listens
        return self._has_served_its_requests() or self._is_replaced()

    def _has_served_its_requests(self) -> bool:
        """Return whether this worker ends because of `max_requests`, so that its master starts another."""
        return (_of(self._worker, "nr") or 0) >= (_of(self._worker, "max_requests") or sys.maxsize)

    def _is_replaced(self) -> bool:
        """Return whether the master has a full set of younger workers. A reload starts them before it stops the old."""
        wanted = as_count(_setting(self._worker, "workers"))
        starts = children_of(os.getppid())
        younger = [pid for pid, start in starts.items() if start > starts.get(os.getpid(), start)]
        return 0 < wanted <= sum(map(self.is_worker, younger))

    def _master_listens(self) -> bool | None:
        """Return whether the master still has its listeners, or None if /proc does not tell, as with `--user`.

        A master that stops closes its listeners before it tells the workers. With `--reuse-port` it never has any."""
        with contextlib.suppress(OSError):
            if self._listeners:
                return not self._listeners.isdisjoint(_open_files(os.getppid()))
        return None

    def is_worker(self, pid: int) -> bool:
        """Return whether the child has a heartbeat file of its own, as each worker has from its fork on.

        A worker closes the heartbeat files of the other workers. Any other child of the master has all of them open, or
        none. With `--user`, /proc hides a worker's files. Then a child counts as a worker if it runs as the same user
        as this worker, and has executed no other program.
        """
        if not self._heartbeat_file:
            return False
        with contextlib.suppress(OSError):
            if (user := _user_of(os.getpid())) != _user_of(os.getppid()):
                return _user_of(pid) == user and not _is_new_program(pid)
            files = _open_files(pid)
            return self._heartbeat_file not in files and any(HEARTBEAT_FILE in name for name in files)
        return False

    def next_master(self, master_pid: int) -> int:
        """Return the master's child that has re-executed gunicorn, or 0. The workers have only been forked.

        The master starts such a successor on SIGUSR2. Only this reloads the code of a preloaded application."""
        if "gunicorn.arbiter" in sys.modules:
            for pid in children_of(master_pid):
                with contextlib.suppress(OSError):
                    if _is_new_program(pid) and b"gunicorn" in Path(f"/proc/{pid}/cmdline").read_bytes():
                        return pid
        return 0


def _setting(worker: Any, name: str) -> Any:
    return _of(worker, "cfg", name)


def _may_import(hook: object) -> bool:
    """Return whether a hook may import the application's modules. It can't if it only logs, or belongs to peerage."""
    code = getattr(hook, "__code__", None)
    if code is None:
        return hook is not None
    is_own = str(hook.__module__).partition(".")[0] == "peerage"
    return not is_own and not LOGGING_NAMES.issuperset(code.co_names + code.co_freevars)


def _is_new_program(pid: int) -> bool:
    return not int(status_of(pid)[6]) & PF_FORKNOEXEC


def _user_of(pid: int) -> list[bytes]:
    return Path(f"/proc/{pid}/status").read_bytes().partition(b"\nUid:")[2].split()[:1]


def _open_files(pid: int) -> set[str]:
    """Return the open files of a process, as /proc names them."""
    files = set()
    for fd in os.listdir(f"/proc/{pid}/fd"):
        with contextlib.suppress(FileNotFoundError):
            files.add(os.readlink(f"/proc/{pid}/fd/{fd}"))
    return files


@functools.cache
def _keep_heartbeat_file(worker: Any) -> None:
    """Keep the heartbeat file open. gunicorn closes it before `atexit`, where the worker may still have to wait."""
    with install("gunicorn.heartbeat") as patch:
        patch.replace(worker.tmp, "close", lambda: None)


@functools.cache
def _postpone_sigterm_after_loop(loop: asyncio.AbstractEventLoop) -> None:
    """Postpone SIGTERM and SIGQUIT once the loop has closed, because asyncio then removes the worker's handlers."""

    def postponing(own_close: Callable[[], None]) -> Callable[[], None]:
        def close() -> None:
            own_close()
            if _fatal_sigterm.postpone():
                _native.Node.postpone_sigquit()  # the master passes SIGINT on as that signal

        return close

    with install("gunicorn.loop") as patch:
        patch.wrap(loop, "close", postponing)


def _wake_uvloop(loop: asyncio.AbstractEventLoop) -> None:
    """Make uvloop handle the signals that arrived before the loop ran. Other kinds of loop are left alone.

    uvloop holds such signals back until a byte arrives on its wakeup socket. Call this function repeatedly until the
    worker serves, because the application may run and stop the loop during its import."""

    def wake() -> None:
        with install("gunicorn.loop"), contextlib.suppress(BlockingIOError):  # a full socket wakes the loop too
            fd = signal.set_wakeup_fd(-1)  # Python reveals the current descriptor only when it is replaced
            signal.set_wakeup_fd(fd, warn_on_full_buffer=False)
            os.write(fd, b"\0")  # each byte is a signal's number, and uvloop skips zero

    if type(loop).__module__ == "uvloop":
        with contextlib.suppress(RuntimeError):  # the loop has been closed
            loop.call_soon_threadsafe(wake)


@functools.cache
def _report_forced_stop(worker: Any, shutdown: ShutdownListener) -> None:
    """Chain to the hooks that gunicorn calls when it interrupts or aborts a worker."""

    def forcing(own_hook: Callable[[Any], None]) -> Callable[[Any], None]:
        def hook(worker: Any) -> None:
            shutdown.is_forced = lambda: True
            own_hook(worker)

        return hook

    with install("gunicorn.hooks"):
        for name, own_hook in {name: getattr(worker.cfg, name) for name in ("worker_int", "worker_abort")}.items():
            worker.cfg.set(name, forcing(own_hook))


def add_lifespan(worker: Any, with_lifespan: Callable[[Any], Any]) -> bool:
    """Wrap the application of a uvicorn worker in a lifespan. Return False for any other kind of worker.

    uvicorn ends its process by the signal that stopped it, so gunicorn's hook `worker_exit` does not run."""
    if not any(cls.__name__ == "UvicornWorker" for cls in type(worker).__mro__):
        return False
    with install("gunicorn.uvicorn_worker") as patch:
        if worker.config.lifespan != "off":
            application = worker.wsgi
        else:
            application = _without_lifespan(worker.wsgi)
        patch.replace(worker, "wsgi", with_lifespan(application))
        patch.replace(worker.config, "lifespan", "on")
    return True


def _without_lifespan(application: Callable[..., Awaitable[None]]) -> Callable[..., Awaitable[None]]:
    async def respond(scope: Any, receive: Any, send: Any) -> None:
        if scope["type"] != "lifespan":
            await application(scope, receive, send)

    return respond


class FileHeartbeat:
    """Tells when gunicorn is about to time this worker out, by the file that the worker touches for its master.

    A worker that waits in C, as in a database driver, never runs its handler of gunicorn's SIGABRT. So another thread
    has to act before that signal."""

    def __init__(self, worker: Any) -> None:
        timeout = worker.cfg.timeout
        sync = sys.modules.get("gunicorn.workers.sync")
        margin_s = min(MARGIN_S_MAX, timeout / 4)
        idle_s = timeout / 2 + (0 if sync and isinstance(worker, sync.SyncWorker) else TICK_S)
        self.poll_s: float = margin_s / 10
        self._silence_s_max: float = max(timeout - margin_s, idle_s)
        self._file = worker.tmp
        self._fd = worker.tmp.fileno()
        self._touched = os.fstat(self._fd).st_ctime
        self._last = time.monotonic() - max(time.time() - self._touched, 0.0)
        self._overdue_since: float | None = None

    def is_overdue(self) -> bool:
        """Return whether the heartbeat is overdue. Call it every `poll_s`.

        Two calls must agree, because after a stall of the whole process the heartbeat arrives between them."""
        now = time.monotonic()
        touched = os.fstat(self._fd).st_ctime
        if touched != self._touched:
            self._touched = touched
            self._last = now
            self._overdue_since = None
        if self._overdue_since is None and now - self._last >= self._silence_s_max:
            self._overdue_since = now
        return self._overdue_since is not None and now - self._overdue_since >= CONFIRM_S

    def stand_in(self, is_needed: bool) -> None:
        """Touch the file. The worker's own `notify` has side effects: in a gevent worker it may raise SystemExit."""
        if is_needed:
            with contextlib.suppress(OSError, ValueError):
                self._file.notify()
