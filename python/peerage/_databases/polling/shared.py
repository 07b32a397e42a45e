"""Keeps two values in the fleet for each polled database. Either may get lost at any time.

The *turn* names the one process that polls, and expires unless that renews it. The *snapshot* is stored only after its
invalidation, so a successor goes on from it, and drops no result that is still good.
"""

from __future__ import annotations

import contextlib
import json
import secrets
import time
from typing import Protocol

from ..._native import TooBigError
from .snapshot import Snapshot
from .status import Status

STORE_S = 10.0          # a snapshot is stored at most so often, because it is large if there are many tables
SNAPSHOT_TTL_S = 86400.0
REFRESH_S = 3600.0      # an unchanged snapshot is stored again after so long, so that it does not expire


class Store(Protocol):
    """Has the values of one database and choice of tables. Each call blocks, and may raise `peerage.Error`."""

    def get(self, key: str, /) -> str | None: ...
    def add(self, key: str, value: str, ttl: float, /) -> bool: ...
    def set(self, key: str, value: str, ttl: float, /) -> None: ...
    def delete(self, key: str, /) -> None: ...


class Turn:
    """Takes, renews and returns the turn for one process."""

    def __init__(self, store: Store) -> None:
        self._store, self._name = store, secrets.token_hex(8)

    def of_another(self) -> Status | None:
        """Return the status of the process that has the turn, unless that is nobody or this one."""
        name, status = json.loads(self._store.get("turn") or "[null, null]")
        return Status(*status) if name not in (None, self._name) else None

    def take(self, status: Status, seconds: float) -> bool:
        return self._store.add("turn", json.dumps([self._name, status]), seconds)

    def renew(self, status: Status, seconds: float) -> bool:
        """Keep the turn for so long. Return False if it has passed on."""
        if self.of_another() is not None:
            return False
        self._store.set("turn", json.dumps([self._name, status]), seconds)
        return True

    def give_up(self) -> None:
        if self.of_another() is None:
            self._store.delete("turn")


class LastSnapshot:
    """Holds the last snapshot whose changes were invalidated, and stores it in the fleet from time to time."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self.snapshot: Snapshot | None = None
        self._stored: Snapshot | None = None
        self._stored_at = -REFRESH_S

    def load(self) -> None:
        """Go on from the last poller's snapshot. If that is lost, an older one of this process will do."""
        if text := self._store.get("snapshot"):
            self.snapshot = Snapshot(*json.loads(text))
        self._stored = None

    def advance(self, snapshot: Snapshot) -> None:
        """Remember a snapshot whose changes have been invalidated, and store it if that is due.

        One with a new epoch is stored at once. A successor that found the old epoch would invalidate all tables
        again."""
        self.snapshot, age = snapshot, time.monotonic() - self._stored_at
        if self._stored is None or self._stored.epoch != snapshot.epoch or age > REFRESH_S:
            self._save(snapshot)
        elif age > STORE_S:
            self.flush()

    def flush(self) -> None:
        """Store the snapshot if it has advanced since that was last done."""
        if self._stored is not None and self.snapshot is not None and self.snapshot != self._stored:
            self._save(self.snapshot)

    def _save(self, snapshot: Snapshot) -> None:
        with contextlib.suppress(TooBigError):
            self._store.set("snapshot", json.dumps(snapshot), SNAPSHOT_TTL_S)
        self._stored, self._stored_at = snapshot, time.monotonic()
