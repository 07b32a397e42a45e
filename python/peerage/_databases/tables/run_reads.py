"""Makes the result of a cached function depend on the tables that its run reads (see _cache/dependent/runs.py).

If those tables can't be tracked, this module gives the reason why the result is not stored.
"""

from __future__ import annotations

import sys
import weakref
from collections.abc import Iterable

from ..._base.patches import failures, install
from ..._cache.dependent.runs import Run
from ..._native import Node, collecting
from ..._node.usage import OWN_WRITE, shown
from .. import libraries
from ..catalog.refresh import Database, databases_of, without
from ..catalog.touched_tables import ALL, CATALOG, HIDDEN, Touched
from ..catalog.typed_names import matcher_of
from ..listeners import guarded
from ..moments import Moments
from ..plugin import DATABASE_LIBRARIES
from ..sql.facts import SqlFacts
from ..sql.names import names_for
from . import middleware, sampling, skipping, unfollowed
from .invalidation import PREFIX, ROWS_SCHEMA, SCHEMA, name_of, sites
from .writers import Writers

# For the diagnosis, a result carries the names of at most this many tables. It still depends on further tables, but
# they are all labelled PREFIX.
LABELS_MAX = 256

HOW_TO_WATCH = (
    'With Django, set PEERAGE_WATCH_TABLES = True, and add "peerage.integrations.django" to INSTALLED_APPS. '
    "With SQLAlchemy, call peerage.integrations.sqlalchemy.watch_tables(engine) where the engine is made"
)
UNWATCHED = f"it reads a database whose writes are not watched. {HOW_TO_WATCH}"
OTHER_PEERS = "it reads a database that is watched for other Peers. Pass those of its cache to watch_tables as peers="
REPLICA = "it reads a replica, which may lag behind an invalidation. Let it read the primary"
UNREADABLE = "the catalog of its database can't be read. The log has the cause"
UNFOLLOWED = "its database library is too old, or a patch for it has failed, so its queries can't be seen"

_ALL_NAME = name_of(ALL)
_adapted: set[str] = set()  # the libraries whose adapter has been loaded, or could not be
wanted: set[str] = set()  # the libraries whose databases the application has asked to watch


def adapt() -> bool:
    """Load the adapter of each database library that the program has imported. Return whether one is new."""
    new = [name for module, name in DATABASE_LIBRARIES.items() if name not in _adapted and module in sys.modules]
    for name in new:
        libraries.watch()
        library = libraries.BY_NAME[name]
        if library.is_watched:
            with install("django.tables") if name == libraries.DJANGO else install("sqlalchemy.tables"):
                library.tables = library.load("tables")
        _adapted.add(name)
    return bool(new)


def _may_miss_queries() -> bool:
    """Return whether some queries may go untracked, because a patch has failed or a watched library is too old."""
    return any(
        f"{name}.tables" in failures
        or f"{name}.transactions" in failures
        or (name in wanted and libraries.BY_NAME[name].tables is None)
        for name in list(_adapted)
    )


def current() -> Reads | None:
    """Return the `Reads` of the running cached function, or None if none with `tables=True` is running."""
    run = collecting.get()
    if run is not None and run.is_open:
        reads: Reads | None = run.tables
        return reads
    return None


def note_statement() -> Reads | None:
    """Return `current()` for a statement that is about to run.

    A run without `tables=True` is marked as having a read on which its result does not depend.
    """
    run = collecting.get()
    if run is not None and run.tables is None:
        run.has_unfollowed_reads = True
    return current()


def note_unwatched_query() -> None:
    if (reads := note_statement()) is not None:
        reads.run.refuse(UNWATCHED)


@guarded
def note_parameters(sql: SqlFacts, parameters: object) -> None:
    """Check a statement of the running cached function for uses of the present time, which get a warning."""
    reads = current()
    if reads is not None and (clock := reads.unfollowed.clock) is not None:
        clock.note_query(sql, parameters)


