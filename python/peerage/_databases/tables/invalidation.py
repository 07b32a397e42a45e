"""Invalidates tables in all workers.

Each table has a cache key without a value, and a writer deletes the keys of its tables. All these keys share a channel,
and so an owner, so that one message deletes them all. Tables don't use tag tombstones (*marks*), because a mark also
affects the entries of other caches. Only a change of the schema is a mark, because nodes remember marks permanently and
pass them on to new nodes. That mark tells each process that its catalog is outdated.
"""

from __future__ import annotations

import contextlib
import logging
import time
from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING, NamedTuple, Protocol

from ..._base.warn_once import warn_once
from ..._cache import asking
from ..._keys.keys import KEY_BYTES_MAX, MARKS
from ..._monitoring.diagnosis.rows import SCHEMA_SOURCE, TABLE_SOURCE
from ..._native import ClosedError, Error
from ..._node.node import Node
from ..._node.writes import DELETE, Change, HastyChange, Report, Verb
from ..catalog.touched_tables import ALL
from ..locks.announcements import Announcements, by_node
from ..moments import add_node
from .splits import SplitWatch

if TYPE_CHECKING:
    from ..catalog.typed_names import Matcher
    from ..slices.reads import RunSlices

log = logging.getLogger("peerage")

PREFIX = TABLE_SOURCE.encode()
SCHEMA = SCHEMA_SOURCE.encode()
CHANNEL = PREFIX.removesuffix(b"/")
# Every result depends on SCHEMA, so that a migration invalidates it. In a process that tracks single rows, results
# depend on this name instead (slices/fleet.py).
ROWS_SCHEMA = SCHEMA + b".rows"

# If a client has timed out on a write, the server is assumed to commit it within this time or never.
UNKNOWN_OUTCOME_S = 300.0

_SCHEMA_PLACES = [(SCHEMA, MARKS)]


class RowFollower(Protocol):
    """Declares what a `Site` needs of slices/fleet.py, which is in a higher layer than this module."""

    def for_run(self, skipped: Matcher) -> RunSlices: ...
    def affordable(self, written: Mapping[str, Collection[str]]) -> Mapping[str, Collection[str]]: ...
    def count_wide(self, writes: Writes) -> None: ...


class Writes(NamedTuple):
    tables: frozenset[str] = frozenset()
    redefines: bool = False  # the transaction may have changed the schema
    # This is the node's logical time when the catalog that gave these tables was read. If the schema has changed since,
    # a new trigger may have written other tables.
    known_at: int | None = None
    # If the written rows of a table are known, this has the names that are invalidated in place of the whole table.
    slices: Mapping[str, Collection[str]] | None = None

    @property
    def has_changes(self) -> bool:
        """Whether anything may have changed. A table of which no row was written has no names in `slices`."""
        return self.redefines or not self.slices or any(self.slices.get(table, True) for table in self.tables)


NO_WRITES = Writes()
ANY_WRITES = Writes(frozenset({ALL}), redefines=True)

sites: dict[Node, Site] = {}  # one Site for each node for which a database is watched


def name_of(table: str) -> bytes:
    """Return the cache key that stands for a table. Deleting it invalidates the results that have read the table."""
    return (PREFIX + table.encode(errors="replace"))[:KEY_BYTES_MAX]


def site_of(node: Node) -> Site:
    if node not in sites and (made := Site(node)) is sites.setdefault(node, made):
        add_node(node.native)
        node.on_members(made.catch_up)
        node.each_second(made.catch_up)
        node.each_second(made.announcements.renew)
        by_node[node.native] = made.announcements
    return sites[node]


def send(node: Node, writes: Writes) -> Report:
    """Invalidate tables, and block until the workers have confirmed it."""
    if writes.redefines:
        return asking.change(node, Change(Verb.DELETE_CHANNEL, [*_SCHEMA_PLACES, (ROWS_SCHEMA, MARKS)])).report
    if ALL in writes.tables:
        tables = frozenset({ALL})
    else:
        tables = writes.tables
    slices = writes.slices or {}
    names = [name_of(name) for table in tables for name in slices.get(table, [table])]
    if any(map(slices.get, tables)):
        # A long list is sent in parts. The name of a whole table must not arrive before the names of its rows, because
        # a result may depend on it in their place (rule 11 of slices/__init__.py).
        names.sort(key=lambda name: name.endswith(b"#"))
        # This write deletes the keys of some rows in place of their table's key. A process that tracks only whole
        # tables would miss that. All its results depend on the key SCHEMA, so they are all dropped, to be safe.
        names.append(SCHEMA)
    return asking.change(node, HastyChange(DELETE, [(name, CHANNEL) for name in names])).report


