"""The adapter for daphne.

daphne has no lifespan, and its event loop has stopped when `atexit` runs. But Twisted, on which it is built, keeps the
loop running until its shutdown triggers have ended.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Callable
from typing import Any

from ...._base.patches import install
from .base import Frames, ServerAdapter, StopCheck, only_worker
from .names import attribute


class Daphne(ServerAdapter):
    markers = {("daphne.cli", "run"): only_worker, ("daphne.server", "run"): only_worker}

    def stop_check(self, frames: Frames) -> StopCheck | None:
        return _has_reactor_stopped if frames.keys() & self.markers else None

    def before_loop_stops(self, end: Callable[[], Any]) -> None:
        reactor: Any = sys.modules.get("twisted.internet.reactor")
        if not getattr(reactor, "running", False):
            return
        loop = asyncio.get_running_loop()
        with install("daphne.shutdown"):
            deferred_of = sys.modules["twisted.internet.defer"].Deferred.fromFuture

            def trigger() -> Any:
                if asyncio._get_running_loop() is not loop:
                    return None
                return deferred_of(loop.run_in_executor(None, end))

            reactor.addSystemEventTrigger("before", "shutdown", trigger)


def _has_reactor_stopped() -> bool:
    """Return whether the reactor was told to stop. Its public `running` stays true while a view's thread runs."""
    reactor = sys.modules.get("twisted.internet.reactor")
    return all([attribute("daphne", reactor, "_startedBefore"), attribute("daphne", reactor, "_stopped")])
