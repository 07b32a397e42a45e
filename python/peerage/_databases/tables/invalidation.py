"""Invalidates tables in all workers.

Each table has a key without a value, and a writer deletes the keys of its tables. They share a channel, so that takes
one message. Unlike marks, deletes leave the entries of other caches alone. Only a change of the schema is a mark, which
nodes remember for good and pass on to new ones: it tells each process that its catalog is old.
"""

from __future__ import annotations

import contextlib
import logging
import time
import weakref
from collections.abc import Callable, Collection, Mapping
from typing import TYPE_CHECKING, NamedTuple, Protocol

from ..._changes import DELETE, Change, Outcome, Report, Verb
from ..._diagnosis.rows import SCHEMA_SOURCE, TABLE_SOURCE
from ..._native import ClosedError, Error, Node
from ..._warnings import warn_once
from ...keys import KEY_BYTES_MAX, MARKS
from ..catalog.touched_tables import ALL
from ..moments import add_node

if TYPE_CHECKING:
    from ..catalog.refresh import Database
    from ..slices.fleet import SiteSlices

log = logging.getLogger("peerage")

PREFIX, SCHEMA = TABLE_SOURCE.encode(), SCHEMA_SOURCE.encode()
CHANNEL = PREFIX.removesuffix(b"/")
# Results depend on this name instead of SCHEMA if their process tracks reads and writes by row (slices/fleet.py).
ROWS_SCHEMA = SCHEMA + b".rows"

UNKNOWN_OUTCOME_S = 300.0       # for so long, a write whose client has stopped waiting may yet take effect

_SCHEMA_PLACES = [(SCHEMA, MARKS)]


class Member(Protocol):
    """Has what the tables need of this process's member of the fleet (node.py)."""

    native: Node
    enabled: bool   # the peer layer is on
    life: int       # how often the native node was replaced

    @property
    def is_running(self) -> bool: ...
    @property
    def is_guest(self) -> bool: ...
    def ready(self) -> object: ...
    def note_table_write(self) -> None: ...
    def polls(self, table: str, /) -> bool: ...
    def on_members(self, function: Callable[[], None], /) -> object: ...
    def each_second(self, function: Callable[[], None], /) -> object: ...


class Writes(NamedTuple):
    tables: frozenset[str] = frozenset()
    redefines: bool = False         # the catalog may have changed
    known_at: int | None = None     # the moment of the oldest catalog by which the tables were found
    slices: Mapping[str, Collection[str]] | None = None     # the names that replace a table whose rows are known


NO_WRITES, ANY_WRITES = Writes(), Writes(frozenset({ALL}), redefines=True)

Sender = Callable[[Change], Outcome]        # carries out a change through a member, and blocks until it is confirmed

sites: dict[Member, Site] = {}        # the site of each node for which a database is watched


def name_of(table: str) -> bytes:
    """Return the name that a table has in the ledger."""
    return (PREFIX + table.encode(errors="replace"))[:KEY_BYTES_MAX]


def site_of(node: Member, sender: Sender) -> Site:
    if node not in sites and (made := Site(node, sender)) is sites.setdefault(node, made):
        add_node(node.native)
        node.on_members(made.catch_up)
        node.each_second(made.catch_up)
    return sites[node]


def send(sender: Sender, writes: Writes) -> Report:
    """Invalidate tables, and block until the workers have confirmed it."""
    if writes.redefines:
        return sender(Change(Verb.DELETE_CHANNEL, [*_SCHEMA_PLACES, (ROWS_SCHEMA, MARKS)])).report
    tables, slices = frozenset({ALL}) if ALL in writes.tables else writes.tables, writes.slices or {}
    names = [name_of(name) for table in tables for name in slices.get(table, [table])]
    if not tables.isdisjoint(slices):
        names.append(SCHEMA)        # for the results of the processes that follow no rows
    return sender(Change(DELETE, [(name, CHANNEL) for name in names])).report


