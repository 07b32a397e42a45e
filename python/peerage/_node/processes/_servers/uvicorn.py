"""The adapter for uvicorn, alone or as a worker of gunicorn.

After its shutdown, uvicorn re-raises the signal that stopped it. SIGTERM then kills the process without `atexit`, and
under gunicorn so does SIGINT. uvicorn has no hook but the application's lifespan, so `shutdown` is wrapped.
"""

from __future__ import annotations

import functools
import signal
import sys
from collections.abc import Awaitable, Callable, Iterator
from types import FrameType
from typing import Any

from ...._base.patches import install
from .. import _fatal_sigterm
from .base import (
    Frames,
    Grace,
    ServerAdapter,
    ServerProcess,
    ShutdownListener,
    StopCheck,
    after_scheduled_runs,
    as_count,
    grace_for_requests,
    kill_master,
    master,
    multiprocessing_worker,
    reloader,
)
from .names import attribute, local

RUN = ("uvicorn.server", "run")
SERVE = ("uvicorn.server", "serve")

_servers: dict[int, Any] = {}  # the servers of this process that may not have shut down yet, by id


def _worker(frame: FrameType) -> ServerProcess:
    return multiprocessing_worker(in_development=bool(local(frame, "self", "config", "reload")))


class Uvicorn(ServerAdapter):
    markers = {
        RUN: _worker,
        ("uvicorn.supervisors.multiprocess", "run"): master,
        ("uvicorn.supervisors.basereload", "run"): reloader,
    }
    awaited = {SERVE: _worker}
    lifespan = ("uvicorn.config", "load"), ("uvicorn.server", "startup"), ("uvicorn.server", "shutdown")
    stop_names = dict.fromkeys((RUN, SERVE), ("self._captured_signals", "self.force_exit"))
    script_module = "uvicorn"
    framework_module = "starlette"

    def grace(self, frames: Frames) -> Grace | None:
        frame = frames.get(RUN) or frames.get(SERVE)
        return grace_for_requests(local(frame, "self", "config", "timeout_graceful_shutdown")) if frame else None

    def patch_exit(self, frames: Frames, shutdown: ShutdownListener) -> None:
        if "uvicorn.server" in sys.modules:
            _close_after_shutdown(shutdown)
        frame = frames.get(RUN) or frames.get(SERVE)
        if frame and (server := local(frame, "self")):
            _servers[id(server)] = server  # a request that blocks the event loop keeps `shutdown` from being called
            if attribute("uvicorn", server, "started") is False:
                _watch_captured_signals(server)

    def count_workers(self, frames: Frames) -> int:
        if RUN not in frames or not _worker(frames[RUN]).master_pid or _worker(frames[RUN]).in_development:
            return 0
        return as_count(local(frames[RUN], "self", "config", "workers"))

    def halt(self, frames: Frames, error: Exception) -> None:
        if self.count_workers(frames) > 1:
            kill_master(_worker(frames[RUN]).master_pid)

    def is_stopping(self) -> bool:
        return any(map(_will_be_killed, list(_servers.values())))

    def stop_check(self, frames: Frames) -> StopCheck | None:
        frame = frames.get(RUN) or frames.get(SERVE)
        if not frame:
            return None
        server = local(frame, "self")
        return lambda: bool(attribute("uvicorn", server, "should_exit"))


@functools.cache
def _close_after_shutdown(shutdown: ShutdownListener) -> None:
    def closing(own_shutdown: Callable[..., Awaitable[None]]) -> Callable[..., Awaitable[None]]:
        @functools.wraps(own_shutdown)
        async def shut_down(server: Any, *args: Any, **kwargs: Any) -> None:
            _servers[id(server)] = server
            shutdown.is_forced = lambda: bool(attribute("uvicorn", server, "force_exit"))
            with install("uvicorn.shutdown") as patch:  # the configuration chooses the class of the lifespan
                patch.wrap(server.lifespan, "shutdown", after_scheduled_runs)
            _watch_captured_signals(server)
            with shutdown.ending():
                await own_shutdown(server, *args, **kwargs)
            if _will_be_killed(server):
                await shutdown.aclose()
            _servers.pop(id(server), None)

        return shut_down

    with install("uvicorn.shutdown") as patch:
        patch.wrap(sys.modules["uvicorn.server"].Server, "shutdown", closing)


class CapturedSignals(list[int]):
    """Replaces a server's list of signals, which uvicorn reads right after it has removed its handlers.

    At that point, open nodes postpone SIGTERM: the master may still send one, and uvicorn re-raises one that arrived
    after `shutdown`. Older versions skip `shutdown` if the signal arrived during their startup."""

    def __reversed__(self) -> Iterator[int]:
        _fatal_sigterm.postpone()
        return super().__reversed__()


def _watch_captured_signals(server: Any) -> None:
    captured = attribute("uvicorn", server, "_captured_signals")
    if type(captured) is list:
        with install("uvicorn.shutdown") as patch:
            patch.replace(server, "_captured_signals", CapturedSignals())
            server._captured_signals.extend(captured)  # afterwards, so that a signal in between is not lost


def _will_be_killed(server: Any) -> bool:
    signals = attribute("uvicorn", server, "_captured_signals") or ()
    return signal.SIGTERM in signals or bool(signals and "gunicorn.workers.base" in sys.modules)
