"""Finds what has changed between two polls."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from ..tables.invalidation import ANY_WRITES, Writes


class Snapshot(NamedTuple):
    """Holds what one poll has seen. Its strings are opaque, and are only compared with those of another poll."""

    # The epoch changes when the server restarts, fails over or resets its counters, and when a view, routine or policy
    # changes.
    epoch: str
    # For each table name, a string that changes when a table of that name is written, emptied or replaced.
    tables: Mapping[str, str]

    def writes_since(self, earlier: Snapshot | None) -> Writes:
        """Return what must be invalidated. Without an earlier snapshot to compare with, that is everything."""
        if earlier is None or earlier.epoch != self.epoch:
            return ANY_WRITES
        return Writes(frozenset(name for name, _ in self.tables.items() ^ earlier.tables.items()))
