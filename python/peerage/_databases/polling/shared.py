"""Keeps two values for each polled database in the workers' shared cache. Either may get lost at any time.

The *turn* names the one process that polls, and expires unless that process renews it. The *snapshot* has the counters
of a poll, and is stored only after their changes were invalidated. So the next poller can go on from it, and need not
invalidate everything.

Both are kept twice: under the database's name, which a worker knows without a connection, and under the identity that
its server reports, which is the same however a URL is written.
"""

from __future__ import annotations

import contextlib
import json
import secrets
import time
from collections.abc import Callable
from typing import NamedTuple, Protocol

from ..._native import TooBigError
from .snapshot import Snapshot
from .status import Status

STORE_S = 10.0  # the shortest time between two saves of the snapshot, which may be large
SNAPSHOT_TTL_S = 86400.0
REFRESH_S = 3600.0  # an unchanged snapshot is stored again after this time, so that it does not expire


class Store(Protocol):
    """Stores the turn and the snapshot of one polled database. Each call blocks, and may raise `peerage.Error`."""

    def get(self, key: str, /) -> str | None: ...
    def add(self, key: str, value: str, ttl: float, /) -> bool: ...
    def set(self, key: str, value: str, ttl: float, /) -> None: ...
    def delete(self, key: str, /) -> None: ...


class LocalStore:
    """Implements `Store` for the threads of one process."""

    def __init__(self) -> None:
        self._values: dict[str, tuple[str, float]] = {}  # each with the time at which it expires

    def get(self, key: str) -> str | None:
        value, until = self._values.get(key, ("", 0.0))
        return value if time.monotonic() < until else None

    def add(self, key: str, value: str, ttl: float) -> bool:
        if is_free := self.get(key) is None:
            self.set(key, value, ttl)
        return is_free

    def set(self, key: str, value: str, ttl: float) -> None:
        self._values[key] = value, time.monotonic() + ttl

    def delete(self, key: str) -> None:
        self._values.pop(key, None)


class Stores(NamedTuple):
    """Holds the store for a database's name, and a function that returns the store for its identity."""

    of_name: Store
    of_identity: Callable[[str], Store]


class Turn:
    """Takes, renews and gives up one process's right to poll a database."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._name = secrets.token_hex(8)

    def of_another(self) -> Status | None:
        """Return the status of the process that polls, or None if that is this process or nobody."""
        name, status = json.loads(self._store.get("turn") or "[null, null]")
        if name in (None, self._name):
            return None
        return Status(*status)

    def take(self, status: Status, seconds: float) -> bool:
        return self._store.add("turn", json.dumps([self._name, status]), seconds)

    def renew(self, status: Status, seconds: float) -> bool:
        """Keep the right to poll for another `seconds`. Return False if another process has taken it."""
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
        self._stores = [store]
        self.snapshot: Snapshot | None = None
        self._stored: Snapshot | None = None
        self._stored_at = -REFRESH_S

    def load(self, of_identity: Store) -> None:
        """Load the snapshot that the last poller has stored. If it is lost, keep this process's own, which is older."""
        self._stores[1:] = [of_identity]
        if text := of_identity.get("snapshot") or self._stores[0].get("snapshot"):
            self.snapshot = Snapshot(*json.loads(text))
        self._stored = None

    def advance(self, snapshot: Snapshot) -> None:
        """Remember a snapshot whose changes have been invalidated, and store it if that is due.

        A snapshot with a new `epoch`, as after a restart of the server, is stored at once. If the next poller found the
        old epoch, it would invalidate all tables again."""
        self.snapshot = snapshot
        age = time.monotonic() - self._stored_at
        if self._stored is None or self._stored.epoch != snapshot.epoch or age > REFRESH_S:
            self._save(snapshot)
        elif age > STORE_S:
            self.flush()

    def flush(self) -> None:
        """Store the snapshot if it differs from the one that was stored last."""
        if self._stored is not None and self.snapshot is not None and self.snapshot != self._stored:
            self._save(self.snapshot)

    def _save(self, snapshot: Snapshot) -> None:
        with contextlib.suppress(TooBigError):
            for store in self._stores:
                store.set("snapshot", json.dumps(snapshot), SNAPSHOT_TTL_S)
        self._stored = snapshot
        self._stored_at = time.monotonic()
