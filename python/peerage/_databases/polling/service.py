"""Connects the polling of databases (_databases/polling) to a node, whose cache holds what the pollers share."""

from __future__ import annotations

import contextlib
import functools
import hashlib
import os
import weakref
from typing import Any

from ..._cache.cache import Cache
from ..._monitoring.figures import figures_of
from ..._native import ClosedError, Error
from ..._node.node import Node
from ..catalog.refresh import catalogs_of
from ..catalog.touched_tables import Catalog
from ..tables.invalidation import sites
from .choice import Choice
from .poller import Poller
from .shared import LocalStore, Store, Stores
from .source import Source
from .status import Report, Status

# The format of the two values that the pollers share: the turn, which says who polls, and the snapshot of the last
# poll. Workers with different formats share neither, so each format has its own poller.
FORMAT = 1

_of_nodes: dict[Node, Polls] = {}


def poll(node: Node, source: Source, choice: Choice) -> None:
    """Let this node take part in polling a database whose tables it watches.

    All calls for the same database and tables share one poller. It outlives their engines, as the results do.
    """
    if node not in _of_nodes and (made := Polls(node)) is _of_nodes.setdefault(node, made):
        node.each_second(made.tick)
    _of_nodes[node].add(source, choice)


def _key_of(database: str, choice: Choice) -> str:
    return hashlib.sha256(repr((database, choice.listed, choice.skipped)).encode()).hexdigest()[:16]


class Polls:
    """Holds the polled databases of one node, and the stores that their pollers share."""

    def __init__(self, node: Node) -> None:
        self.node = node
        self._cache = Cache(node, "peerage.polls", FORMAT, (), False, {})
        self._databases: dict[str, Any] = figures_of(node).polled
        self._local: weakref.WeakValueDictionary[tuple[int, str], LocalStore] = weakref.WeakValueDictionary()
        # These are the values of `node.life` at the last tick, and when the pollers were last stopped.
        self._life = -1
        self.left_life = self._life

    def add(self, source: Source, choice: Choice) -> None:
        self._databases.setdefault(_key_of(source.name, choice), PolledDatabase(self, source, choice))

    def store_for(self, database: str, choice: Choice) -> Store:
        """Return the store for a database's name or identity.

        A process without peers must poll for itself, because the invalidations of another process would not reach it,
        even if the two share a Redis."""
        node = self.node
        key = _key_of(database, choice)
        if node.enabled:
            return FleetStore(node, self._cache, key)
        return self._local.setdefault((node.life, key), LocalStore())

    def tick(self) -> None:
        """Start pollers, and retire each one that has lost its engine and only duplicates an earlier poller.

        This runs each second on the callback thread, so it must wait neither for the database nor for the fleet."""
        if self._life != self.node.life:
            self._life = self.node.life
            self.node.before_leaving(self._stop)
        polled = set()
        for key, database in self._databases.copy().items():
            subject = database.subject()
            if subject and subject in polled and database.is_abandoned():
                self._databases.pop(key).is_retired = True
            else:
                polled.add(subject)
                database.keep_polling()

    def _stop(self) -> None:
        self.left_life = self._life
        for database in self._databases.copy().values():
            database.stop()


class PolledDatabase:
    """Keeps a poller running while this process should have one, and starts a new one after a fork or a restart."""

    def __init__(self, polls: Polls, source: Source, choice: Choice) -> None:
        self._polls = polls
        self._node = polls.node
        self._source = source
        self._choice = choice
        self._resolved: tuple[list[Catalog], Choice] = [], choice
        self.is_retired = False
        self._poller: Poller | None = None
        self._life = -1  # the value of `node.life` for which the poller was started

    def subject(self) -> str | None:
        """Return a key for the database that has answered the poller and its polled tables, or None before that."""
        poller = self._own_poller()
        if poller and (identity := poller.identity):
            return _key_of(identity, self._choice)
        return None

    def is_abandoned(self) -> bool:
        """Return whether the source serves only one engine, and that engine is gone."""
        return self._source.is_ambiguous and self._source.user() is None

    def _own_poller(self) -> Poller | None:
        """Return the poller, unless it is from before a fork or a restart."""
        if self._life != self._node.life:
            return None
        return self._poller

    def report(self) -> Report | None:
        """Return the state of the polling, or None if this process takes no part in it."""
        if not self._takes_part():
            return None
        if (poller := self._own_poller()) is None:
            return Status().report(self._source.name, is_poller=False)
        return poller.report()

    def covers(self, table: str) -> bool:
        if (catalogs := catalogs_of(sites[self._node])) != self._resolved[0]:
            self._resolved = catalogs, self._choice.resolved(catalogs)
        return self._resolved[1].covers([table])

    def keep_polling(self) -> None:
        """Start a poller if this process should have one and has none."""
        node = self._node
        life = self._node.life
        poller = self._own_poller()
        if (poller and poller.is_alive) or not self._is_wanted(life):
            return
        with contextlib.suppress(Error, RuntimeError):  # RuntimeError: no thread can be started now
            if not any(member.self and member.joining for member in node.native.members()):
                store_for = functools.partial(self._polls.store_for, choice=self._choice)
                stores = Stores(store_for(self._source.name), store_for)
                self._poller = Poller(
                    sites[node],
                    self._source,
                    self._choice,
                    stores,
                    node.native.address() or f"process {os.getpid()}",
                    lambda: self._is_wanted(life),
                )
                self._life = life

    def stop(self) -> None:
        if (poller := self._own_poller()) is not None:
            poller.stop()

    def _is_wanted(self, life: int) -> bool:
        is_running = self._node.life == life != self._polls.left_life and self._node.is_running
        return is_running and not self.is_retired and self._takes_part()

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
    """Keeps the turn (who polls) and the snapshot in the fleet's cache, until the node leaves or restarts."""

    def __init__(self, node: Node, cache: Cache, prefix: str) -> None:
        self._node = node
        self._cache = cache
        self._prefix = prefix
        self._life = node.life

    def get(self, key: str) -> str | None:
        value: str | None = self._cache.get(self._whole(key))
        return value

    def add(self, key: str, value: str, ttl: float) -> bool:
        return self._cache.add(self._whole(key), value, ttl=ttl)

    def set(self, key: str, value: str, ttl: float) -> None:
        self._cache.set(self._whole(key), value, ttl=ttl)

    def delete(self, key: str) -> None:
        self._cache.delete(self._whole(key))

    def _whole(self, key: str) -> str:
        """Return the full key. Raise if the node has left, because using the cache would start the node again."""
        if self._node.life != self._life or not self._node.is_running:
            raise ClosedError("the node has left")
        return f"{self._prefix} {key}"
