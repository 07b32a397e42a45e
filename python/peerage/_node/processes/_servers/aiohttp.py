"""The adapter for aiohttp's own server, `web.run_app`. It needs no patch."""

from __future__ import annotations

from types import FrameType

from .base import UNSTATED_S, Frames, Grace, ServerAdapter, grace_for_requests, only_worker
from .names import local

RUN_APP = "aiohttp.web", "run_app"


def _is_cleaning_up(run_app: FrameType) -> bool:
    """Return whether the main task has ended, or awaits the runner's `cleanup`, which waits for the last requests."""
    task = local(run_app, "main_task")
    if task is None:
        return False
    awaited = getattr(task.get_coro(), "cr_await", None)
    return bool(task.done()) or getattr(awaited, "__name__", "") == "cleanup"


class Aiohttp(ServerAdapter):
    markers = {RUN_APP: only_worker}
    lifespan = [("aiohttp.web_runner|aiohttp.web_app", name) for name in ("setup", "startup", "shutdown", "cleanup")]
    stop_checks = {RUN_APP: _is_cleaning_up}
    script_module = "aiohttp.web"

    def grace(self, frames: Frames) -> Grace | None:
        if RUN_APP not in frames:
            return None
        grace = grace_for_requests(local(frames[RUN_APP], "shutdown_timeout"))
        if not grace:
            return None
        return grace._replace(timeout=min(grace.timeout, UNSTATED_S))  # Kubernetes kills before the default of 60 s
