"""Decides when a split of the fleet outdates all tables.

A missing host may still serve and commit, but its invalidations don't arrive. The engine counts such hosts
(native/core/membership/splits.h).
"""

from __future__ import annotations

import logging
import math
import time
from collections.abc import Mapping

log = logging.getLogger("peerage")

TICK_S = 1.0  # the longest time between two calls of `is_expiry_due`
WARNING_S = 10.0  # hosts that start together miss each other for less than this


class SplitWatch:
    """Follows the statistics of one native node. `ttl` is PEER_SPLIT_TTL, or 0 if that is off."""

    def __init__(self, ttl: float) -> None:
        self._ttl = ttl
        self._returns = 0.0
        self._period: int | None = None  # the period of the last expiry, or None while no host is lost
        self._warn_at: float | None = None  # None while no host is lost, and infinite after the warning

    def has_host_returned(self, stats: Mapping[str, float]) -> bool:
        """Return whether a host has come back since the last call. It may have forgotten its writes in a restart."""
        before, self._returns = self._returns, stats["hosts_returned"]
        return self._returns > before

    def is_expiry_due(self, stats: Mapping[str, float]) -> bool:
        """Return whether all results must be dropped now, so that none outlives `ttl` while a host is lost.

        The periods follow the wall clock. If each worker had its own, results would last only a fraction of one."""
        before = self._period
        if stats["hosts_lost"]:
            self._warn()
            if self._ttl:
                self._period = int(time.time() / max(self._ttl - TICK_S, TICK_S / 2))
            else:
                self._period = None
        else:
            self._period = None
            self._warn_at = None
        return self._period != before

    def _warn(self) -> None:
        if self._warn_at is None:
            self._warn_at = time.monotonic() + WARNING_S
        if time.monotonic() < self._warn_at:
            return
        self._warn_at = math.inf
        if self._ttl:
            log.warning(
                "A host is missing, so results with tables=True last at most %g s (PEER_SPLIT_TTL) until it "
                "returns or is taken out of PEERS",
                self._ttl,
            )
        else:
            log.warning(
                "A host is missing. If it still writes to the database, results with tables=True stay outdated "
                "until they expire. PEER_SPLIT_TTL=5 would limit that to 5 s"
            )