class Site:
    """Invalidates the tables of the databases that are watched for one node."""

    def __init__(self, node: Node) -> None:
        self.node = node
        self.announcements = Announcements(node, self._owed_tables)
        self.slices: RowFollower | None = None  # set once one of the databases is tracked by row
        self._owed: list[Writes] = []  # the invalidations that `catch_up` has yet to send
        # The server may still commit these writes, although their client has stopped waiting. Each maps to the time
        # when the client gave up, and to the time at which its tables are next invalidated again.
        self._unknown: dict[Writes, tuple[float, float]] = {}
        # `catch_up` notices a lost worker by a change of this pair: the node's counts of restarts and of lost workers.
        self._lost = node.life, 0
        self._splits = SplitWatch(node.settings.get("split_ttl", 0))
        self._is_failing = False  # true after a failed invalidation, so that a series of failures is logged once

    def is_redefined_since(self, moment: int) -> bool:
        """Return whether a schema may have changed after `moment`. A node that has not started knows of no change."""
        return self.node.is_running and self.node.native.last_invalidations(_SCHEMA_PLACES)[0] > moment

    @property
    def membership(self) -> int | None:
        """A number that changes each time this process joins the fleet as a guest, or None if it is no running guest.

        A guest, such as a management command, is not told of migrations from before it joined. So a catalog that it has
        read while this number was different is outdated."""
        node = self.node
        if node.enabled and node.is_running and node.is_guest:
            return node.life
        return None

    @property
    def has_yet_to_join(self) -> bool:
        return self.node.enabled and not self.node.is_running

    def join(self) -> None:
        """Start the node, and block until it has joined the fleet. Errors are ignored, because the commit logs them."""
        with contextlib.suppress(Error):
            self.node.ready()

    def invalidate(self, writes: Writes) -> bool:
        """Invalidate tables after their commit, and block until that is confirmed. Return False if it has failed."""
        try:
            writes = self._affordable(writes)
            if self.slices is not None:
                self.slices.count_wide(writes)
            if writes.has_changes:
                send(self.node, writes)
            if writes.known_at is not None and ALL not in writes.tables and self.is_redefined_since(writes.known_at):
                # The schema has changed since these tables were looked up, so a new trigger may have written any table.
                send(self.node, Writes(frozenset({ALL})))
            self._is_failing = False
        except Error as error:
            if not isinstance(error, ClosedError):
                self.invalidate_soon(writes)
            if not self._is_failing:
                self._is_failing = True
                log.warning("The tables of a commit were not invalidated, so outdated results may stay: %s", error)
            return False
        except BaseException:  # the wait was interrupted, as by gevent's Timeout, so try again in the background
            self.invalidate_soon(writes)
            raise
        return True

    def invalidate_early(self, writes: Writes) -> None:
        """Invalidate tables before their commit, and block until that is confirmed. The schema is still the old one."""
        writes = self._affordable(writes._replace(redefines=False))
        with contextlib.suppress(Error):  # the invalidation after the commit will fail too, and logs that
            if writes.has_changes:
                send(self.node, writes)

    def _affordable(self, writes: Writes) -> Writes:
        if writes.slices and self.slices is not None:
            return writes._replace(slices=self.slices.affordable(writes.slices))
        return writes

    def invalidate_soon(self, writes: Writes) -> None:
        """Invalidate tables within a second, and don't wait."""
        if (owed := writes._replace(known_at=None, slices=None)) not in self._owed:
            self._owed.append(owed)

    def invalidate_repeatedly(self, writes: Writes) -> None:
        """Invalidate tables again and again, because the server may yet carry out a write.

        The pause between two invalidations is a quarter of the time since the write, but at least a second."""
        now = time.monotonic()
        self._unknown[Writes(writes.tables, writes.redefines)] = now, now

    def _owed_tables(self) -> list[str]:
        return [table for writes in (*self._owed, *self._unknown) for table in writes.tables]

    def catch_up(self) -> None:
        """Send the invalidations that were put off or have failed. The node calls this each second.

        If a worker has vanished, all tables are invalidated, because it may have died just after a commit."""
        try:
            stats = self.node.native.stats()
        except Error:
            return
        lost = self.node.life, int(stats["workers_lost"])
        if lost[0] != self._lost[0]:
            self._splits = SplitWatch(self.node.settings.get("split_ttl", 0))
        if self._splits.has_host_returned(stats):
            self.invalidate_soon(ANY_WRITES)
        if self._splits.is_expiry_due(stats):
            self.invalidate_soon(Writes(frozenset({ALL})))
        if lost != self._lost and lost[1]:
            warn_once(
                "A worker has vanished, perhaps between a commit and its invalidation, so all results with "
                "tables=True were invalidated"
            )
            self.invalidate_soon(ANY_WRITES)
        now = time.monotonic()
        self._lost = lost
        for writes, (ended, due) in list(self._unknown.items()):
            if now >= due:
                self.invalidate_soon(writes)
                self._unknown[writes] = ended, now + (now - ended) / 4
                if now > ended + UNKNOWN_OUTCOME_S:
                    self._unknown.pop(writes, None)
        if owed := [self._owed.pop() for _ in range(len(self._owed))]:
            tables = frozenset().union(*(each.tables for each in owed))
            self.invalidate(Writes(tables, any(each.redefines for each in owed)))
