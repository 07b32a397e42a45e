"""Finds what has changed between two polls."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from ..tables.invalidation import ANY_WRITES, Writes


class Snapshot(NamedTuple):
    """Holds what one poll has seen. Its texts mean nothing, and are only compared."""

    epoch: str      # changes with a restart, failover or reset of the server, and with a view, routine or policy
    tables: Mapping[str, str]       # by name; changes when a table of that name is written, emptied or replaced

    def writes_since(self, earlier: Snapshot | None) -> Writes:
        """Return what must be invalidated. Without an earlier snapshot to compare with, that is everything."""
        if earlier is None or earlier.epoch != self.epoch:
            return ANY_WRITES
        return Writes(frozenset(name for name, _ in self.tables.items() ^ earlier.tables.items()))
