"""Connects the polling of databases (_databases/polling) to a node. That package may not import the node itself."""

from __future__ import annotations

import contextlib
import hashlib
import os

from ._databases.polling.choice import Choice
from ._databases.polling.poller import Poller
from ._databases.polling.source import Source
from ._databases.polling.status import Report, Status
from ._databases.tables.invalidation import sites
from ._native import ClosedError, Error
from .cache import Cache
from .node import Node

# The format of the two values that the pollers share: the turn, which says who polls, and the snapshot of the last
# poll. Workers with different formats share neither, so each format has its own poller.
FORMAT = 1


def poll(node: Node, source: Source, choice: Choice) -> None:
    """Let this node take part in polling a database whose tables it watches.

    A second call for the same database and tables changes nothing.
    """
    key = hashlib.sha256(repr((source.name, choice.listed, choice.skipped)).encode()).hexdigest()[:16]
    if key not in node.figures.polled:
        node.figures.polled[key] = polled = PolledDatabase(node, key, source, choice)
        node.each_second(polled.tick)


class PolledDatabase:
    """Keeps a poller running while this process should have one, and starts a new one after a fork or a restart."""

    def __init__(self, node: Node, key: str, source: Source, choice: Choice) -> None:
        self._node, self._key, self._source, self._choice = node, key, source, choice
        self._cache = Cache(node, "peerage.polls", FORMAT, (), False, {})
        self._poller: Poller | None = None
        # The values of `node.life` for which the current poller was started, and for which one was last stopped.
        self._life = self._left_life = -1

    def report(self) -> Report | None:
        """Return the state of the polling, or None if this process takes no part in it."""
        if not self._takes_part():
            return None
        if self._poller is None or self._life != self._node.life:
            return Status().report(self._source.name, is_poller=False)
        return self._poller.report()

    def covers(self, table: str) -> bool:
        return self._choice.covers([table])

    def tick(self) -> None:
        """Start a poller if this process should have one and has none.

        This runs each second on the callback thread, so it must wait neither for the database nor for the fleet."""
        node, life = self._node, self._node.life
        if self._life != life:
            self._poller, self._life = None, life
            node.before_leaving(self._stop)
        if (self._poller and self._poller.is_alive) or not self._is_wanted(life):
            return
        with contextlib.suppress(Error, RuntimeError):      # RuntimeError: no thread can be started now
            if not any(member.self and member.joining for member in node.native.members()):
                self._poller = Poller(sites[node], self._source, self._choice, FleetStore(node, self._cache, self._key),
                                      node.native.address() or f"process {os.getpid()}", lambda: self._is_wanted(life))

    def _stop(self) -> None:
        self._left_life = self._life
        if self._poller is not None:
            self._poller.stop()

    def _is_wanted(self, life: int) -> bool:
        return self._node.life == life != self._left_life and self._node.is_running and self._takes_part()

    def _takes_part(self) -> bool:
        """Return whether this process may poll.

        No process polls during tests. A guest leaves the polling to the workers, even if it has not yet found those on
        other hosts.
        """
        node = self._node
        if node.is_under_test or self._source.is_under_test():
            return False
        if not (node.enabled and node.is_running and node.is_guest):
            return True
        with contextlib.suppress(Error):
            has_workers = not all(each.guest or each.observer for each in node.native.members())
            return not (has_workers or node.native.stats()["host_alone"])
        return False


class FleetStore:
    """Keeps the turn and the snapshot in the fleet's cache, until the node leaves or restarts.

    A process without peers stores nothing, and so always has the turn. It must poll for itself, because the
    invalidations of another process would not reach it, even if the two share a Redis.
    """

    def __init__(self, node: Node, cache: Cache, prefix: str) -> None:
        self._node, self._cache, self._prefix = node, cache, prefix
        self._life, self._has_peers = node.life, node.enabled

    def get(self, key: str) -> str | None:
        value: str | None = self._cache.get(self._whole(key)) if self._has_peers else None
        return value

    def add(self, key: str, value: str, ttl: float) -> bool:
        return not self._has_peers or self._cache.add(self._whole(key), value, ttl=ttl)

    def set(self, key: str, value: str, ttl: float) -> None:
        if self._has_peers:
            self._cache.set(self._whole(key), value, ttl=ttl)

    def delete(self, key: str) -> None:
        if self._has_peers:
            self._cache.delete(self._whole(key))

    def _whole(self, key: str) -> str:
        """Return the full key. Raise if the node has left, because using the cache would start the node again."""
        if self._node.life != self._life or not self._node.is_running:
            raise ClosedError("the node has left")
        return f"{self._prefix} {key}"
