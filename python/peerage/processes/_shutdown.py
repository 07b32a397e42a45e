"""How long a worker that shuts down waits for its scheduled runs: as long as its server would for a request.

A shutdown has several phases, and any of them may be the first that waits. They share one deadline.
"""

from __future__ import annotations

import contextlib
import math
import time
from collections.abc import Callable, Iterator
from types import FrameType
from typing import Any

from .._config.environment import warn_once
from . import _granian, _gunicorn, _uwsgi
from ._recognition import is_development, server_frames
from ._stacks import local, place_of

SHORT_S = 5.0           # in development, and at a forced stop
UNSTATED_S = 30.0       # if the server has no graceful timeout
RESERVE_S = 2.0         # to hand off, before a server kills the worker
PHASE_GAP_S = 5.0       # if nobody has waited for so long, the process has outlived its server

# Where a server that waits for its worker keeps the timeout: a local variable, and its attributes.
PATIENT = {
    ("uvicorn.server", "run"): ("self", "config", "timeout_graceful_shutdown"),
    ("uvicorn.server", "serve"): ("self", "config", "timeout_graceful_shutdown"),
    ("hypercorn.asyncio.run", "worker_serve"): ("config", "graceful_timeout"),
    ("hypercorn.asyncio.run", "asyncio_worker"): ("config", "graceful_timeout"),
    ("hypercorn.asyncio.run", "uvloop_worker"): ("config", "graceful_timeout"),
    ("aiohttp.web", "run_app"): ("shutdown_timeout",),
}


class Shutdown:
    def __init__(self) -> None:
        self.is_forced: Callable[[], bool] = lambda: False
        self._seconds = UNSTATED_S
        self._advice = ""       # for the log, when a run is waited for
        self.gunicorn_worker: Any = None
        self._began = self._last_wait = -math.inf
        self.is_ending = False      # the server waits for its last requests
        self.at_end: set[Callable[[], Any]] = set()

    @contextlib.contextmanager
    def ending(self) -> Iterator[None]:
        """On the server's event loop: end the requests that would never end by themselves."""
        self.is_ending = True
        try:
            for call in list(self.at_end):
                call()
            yield
        finally:
            self.is_ending = False

    def learn(self) -> None:
        """Call it in a server's worker, while the server runs."""
        frames = {place_of(frame): frame for frame in server_frames()}
        if spawning := frames.get(("gunicorn.arbiter", "spawn_worker")):
            self._follow_gunicorn(local(spawning, "worker"))
        self._seconds = SHORT_S if is_development() else self._stated_seconds(frames)

    def _stated_seconds(self, frames: dict[tuple[str, str], FrameType]) -> float:
        if self.gunicorn_worker:
            return _before_kill(self.gunicorn_worker.cfg.graceful_timeout)
        if _uwsgi.module():
            return _before_kill(_uwsgi.reload_mercy())
        if granian := frames.get(("granian.server.mp", "serve")):
            return _before_kill(local(granian, "self", "workers_kill_timeout"))
        if ("granian.server.mp", "wrapped") in frames:
            timeout = _granian.kill_timeout()
            self._advice = "" if timeout else _granian.UNKNOWN_TIMEOUT
            return _before_kill(timeout)
        for place, names in PATIENT.items():
            if place in frames and isinstance(stated := local(frames[place], *names), int | float):
                return max(stated, SHORT_S)
        return UNSTATED_S

    def _follow_gunicorn(self, worker: Any) -> None:
        if worker is None or worker is self.gunicorn_worker:
            return
        self.gunicorn_worker = worker
        _gunicorn.note_listeners(worker)
        worker.tmp.close = lambda: None     # the heartbeat file, which gunicorn closes before the worker ends
        for name in "worker_int", "worker_abort":
            worker.cfg.set(name, self._forcing(getattr(worker.cfg, name)))

    def _forcing(self, own_hook: Callable[[Any], None]) -> Callable[[Any], None]:
        def hook(worker: Any) -> None:
            self.is_forced = lambda: True
            own_hook(worker)

        return hook

    @property
    def is_under_way(self) -> bool:
        return time.monotonic() - self._last_wait < PHASE_GAP_S

    def allows_waiting(self) -> bool:
        """Ask at least once a second while a run is waited for. The first call starts the clock."""
        if not self.is_under_way:
            self._began = time.monotonic()
            if self._advice:
                warn_once(self._advice)
        self._last_wait = time.monotonic()
        if self.is_forced():
            return self._last_wait - self._began < min(self._seconds, SHORT_S)
        if self.gunicorn_worker:
            with contextlib.suppress(OSError, ValueError):
                self.gunicorn_worker.notify()      # or its master would abort it after `timeout`
        return self._last_wait - self._began < self._seconds


def _before_kill(timeout: object) -> float:
    return timeout - min(RESERVE_S, timeout / 4) if isinstance(timeout, int | float) else UNSTATED_S


shutdown = Shutdown()
