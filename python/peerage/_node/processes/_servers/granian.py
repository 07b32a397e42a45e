"""The adapter for granian.

granian starts its workers with `multiprocessing`. Forked ones end by `os._exit`. From granian 3 or Python 3.14 on they
are spawned, and lack their master's objects. On a free-threaded Python they are threads, so the only process is the
worker.
"""

from __future__ import annotations

import asyncio
import functools
import importlib
import os
import pkgutil
import sys
import threading
from collections.abc import Awaitable, Callable
from types import FrameType
from typing import Any

from .... import _native
from ...._base import greenlets
from ...._base.patches import install
from .._stacks import callers, place_of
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
from .names import attribute, local, note_missing

MASTER = ("granian.server.mp", "serve")
WORKER = ("granian.server.mp", "wrapped")
THREADED_SERVER = ("granian.server.mt", "serve")
WORKER_THREAD = ("granian.server.mt", "wrapped")
RELOADING = ("granian.server.common", "_serve_with_reloader")

# The function that a worker runs shows its interface and its runtime. No version has all of these.
SPAWN = "_spawn_{}_worker".format
WITH_LIFESPAN = {SPAWN("asgi_lifespan"), SPAWN("asgi_asyncio_lifespan")}
WITHOUT_LIFESPAN = set(map(SPAWN, ["asgi", "asgi_asyncio", "rsgi", "rsgi_asyncio"]))
WITHOUT_LOOP = set(map(SPAWN, ["wsgi", "wsgi_gevent", "rsgi_sync", "rsgi_trio", "asgi_trio", "asgi_trio_lifespan"]))
WITHOUT_LOOP |= set(map(SPAWN, ["asgi_tonio_colored", "asgi_tonio_colored_lifespan"]))
WITHOUT_LOOP |= set(map(SPAWN, ["rsgi_tonio_colored", "rsgi_tonio_gen"]))

ABRUPT = "granian's interfaces asginl and rsgi stop the event loop without notice. Use --interface asgi"
UNKNOWN_TIMEOUT = (
    "granian does not tell a spawned worker its kill timeout, so a scheduled run gets 30 s to finish. "
    "To change that, set --workers-kill-timeout or GRANIAN_WORKERS_KILL_TIMEOUT"
)

_ends: dict[asyncio.AbstractEventLoop, list[Callable[[], Any]]] = {}


def _worker(frame: FrameType) -> ServerProcess:
    if local(frame, "target", "__name__") == SPAWN("wsgi_gevent") and threading.get_native_id() == os.getpid():
        greenlets.in_main_hub()  # records the hub; without monkey-patching, other threads can't find this stack
    has_reloader = any(place_of(caller) == RELOADING for caller in callers(frame))
    return multiprocessing_worker(in_development=has_reloader or "--reload" in sys.argv)


def _server_of(frames: Frames) -> object:
    """Return granian's server object, or None. A forked worker has a copy, on the stack that it has inherited."""
    frame = frames.get(MASTER) or frames.get(THREADED_SERVER)
    return local(frame, "self") if frame else None


def _lifespan_class() -> str:
    is_third = "granian.asgi.impl" in sys.modules  # granian 3 has a class for each runtime
    return "granian.asgi.impl:AsyncIOLifespanProtocol" if is_third else "granian.asgi:LifespanProtocol"


