"""Reads the table counters of PostgreSQL 15 or newer, which any user may do. Older servers could lose counts.

A poll is one short transaction. It checks the server, looks whether the catalog has changed, and reads the counters of
the chosen tables. Only after a change of the catalog does it list the tables again. No query joins system tables,
because such a join can take seconds for a new schema (see catalog/postgresql.py).
"""

from __future__ import annotations

import collections
import contextlib
import json
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from ..catalog.facts import as_tuple
from ..catalog.postgresql import FIRST_OWN_OID, read_facts
from ..catalog.touched_tables import Catalog
from .choice import Choice
from .snapshot import Snapshot
from .source import Connection

TIMEOUT_S = 5  # the server cancels a query of a poll after this time
OLDEST_VERSION = 150000

# This reads the server's version and role, and sets options for the poll. They are local to the transaction, so a
# pooler such as PgBouncer can't pass them on to another client.
CHECK = f"""current_setting('server_version_num')::int, pg_is_in_recovery(), current_setting('track_counts')::bool,
    set_config('statement_timeout', '{TIMEOUT_S}s', true), set_config('search_path', 'pg_catalog', true),
    CASE WHEN current_setting('server_version_num')::int >= {OLDEST_VERSION} THEN set_config('jit', 'off', true) END"""

OWN = f"oid >= {FIRST_OWN_OID}"
LASTING = f"{OWN} AND relpersistence <> 't'"
VIEW_RULES = f"""pg_rewrite WHERE {OWN}
    AND (SELECT relkind = 'v' AND relpersistence <> 't' FROM pg_class WHERE oid = ev_class)"""

# This value changes whenever the server's counters start again from zero. A crash discards them even if the postmaster
# keeps running, and shows only in the reset time of the background writer's statistics.
LIFE = """(SELECT concat_ws(' ', oid, extract(epoch FROM pg_postmaster_start_time()),
                  extract(epoch FROM pg_stat_get_bgwriter_stat_reset_time()),
                  extract(epoch FROM pg_stat_get_db_stat_reset_time(oid)))
           FROM pg_database WHERE datname = current_database())"""
# This hash changes with the catalog, because each changed row of a system table gets a new xmin. Many changes, such as
# a GRANT, are harmless. So a new hash invalidates nothing, and only makes the poller list the tables again.
CATALOG_VERSION = f"""(SELECT sum(hashtext(concat(id, ' ', version))) FROM (
    SELECT oid, xmin FROM pg_class WHERE {LASTING} AND relkind IN ('r', 'p', 'm', 'v')
    UNION ALL SELECT inhrelid, xmin FROM pg_inherits UNION ALL SELECT oid, xmin FROM pg_namespace
    UNION ALL SELECT oid, xmin FROM pg_rewrite WHERE {OWN} UNION ALL SELECT oid, xmin FROM pg_policy
    UNION ALL SELECT oid, xmin FROM pg_proc WHERE {OWN}) versions (id, version))"""

# This lists the tables, each with a hash of its definition. The hash includes `relfilenode`, because TRUNCATE and
# REFRESH MATERIALIZED VIEW move no counter, but give the table a new file.
TABLES = f"""(SELECT json_agg(json_build_array(oid::int8, relname, hashtext(concat_ws(' ',
        oid, relfilenode, relnamespace::regnamespace, relname, relnatts, relrowsecurity, relforcerowsecurity))))
    FROM pg_class WHERE {LASTING} AND relkind IN ('r', 'p', 'm'))"""
PARENTS = "(SELECT json_agg(json_build_array(inhrelid::int8, inhparent::int8)) FROM pg_inherits)"
# This hash changes with any view, policy or routine. Its last part covers the names of the tables that views and
# policies use, because cached results depend on those tables by name, and would miss a renaming.
DEFINITIONS = f"""(SELECT sum(hashtext(definition)) FROM (
    SELECT concat(oid, ev_action) FROM {VIEW_RULES}
    UNION ALL SELECT p::text FROM pg_policy p
    UNION ALL SELECT concat(oid::regprocedure, provolatile, prosecdef, proconfig, prosrc, prosqlbody) FROM pg_proc
        WHERE {OWN} AND NOT pg_is_other_temp_schema(pronamespace) AND pronamespace <> pg_my_temp_schema()
    UNION ALL SELECT refobjid::regclass::text FROM pg_depend WHERE refclassid = 'pg_class'::regclass
        AND (classid = 'pg_policy'::regclass
             OR classid = 'pg_rewrite'::regclass AND objid IN (SELECT oid FROM {VIEW_RULES}))
    ) definitions (definition))"""

COUNTS = """(SELECT string_agg((pg_stat_get_tuples_inserted(id) + pg_stat_get_tuples_updated(id)
                                + pg_stat_get_tuples_deleted(id))::text, ' ' ORDER BY id)
             FROM unnest('{{{oids}}}'::oid[]) id)"""
SECONDS = "extract(epoch FROM clock_timestamp() - statement_timestamp())"


class Unfit(Exception):
    """Says why a server's counters are of no use."""


