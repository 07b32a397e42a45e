"""Lets processes that follow rows share a fleet with processes that follow only whole tables, such as those of 0.7.0.

A write in a process without the option invalidates the table's name or `*`. Every result depends on both, so that
direction needs nothing more. But a write of known rows invalidates neither name, and must reach the results of such a
process in another way. These results also depend on the name SCHEMA, which can be invalidated in two ways. Deleting it
as a key only drops the results. Marking it, as a tag is marked, also makes every process read the catalog again.

    a write of known rows   deletes the key SCHEMA
    a change of the schema  marks SCHEMA and ROWS_SCHEMA
    a result                depends on ROWS_SCHEMA if its process follows rows, and otherwise on SCHEMA

When 0.7.0 changes the schema, it marks only SCHEMA. So each process that follows rows compares the two marks once a
second, and marks ROWS_SCHEMA if SCHEMA is newer. Until then, the results that follow rows miss that change.
"""

from __future__ import annotations

import contextlib
import json
import weakref
from collections.abc import Collection, Mapping
from typing import Protocol

from ... import greenlets
from ..._changes import Change, Verb
from ..._dependent.runs import Run
from ..._interruptions import expected
from ..._log_lines import printable
from ..._native import Error
from ..._warnings import warn_once
from ...errors import text_of
from ...keys import MARKS
from ..catalog.facts import read_with
from ..catalog.typed_names import Matcher
from ..drivers import Driver, LostConnection
from ..tables.invalidation import PREFIX, ROWS_SCHEMA, SCHEMA, Site, Writes
from .connection import ConnectionSlices
from .keys import Table, read_tables
from .lookups import Pauses
from .names import Budget, has_value, of_whole_table
from .reads import RunSlices

OLDER_RELEASE = (
    "A process of peerage 0.7.0 is in this fleet, which uses row-level invalidation. Its DDL and its "
    "invalidate_tables() without a name reach the results of this process up to a second late, and each write here "
    "drops its own results with tables=True. Upgrade it, and turn the option on there too"
)


class KeyedDatabase(Protocol):
    def current_keys(self) -> Mapping[str, Table]: ...


class SiteSlices:
    """Holds one node's state for following rows. It is the entry point to this package for the code in tables/."""

    def __init__(self, site: Site) -> None:
        self._site = site
        self._budget = Budget(self._count_members)
        self._pauses = weakref.WeakKeyDictionary[KeyedDatabase, Pauses]()
        self._met: set[int] = set()  # the ids of the workers whose version of peerage has been checked
        self._has_new_members = True

    def start(self) -> None:
        Run.widening = PREFIX, of_whole_table("").encode()
        self._site.node.each_second(self._tick)
        self._site.node.on_members(self._note_members)

    def for_run(self, skipped: Matcher) -> RunSlices:
        return RunSlices(skipped)

    def for_connection(self, database: KeyedDatabase) -> ConnectionSlices:
        return ConnectionSlices(database.current_keys, self._pauses.setdefault(database, Pauses()))

    def read_keys(self, driver: Driver, *, is_in_transaction: bool) -> dict[str, Table]:
        """Read the key columns of a database's tables. If that is not possible, log why and return no tables."""
        if driver.database != "postgresql":
            warn_once(f"Row-level invalidation is off in a {driver.database} database, because it needs PostgreSQL")
            return {}
        try:
            return read_with(read_tables, driver, is_in_transaction=is_in_transaction)
        except expected() as error:
            if driver.is_lost(error):
                raise LostConnection(error) from None
            warn_once(
                "Row-level invalidation is off in a postgresql database, because its keys can't be read: "
                f"{printable(text_of(error))[:300]}"
            )
            return {}

    def affordable(self, written: Mapping[str, Collection[str]]) -> dict[str, Collection[str]]:
        """Return the part of `written` that fits the limit on sent names. The other tables are invalidated whole."""
        return {table: names for table, names in written.items() if self._budget.allows(table, names)}

    def count_wide(self, writes: Writes) -> None:
        """Count, for `peerage explain`, the tables of which a commit invalidates all rows."""
        for table in writes.tables:
            names = (writes.slices or {}).get(table, [table])
            if names and not any(has_value(table, name) for name in names):
                self._site.node.count_wide_write(table)

    def _count_members(self) -> int:
        if self._site.node.is_running:
            return len(self._site.node.native.members())
        return 1

    def _note_members(self) -> None:
        self._has_new_members = True

    def _tick(self) -> None:
        with contextlib.suppress(Error):
            native = self._site.node.native
            by_any, by_ours, *_ = native.last_invalidations([(SCHEMA, MARKS), (ROWS_SCHEMA, MARKS)])
            if by_any > by_ours:
                self._site.sender(Change(Verb.DELETE_CHANNEL, [(ROWS_SCHEMA, MARKS)]))
            if self._has_new_members:
                self._has_new_members = False
                others = {member.node_id for member in native.members() if not (member.self or member.observer)}
                # This method runs on the thread that delivers the workers' answers, so another must wait for them.
                if not others <= self._met:
                    greenlets.start_thread("releases", self._warn_of_older_release)
                self._met = others

    def _warn_of_older_release(self) -> None:
        with contextlib.suppress(Error, ValueError):
            for _, said in greenlets.run_blocking(self._site.node.native.inquire, "figures", b"", True)[1:]:
                if said and str(json.loads(said).get("release")).startswith("0.7."):
                    warn_once(OLDER_RELEASE)
