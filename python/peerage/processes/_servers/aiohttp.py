"""The adapter for aiohttp's own server, `web.run_app`. It needs no patch."""

from __future__ import annotations

from .._stacks import local
from .base import Frames, Grace, ServerAdapter, grace_for_requests, only_worker

RUN_APP = "aiohttp.web", "run_app"


class Aiohttp(ServerAdapter):
    markers = {RUN_APP: only_worker}
    lifespan = "setup", "startup", "shutdown", "cleanup"
    loop_package = "aiohttp"
    script_module = "aiohttp.web"

    def grace(self, frames: Frames) -> Grace | None:
        if RUN_APP not in frames:
            return None
        return grace_for_requests(local(frames[RUN_APP], "shutdown_timeout"))
