"""Decides how long a worker that shuts down waits for its scheduled runs: as long as its server would for a request.

A shutdown has several phases, and any of them may be the first that waits. They share one deadline.
"""

from __future__ import annotations

import contextlib
import math
import time
from collections.abc import Awaitable, Callable, Iterator
from typing import Any

from ..._base.warn_once import warn_once
from ._recognition import is_development
from ._servers import SERVERS
from ._servers.base import SHORT_S, UNSTATED_S, Frames, Grace

PHASE_GAP_S = 5.0  # after this long without a wait, the process is assumed to have outlived its server


class Shutdown:
    """Keeps the deadline of this process's shutdown."""

    close: Callable[[], None]  # `_exits.close_with_server` sets both, for the adapters
    aclose: Callable[[], Awaitable[None]]

    def __init__(self) -> None:
        self.is_forced: Callable[[], bool] = lambda: False
        self.grace = Grace(UNSTATED_S)
        self._began = -math.inf
        self._last_wait = -math.inf
        self.is_ending = False  # the server is waiting for its last requests
        self.at_end: set[Callable[[], Any]] = set()  # each function ends a request that would never end by itself

    @contextlib.contextmanager
    def ending(self) -> Iterator[None]:
        """End never-ending requests while the server waits for its last ones. Enter it on the server's event loop."""
        self.is_ending = True
        try:
            for call in list(self.at_end):
                call()
            yield
        finally:
            self.is_ending = False

    def learn(self, frames: Frames) -> None:
        """Read the server's graceful timeout. Call it in a server's worker, while the server runs."""
        stated = filter(None, (server.grace(frames) for server in SERVERS))
        if is_development():
            self.grace = Grace(SHORT_S)
        else:
            self.grace = next(stated, Grace(UNSTATED_S))

    @property
    def is_under_way(self) -> bool:
        return time.monotonic() - self._last_wait < PHASE_GAP_S

    def allows_waiting(self) -> bool:
        """Return whether there is time left to wait for a run. The first call starts the clock.

        Call it at least once a second while waiting, because it also sends the worker's heartbeat."""
        if not self.is_under_way:
            self._began = time.monotonic()
            if self.grace.advice:
                warn_once(self.grace.advice)
        self._last_wait = time.monotonic()
        if not self.is_forced():
            for server in SERVERS:
                server.send_heartbeat()
        return self.seconds_left() > 0

    def seconds_left(self) -> float:
        """Return for how long runs may still be waited for. That is the whole time if the clock has not started."""
        limit_s = min(self.grace.seconds, SHORT_S) if self.is_forced() else self.grace.seconds
        if not self.is_under_way:
            return limit_s
        return self._began + limit_s - time.monotonic()


shutdown = Shutdown()
