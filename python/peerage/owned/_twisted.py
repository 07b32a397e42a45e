"""daphne has no lifespan, and its event loop has stopped when `atexit` runs. But Twisted keeps the loop running until
its shutdown triggers have ended."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Callable
from typing import Any


def before_shutdown(end: Callable[[], Any]) -> None:
    """If Twisted runs this event loop, call a blocking function in a thread before it stops."""
    reactor = sys.modules.get("twisted.internet.reactor")
    if reactor is None or not reactor.running:
        return
    loop, deferred = asyncio.get_running_loop(), sys.modules["twisted.internet.defer"].Deferred

    def trigger() -> Any:
        if asyncio._get_running_loop() is loop:
            return deferred.fromFuture(loop.run_in_executor(None, end))
        return None

    reactor.addSystemEventTrigger("before", "shutdown", trigger)
