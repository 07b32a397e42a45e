"""Logs what only the engine's statistics show: a long recovery, forgotten invalidations, and unreachable members."""

from __future__ import annotations

import contextlib
import logging
import time
from collections.abc import Iterator

from ... import _native
from ..._base import greenlets
from . import _unreachable

log = logging.getLogger("peerage")

LOOK_S = 0.5
JOIN_S = 1.0
SLOW_S = 5.0  # from then on a recovery is logged as a warning, and again at this interval

RECOVERING = "Recovering the cache from the journal: this worker has read %d%% of its share, and some reads wait"
FORGOTTEN = (
    "Too many tags have been invalidated to remember them all: older values with any tag are dropped from the "
    "same cache, also those that were set"
)


class StatusLog:
    """Watches the statistics of one native node. Call `tick` about once a second, and `look` before the node closes."""

    def __init__(self, native: _native.Node) -> None:
        self._native = native
        self._next_look = 0.0
        self._logged_recovery: float | None = None  # when the running recovery was last logged
        self._has_logged_tags = False
        self._unreachable: set[str] = set()  # the addresses that were logged

    @contextlib.contextmanager
    def ticking(self) -> Iterator[None]:
        """Tick in a thread while the block runs. A start waits for a recovery, and has no callback thread yet."""

        def run() -> None:
            while not stop.wait(LOOK_S):
                self.look()

        stop = greenlets.Wakeup()
        thread = None
        with contextlib.suppress(RuntimeError):  # no more threads
            thread = greenlets.start_thread("status", run)
        try:
            yield
        finally:
            stop.set()
            if thread:
                thread.join(JOIN_S)

    def tick(self) -> None:
        if time.monotonic() >= self._next_look:
            self.look()

    def look(self) -> None:
        now = time.monotonic()
        stats = self._native.stats()
        self._next_look = now + LOOK_S
        if stats["members_unreachable"] or self._unreachable:
            self._log_unreachable()
        if stats["tags_forgotten"] and not self._has_logged_tags:
            self._has_logged_tags = True
            log.warning(FORGOTTEN)
        if not stats["journal_recovering"]:
            self._logged_recovery = None
        elif self._logged_recovery is None:
            log.info(RECOVERING, stats["journal_recovery_percent"])
            self._logged_recovery = now
        elif now >= self._logged_recovery + SLOW_S:
            log.warning(RECOVERING, stats["journal_recovery_percent"])
            self._logged_recovery = now

    def _log_unreachable(self) -> None:
        found = {member.address: member for member in _unreachable.of_node(self._native)}
        for address in sorted(found.keys() - self._unreachable):
            log.warning("%s", found[address].line)
        if not found:
            log.info("Requests reach all live members again")
        self._unreachable = set(found)