class Granian(ServerAdapter):
    markers = {WORKER: _worker, MASTER: master, THREADED_SERVER: only_worker, WORKER_THREAD: only_worker}
    accepting = [(module, function) for module, _ in (WORKER, WORKER_THREAD) for function in WITHOUT_LOOP]
    loading = [("granian._internal", "load_target")]
    lifespan = [("granian.asgi|granian.asgi._impl._asyncio", name) for name in ("startup", "shutdown")]
    other_functions = [RELOADING]
    optional = accepting  # `read_names` checks the function that is in use
    script_module = "granian"

    def __init__(self) -> None:
        self._is_worker = False
        self._has_master_stopped: StopCheck | None = None

    def read_names(self, frames: Frames) -> None:
        super().read_names(frames)
        for location in frames.keys() & {WORKER, WORKER_THREAD}:
            function = local(frames[location], "target", "__name__")
            if function not in WITH_LIFESPAN | WITHOUT_LIFESPAN | WITHOUT_LOOP:
                note_missing("granian", f"a worker runs the unknown function {function}")

    def grace(self, frames: Frames) -> Grace | None:
        if server := _server_of(frames):
            return grace_before_kill(attribute("granian", server, "workers_kill_timeout"))
        if WORKER not in frames:
            return None
        timeout = _option("workers_kill_timeout")
        return grace_before_kill(timeout)._replace(advice="" if timeout else UNKNOWN_TIMEOUT)

    def patch_exit(self, frames: Frames, shutdown: ShutdownListener) -> None:
        if "granian" in sys.modules and THREADED_SERVER not in frames:
            _close_with_process(shutdown.close, os.getpid())
        self._is_worker = WORKER in frames
        self._has_master_stopped = self.stop_check(frames)

    def count_workers(self, frames: Frames) -> int:
        if MASTER in frames:
            return as_count(local(frames[MASTER], "self", "workers"))
        # A spawned worker does not see the options of `Granian(...)`, but its own number is a lower bound.
        return max(map(as_count, [_option("workers"), local(frames[WORKER], "worker_id")])) if WORKER in frames else 0

    def inherited_modules(self, frames: Frames) -> set[str] | None:
        """Return the master's modules: all up to the one that `multiprocessing` imports just before its first fork.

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
        """Check the interface. A spawned worker has no server object, but the function that it runs reveals it."""
        if WORKER in frames:
            lacks_lifespan = local(frames[WORKER], "target", "__name__") in WITHOUT_LIFESPAN
        else:
            lacks_lifespan = attribute("granian", _server_of(frames), "interface") in ("asginl", "rsgi")
        _patch_shutdown()  # a failure of this patch is a reason too
        return ABRUPT if lacks_lifespan else super().why_loop_stops_abruptly(frames)

    def stop_check(self, frames: Frames) -> StopCheck | None:
        """Return a check of the flag that the master's signal handler sets.

        A forked worker has that handler while it boots. A stop signal is then lost, and it serves until it is killed.
        """
        server = _server_of(frames)
        return (lambda: bool(attribute("granian", server, "interrupt_signal"))) if server else None

    def patch_for_jobs(self, frames: Frames, shutdown: ShutdownListener) -> None:
        if "granian" in sys.modules:
            patch_lifespan("granian.lifespan", _lifespan_class(), "shutdown")

    def before_loop_stops(self, end: Callable[[], Any]) -> None:
        """Call `end` after the lifespan's shutdown, which granian reaches even if the application has no lifespan."""
        if "granian" in sys.modules:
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
        patch.wrap(pkgutil.resolve_name(_lifespan_class()), "shutdown", after_ends)


@functools.cache
def _close_with_process(close: Callable[[], None], pid: int) -> None:
    """Close the nodes in a finalizer of `multiprocessing`. A finalizer runs only in the process that created it."""
    with install("granian.exit"):
        importlib.import_module("multiprocessing.util").Finalize(None, close, exitpriority=0)


def _option(name: str) -> object:
    """Return an option of a spawned worker, as granian's own parser reads it from the inherited command line and
    environment. These lack the options of a program that calls `Granian(...)`."""
    try:
        cli = importlib.import_module("granian.cli").cli
        command = type(cli)("granian", params=[{option.name: option for option in cli.params}[name]])
    except (ImportError, AttributeError, KeyError):
        note_missing("granian", f"granian.cli has no option {name}")
        return None
    context = command.make_context(
        "granian", sys.argv[1:], auto_envvar_prefix="GRANIAN", resilient_parsing=True, ignore_unknown_options=True
    )
    return context.params.get(name)