class Site:
    """Invalidates the tables of the databases that are watched for one node."""

    def __init__(self, node: Member, sender: Sender) -> None:
        self.node, self.sender = node, sender
        self.databases: weakref.WeakSet[Database] = weakref.WeakSet()
        self.slices: SiteSlices | None = None       # it is set once one of them follows rows
        self._owed: list[Writes] = []       # the invalidations that the next tick sends
        # The writes whose outcome is unknown: when the client stopped waiting, and when their invalidation is repeated
        # next.
        self._unknown: dict[Writes, tuple[float, float]] = {}
        self._lost = node.life, 0       # the node's life, and how many workers it had lost at the last tick
        self._is_failing = False    # the last invalidation has failed, and the log has said so

    def is_redefined_since(self, moment: int) -> bool:
        """Return whether a schema may have changed. A node that has not started knows of no change."""
        return self.node.is_running and self.node.native.last_invalidations(_SCHEMA_PLACES)[0] > moment

    @property
    def membership(self) -> int | None:
        """A number that changes each time this guest joins the fleet, or None if the process is no joined guest.

        A guest does not hear of migrations from before it joined, so a catalog that it has read under another number is
        outdated."""
        node = self.node
        return node.life if node.enabled and node.is_running and node.is_guest else None

    @property
    def has_yet_to_join(self) -> bool:
        return self.node.enabled and not self.node.is_running

    def join(self) -> None:
        """Start the node now, and block until it has joined. A failure is ignored, because the commit will report
        it."""
        with contextlib.suppress(Error):
            self.node.ready()

    def invalidate(self, writes: Writes) -> bool:
        """Invalidate tables after their commit, and return whether that worked. It blocks, and raises no `Error`."""
        try:
            if writes.slices and self.slices is not None:
                writes = writes._replace(slices=self.slices.affordable(writes.slices))
            send(self.sender, writes)
            if writes.known_at is not None and ALL not in writes.tables and self.is_redefined_since(writes.known_at):
                send(self.sender, Writes(frozenset({ALL})))     # a new trigger may have written any table
            self._is_failing = False
        except Error as error:
            if not isinstance(error, ClosedError):
                self.invalidate_soon(writes)
            if not self._is_failing:
                self._is_failing = True
                log.warning("The tables of a commit were not invalidated, so old results may stay: %s", error)
            return False
        except BaseException:       # such as gevent's Timeout
            self.invalidate_soon(writes)
            raise
        return True

    def invalidate_soon(self, writes: Writes) -> None:
        """Invalidate tables within a second, and don't wait."""
        if (owed := writes._replace(known_at=None, slices=None)) not in self._owed:
            self._owed.append(owed)

    def invalidate_repeatedly(self, writes: Writes) -> None:
        """Invalidate tables again and again, because the server may yet carry out a write.

        The pauses grow, but none is longer than a second or a quarter of the time so far."""
        now = time.monotonic()
        self._unknown[Writes(writes.tables, writes.redefines)] = now, now

    def catch_up(self) -> None:
        """Send what is owed. A lost worker may have committed anything, so all tables are owed for it."""
        try:
            lost = self.node.life, int(self.node.native.stats()["workers_lost"])
        except Error:
            return
        if lost != self._lost and lost[1]:
            warn_once("A worker has vanished, perhaps between a commit and its invalidation, so all results with "
                      "tables=True were invalidated")
            self.invalidate_soon(ANY_WRITES)
        self._lost, now = lost, time.monotonic()
        for writes, (ended, due) in list(self._unknown.items()):
            if now >= due:
                self.invalidate_soon(writes)
                self._unknown[writes] = ended, now + (now - ended) / 4
                if now > ended + UNKNOWN_OUTCOME_S:
                    self._unknown.pop(writes, None)
        if owed := [self._owed.pop() for _ in range(len(self._owed))]:
            tables = frozenset().union(*(each.tables for each in owed))
            self.invalidate(Writes(tables, any(each.redefines for each in owed)))