class Reads:
    def __init__(self, node: Node, run: Run) -> None:
        if not sites:
            raise RuntimeError(f"{run.terms.function_name} has tables=True, but no database is watched. {HOW_TO_WATCH}")
        self.node = node
        self.run = run
        self._skipped = matcher_of(run.terms.skip_tables)
        self._tables: set[str] = set()
        self._written: frozenset[str] = frozenset()  # the tables that the run itself has written
        # A flush that ends with one of these rows makes the caller's INSERTs, not the run's (locks/own_results.py).
        self.callers_rows: list[object] = []
        self.writers = Writers()
        self.unfollowed = unfollowed.Unfollowed(run.terms)
        self.sample = sampling.sample_of(run.terms.usage)
        adapt()
        if libraries.SQLALCHEMY in wanted:
            middleware.check(run.terms)
        self.slices = next(
            (
                site.slices.for_run(self._skipped)
                for site in list(sites.values())
                if site.slices is not None and site.node.native is node
            ),
            None,
        )
        run.add_mark(SCHEMA if self.slices is None else ROWS_SCHEMA, SCHEMA)
        run.add_mark(_ALL_NAME, _ALL_NAME)

    def resolve_skipped(self, database: Database, sql: SqlFacts, touched: Touched) -> frozenset[str]:
        """Resolve `skip_tables` by the catalog of a query's database. Return the tables that no skipped view hides."""
        if not (self.run.terms.skip_tables or database.options.skip_tables):
            return touched.reads
        skips = skipping.skipped_in(database, self.run.terms.skip_tables)
        self._skipped = skips.tables
        behind_views: frozenset[str] = frozenset()
        if touched.indirect:
            behind_views = skips.behind_views(sql)
        if self.slices is not None:
            self.slices.progress.skipped = self._skipped
        self.run.has_unfollowed_reads |= bool(behind_views)
        return touched.reads - behind_views

    def add(self, tables: frozenset[str], since: Moments | None = None, *, are_whole: bool = True) -> None:
        """Make the result depend on these tables. Call it before they are read.

        `since` is given if the rows come from an older snapshot or session. If `are_whole` is false, `self.slices` has
        seen the query, and decides on which of the tables' rows the result depends."""
        if are_whole and self.slices is not None:
            self.slices.add_whole(tables)
        skips = self._skipped is not None and without(self._skipped, tables) != tables
        self.run.has_unfollowed_reads |= skips
        if skips and HIDDEN in tables:
            # Every write invalidates the name HIDDEN. If the result depended on it, a write to a table in `skip_tables`
            # would invalidate the result after all.
            tables -= {HIDDEN}
        for table in without(self._skipped, tables - self._tables):
            name = name_of(table)
            self.run.add_mark(name, name if len(self._tables) < LABELS_MAX else PREFIX)
            self._tables.add(table)
        if since is not None:
            self.run.note_age(since.get(weakref.ref(self.node), 0))

    def add_catalog(self, since: Moments | None) -> None:
        """Make the result depend on comments and indexes. The diagnosis counts those as a part of the schema."""
        self.run.add_mark(name_of(CATALOG), SCHEMA)
        self.add(frozenset(), since)

    def note_effects(self, touched: Touched) -> None:
        """Record what a statement writes and skips, and whether a view that it uses reads the clock."""
        self.run.has_unfollowed_reads |= touched.skips
        self._written |= touched.writes
        if touched.hides_clock and self.unfollowed.clock is not None:
            self.unfollowed.clock.note_use()

    def behind(self, names: Iterable[str]) -> frozenset[str] | None:
        """Resolve the table names of models, which may name views, to real tables. Return None if one is unknown."""
        readings = [
            reading
            for site in list(sites.values())
            if site.node.native is self.node
            for database in databases_of(site)
            if (reading := database.current()) is not None
        ]
        tables: frozenset[str] = frozenset()
        for name in set(names):
            found = [
                reading.behind(form) for form in names_for(name) for reading in readings if reading.catalog.knows(form)
            ]
            if not found:
                return None
            tables = tables.union(*found)
        return tables

    def add_named(self, names: Iterable[str], since: Moments | None = None) -> None:
        """Make the result depend on the tables with these model names, whose rows were loaded before the run."""
        if (tables := self.behind(names)) is None:
            self.run.withhold()
        else:
            self.add(tables, since)

    def add_rows(self, rows: Iterable[object]) -> None:
        """Make the result depend on the tables of these rows, which are arguments that its key does not cover."""
        adapters = [library.tables for library in libraries.BY_NAME.values() if library.tables is not None]
        self.add_named(name for row in rows for adapter in adapters for name in adapter.tables_of(row))

    def finish(self, results: int) -> None:
        """Complete the record of what the run has read. Call it before the run's results are stored."""
        usage = self.run.terms.usage
        if self.slices:
            for table, names, description in self.slices.finish(list(self._tables), results):
                if len(self._tables) <= LABELS_MAX:
                    label = name_of(table)
                else:
                    label = PREFIX
                for name in names:
                    self.run.add_mark(name_of(name), label)
                if len(usage.slices) < LABELS_MAX or table in usage.slices:
                    usage.slices[table] = description
            if self.slices.is_long_list:
                usage.note("long_lists", results)
        if self.sample is not None:
            self.sample.finish({table: usage.slices.get(table, "") for table in list(self._tables)})
        if len(usage.tables) < LABELS_MAX and not self._tables <= usage.tables:
            usage.tables = frozenset(sorted(usage.tables.union(list(self._tables)))[:LABELS_MAX])
            unfollowed.note_tables(usage)
        for table in self._written & self._tables & usage.tables:
            usage.note(OWN_WRITE + shown(table))
        if adapt():  # the function has just imported a database library, so its first queries were untracked
            self.run.withhold()
        if _may_miss_queries():
            self.run.refuse(UNFOLLOWED)
