"""The adapter for granian.

`multiprocessing` starts its workers, and they end by `os._exit`. From Python 3.14 on they are spawned, not forked, and
then lack their master's objects. On a free-threaded Python they are threads, so the only process is the worker.
"""

from __future__ import annotations

import asyncio
import functools
import importlib
import os
import sys
from collections.abc import Awaitable, Callable
from types import FrameType
from typing import Any

from .... import _native
from ...._base.patches import install
from .._stacks import callers, local
from .base import (
    Frames,
    Grace,
    ServerAdapter,
    ServerProcess,
    ShutdownListener,
    StopCheck,
    as_count,
    grace_before_kill,
    master,
    modules_until,
    multiprocessing_worker,
    only_worker,
    patch_lifespan,
)

MASTER = ("granian.server.mp", "serve")
WORKER = ("granian.server.mp", "wrapped")
THREADED_SERVER = ("granian.server.mt", "serve")
WORKER_THREAD = ("granian.server.mt", "wrapped")
WITHOUT_LIFESPAN = "granian's --interface asginl stops the event loop without notice. Use --interface asgi"
UNKNOWN_TIMEOUT = (
    "granian does not tell a spawned worker its kill timeout, so a scheduled run gets 30 s to finish. "
    "To change that, set --workers-kill-timeout or GRANIAN_WORKERS_KILL_TIMEOUT"
)

_ends: dict[asyncio.AbstractEventLoop, list[Callable[[], Any]]] = {}


def _worker(frame: FrameType) -> ServerProcess:
    has_reloader = any(caller.f_code.co_name == "_serve_with_reloader" for caller in callers(frame))
    return multiprocessing_worker(in_development=has_reloader or "--reload" in sys.argv)


def _server_of(frames: Frames) -> object:
    """Return granian's server object, or None. A forked worker has a copy, on the stack that it has inherited."""
    frame = frames.get(MASTER) or frames.get(THREADED_SERVER)
    return local(frame, "self") if frame else None


class Granian(ServerAdapter):
    markers = {WORKER: _worker, MASTER: master, THREADED_SERVER: only_worker, WORKER_THREAD: only_worker}
    accepting = ("granian.server.mp", "_spawn_wsgi_worker"), ("granian.server.mt", "_spawn_wsgi_worker")
    loading = ("load_target",)
    lifespan = "startup", "shutdown"
    loop_package = "granian"
    script_module = "granian"

    def __init__(self) -> None:
        self._is_worker = False
        self._has_master_stopped: StopCheck | None = None

    def grace(self, frames: Frames) -> Grace | None:
        if server := _server_of(frames):
            return grace_before_kill(getattr(server, "workers_kill_timeout", None))
        if WORKER not in frames:
            return None
        timeout = kill_timeout()
        return grace_before_kill(timeout)._replace(advice="" if timeout else UNKNOWN_TIMEOUT)

    def patch_exit(
        self,
        frames: Frames,
        shutdown: ShutdownListener,
        close: Callable[[], None],
        aclose: Callable[[], Awaitable[None]],
    ) -> None:
        if "granian" in sys.modules and THREADED_SERVER not in frames:
            _close_with_process(close, os.getpid())
        self._is_worker = WORKER in frames
        self._has_master_stopped = self.stop_check(frames)

    def count_workers(self, frames: Frames) -> int:
        if MASTER in frames:
            return as_count(local(frames[MASTER], "self", "workers"))
        return as_count(_option("workers")) if WORKER in frames else 0

    def inherited_modules(self, frames: Frames) -> set[str] | None:
        """Return the master's modules: all up to the one that `multiprocessing` imports right before its first fork.

        A spawned worker inherits nothing.
        """
        if WORKER not in frames:
            return None
        return modules_until("multiprocessing.popen_fork") if MASTER in frames else set()

    def is_stopping(self) -> bool:
        """Return whether SIGTERM has arrived. granian's own callbacks run only after the last request."""
        if self._is_worker:
            with install("granian.exit"):
                return _native.Node.watch_sigterm()
        return False

    def is_stop_unannounced(self) -> bool:
        return self.is_stopping() or bool(self._has_master_stopped and self._has_master_stopped())

    def why_loop_stops_abruptly(self, frames: Frames) -> str | None:
        """Return the cause and the remedy if granian runs without a lifespan, or else None.

        A spawned worker has no server object, but the function that it runs shows the interface.
        """
        if WORKER in frames:
            lacks_lifespan = local(frames[WORKER], "target", "__name__") == "_spawn_asgi_worker"
        else:
            lacks_lifespan = getattr(_server_of(frames), "interface", None) == "asginl"
        return WITHOUT_LIFESPAN if lacks_lifespan else None

    def stop_check(self, frames: Frames) -> StopCheck | None:
        """Return a check of the flag that the master's signal handler sets.

        A forked worker has that handler while it boots. It then misses its stop, and serves until it is killed.
        """
        server = _server_of(frames)
        if not server:
            return None
        return lambda: bool(getattr(server, "interrupt_signal", False))

    def patch_for_jobs(self, frames: Frames, shutdown: ShutdownListener) -> None:
        if "granian.asgi" in sys.modules:
            patch_lifespan("granian.lifespan", "granian.asgi:LifespanProtocol", "shutdown")

    def before_loop_stops(self, end: Callable[[], Any]) -> None:
        """Call `end` after the lifespan's shutdown, which granian reaches even if the application has no lifespan."""
        if "granian.asgi" in sys.modules:
            _ends.setdefault(asyncio.get_running_loop(), []).append(end)
            _patch_shutdown()


@functools.cache
def _patch_shutdown() -> None:
    def after_ends(shut_down: Callable[[Any], Awaitable[None]]) -> Callable[[Any], Awaitable[None]]:
        @functools.wraps(shut_down)
        async def end_lifespan(lifespan: Any) -> None:
            await shut_down(lifespan)
            await asyncio.gather(*map(asyncio.to_thread, _ends.pop(asyncio.get_running_loop(), ())))

        return end_lifespan

    with install("granian.shutdown") as patch:
        patch.wrap(sys.modules["granian.asgi"].LifespanProtocol, "shutdown", after_ends)


@functools.cache
def _close_with_process(close: Callable[[], None], pid: int) -> None:
    """Close the nodes in a finalizer of `multiprocessing`. A finalizer holds only for the process that has made it."""
    with install("granian.exit"):
        importlib.import_module("multiprocessing.util").Finalize(None, close, exitpriority=0)


def kill_timeout() -> object:
    """Return the seconds after which the master kills a spawned worker, or None."""
    return _option("workers_kill_timeout")


def _option(name: str) -> object:
    """Return an option of a spawned worker, as granian's own parser reads it from the inherited command line and
    environment. These lack the options of a program that calls `Granian(...)`."""
    try:
        cli = importlib.import_module("granian.cli").cli
        options = [option for option in cli.params if option.name == name]
        command = type(cli)("granian", params=options)
    except (ImportError, AttributeError):
        return None
    context = command.make_context(
        "granian", sys.argv[1:], auto_envvar_prefix="GRANIAN", resilient_parsing=True, ignore_unknown_options=True
    )
    return context.params.get(name)