class Replica(Unfit):
    """Says that the server is a replica, which does not count the writes that it replays."""


class Poll(NamedTuple):
    """Holds the outcome of a poll that has succeeded."""

    snapshot: Snapshot
    seconds: float  # how long the server has worked on the poll
    unmatched: list[str]  # the entries of the application's list of tables that match no polled table
    database: str  # the oid and the start time of its server, which no other database has


class Layout:
    """Holds the polled tables, as of one version of the catalog.

    A table's writes count under its own name and under those of all its parents. Both are needed: a cached result knows
    only the parent of a partition that was created later, and only the own name of a table that was attached later."""

    def __init__(
        self,
        choice: Choice,
        tables: Sequence[tuple[int, str, int]],
        links: Sequence[tuple[int, int]],
        definitions: int | None,
    ) -> None:
        self.definitions = definitions
        own_names = {oid: name.casefold() for oid, name, _ in tables}
        parents: dict[int, list[int]] = collections.defaultdict(list)
        for child, parent in links:
            parents[child].append(parent)
        self._names: list[set[str]] = []  # for each table in `oids`, the names under which its writes count
        self._stamps: collections.Counter[str] = collections.Counter()
        oids = []
        for oid, _, stamp in sorted(tables):
            names = {own_names[each] for each in _lineage(oid, parents) if each in own_names}
            if choice.covers(names):
                oids.append(oid)
                self._names.append(names)
                self._stamps.update(dict.fromkeys(names, stamp))
        self.oids = ",".join(map(str, oids))
        self.unmatched = choice.unmatched(self._stamps)

    def by_name(self, counts: str) -> dict[str, str]:
        """Return the value for `Snapshot.tables`. `counts` has the write counter of each table in `oids`."""
        sums = dict.fromkeys(self._stamps, 0)
        for names, count in zip(self._names, map(int, counts.split()), strict=True):
            for name in names:
                sums[name] += count
        return {name: f"{self._stamps[name]} {count}" for name, count in sums.items()}


def _lineage(oid: int, parents: Mapping[int, list[int]]) -> set[int]:
    return {oid}.union(*(_lineage(parent, parents) for parent in parents.get(oid, ())))


class Counters:
    """Polls through one connection."""

    def __init__(self, connection: Connection, choice: Choice) -> None:
        self._connection = connection
        self._choice = choice
        self._layout = Layout(choice, (), (), None)
        self._catalog_version = None
        self._seconds = 0.0
        if getattr(connection, "autocommit", False):
            connection.autocommit = False
        # psycopg prepares a query that it has sent often, which a pooler such as PgBouncer may not support.
        driver: Any = getattr(connection, "driver_connection", connection)
        if hasattr(driver, "prepare_threshold"):
            driver.prepare_threshold = None

    def poll(self) -> Poll:
        """Read the counters once. If that fails, raise Unfit or the driver's error; the connection is then useless."""
        self._seconds = 0.0
        try:
            self._check_server()
        except Unfit:
            self._connection.commit()
            raise
        life, version = self._select(LIFE, CATALOG_VERSION)
        if version != self._catalog_version:
            tables, links, definitions = self._select(TABLES, PARENTS, DEFINITIONS)
            choice = self._choice
            if choice.needs_catalog({name.casefold() for _, name, _ in tables or ()}):
                choice = choice.resolved([Catalog(read_facts(self._rows))])
            self._layout = Layout(choice, tables or (), links or (), definitions)
            self._catalog_version = version
        layout = self._layout
        [counts] = self._select(COUNTS.format(oids=layout.oids))
        # End the transaction, because within one, PostgreSQL keeps returning the same counters. A rollback would
        # count in `pg_stat_database`, where operators take it for a failure.
        self._connection.commit()
        snapshot = Snapshot(f"{life} {layout.definitions}", layout.by_name(counts or ""))
        return Poll(snapshot, self._seconds, layout.unmatched, " ".join(life.split()[:2]))

    def _check_server(self) -> None:
        version, is_replica, counts_writes, *_ = self._select(CHECK)
        if is_replica:
            raise Replica("the server is a replica")
        if version < OLDEST_VERSION:
            raise Unfit("the server is older than PostgreSQL 15")
        if not counts_writes:
            raise Unfit("the server's setting track_counts is off")

    def _rows(self, query: str) -> list[Any]:
        with contextlib.closing(self._connection.cursor()) as cursor:
            cursor.execute(query)
            return [as_tuple(row) for row in cursor.fetchall()]

    def _select(self, *values: str) -> list[Any]:
        """Return the values of SQL expressions. They travel as one JSON text, which all drivers pass on alike."""
        with contextlib.closing(self._connection.cursor()) as cursor:
            cursor.execute(f"SELECT json_build_array({', '.join(values)}, {SECONDS})::text")
            [row] = cursor.fetchall()
        [text] = row.values() if isinstance(row, Mapping) else row
        *found, seconds = json.loads(text.decode(errors="replace") if isinstance(text, bytes) else text)
        self._seconds += max(seconds, 0)
        return list(found)
