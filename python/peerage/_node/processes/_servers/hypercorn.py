"""The adapter for hypercorn, with asyncio or uvloop."""

from __future__ import annotations

import sys
from types import FrameType
from typing import Any

from .base import (
    Frames,
    Grace,
    ServerAdapter,
    ServerProcess,
    ShutdownListener,
    as_count,
    grace_for_requests,
    kill_master,
    master,
    multiprocessing_worker,
    patch_lifespan,
    reloader,
)
from .names import local

SERVE = "hypercorn.asyncio.run", "worker_serve"
WORKERS = ("hypercorn.asyncio.run", "asyncio_worker"), ("hypercorn.asyncio.run", "uvloop_worker")


def _worker(frame: FrameType) -> ServerProcess:
    return multiprocessing_worker(in_development=bool(local(frame, "config", "use_reloader")))


def _main_process(frame: FrameType) -> ServerProcess:
    if local(frame, "config", "use_reloader"):
        return reloader(frame)
    return master(frame)


def _is_terminated(serve: FrameType) -> bool:
    is_set = local(serve, "context", "terminated", "is_set")  # it exists only after the lifespan's startup
    return bool(is_set and is_set())


class Hypercorn(ServerAdapter):
    markers = {**dict.fromkeys(WORKERS, _worker), ("hypercorn.run", "run"): _main_process}
    awaited = {SERVE: _worker}
    lifespan = [("hypercorn.asyncio.lifespan", name) for name in ("wait_for_startup", "wait_for_shutdown")]
    stop_names = dict.fromkeys(WORKERS, ("shutdown_event",))
    stop_checks = {SERVE: _is_terminated}
    script_module = "hypercorn"

    def __init__(self) -> None:
        self._shutdown_event: Any = None  # the master sets it to end its workers

    def grace(self, frames: Frames) -> Grace | None:
        frame = next((frames[location] for location in (SERVE, *WORKERS) if location in frames), None)
        if not frame:
            return None
        return grace_for_requests(local(frame, "config", "graceful_timeout"))

    def patch_exit(self, frames: Frames, shutdown: ShutdownListener) -> None:
        for location in frames.keys() & WORKERS:
            self._shutdown_event = local(frames[location], "shutdown_event")

    def count_workers(self, frames: Frames) -> int:
        return max(
            (as_count(local(frames[place], "config", "workers")) for place in frames.keys() & WORKERS), default=0
        )

    def halt(self, frames: Frames, error: Exception) -> None:
        for place in frames.keys() & WORKERS:
            process = _worker(frames[place])
            if self.count_workers(frames) and process.master_pid and not process.in_development:
                kill_master(process.master_pid)

    def is_stopping(self) -> bool:
        return bool(self._shutdown_event and self._shutdown_event.is_set())

    def patch_for_jobs(self, frames: Frames, shutdown: ShutdownListener) -> None:
        if "hypercorn.asyncio.lifespan" in sys.modules:
            patch_lifespan("hypercorn.lifespan", "hypercorn.asyncio.lifespan:Lifespan", "wait_for_shutdown")
