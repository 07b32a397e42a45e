"""Detects writes that an unwatched engine makes to a watched database.

Such an engine stays unwatched, because the application may use it for temporary tables or counters, whose frequent
writes would invalidate all results. peerage sends no statement through it either. Its first write gets a warning. Only
a migration by Alembic is treated differently: it invalidates everything.
"""

from __future__ import annotations

import itertools
import os
import sys
import weakref

from sqlalchemy.engine import URL, Connection, Dialect

from ..._monitoring.figures import figures_of
from ..._node.processes._stacks import callers, package_of
from ..catalog.refresh import Database, without
from ..catalog.touched_tables import ALL
from ..sql.facts import SqlFacts
from ..sql.names import words_of
from ..sql.statement_kinds import Kind
from ..sql.transaction_effects import READ
from ..sql.writes import scan
from ..tables import unfollowed

OPTION = "peerage_unwatched"  # the application sets this execution option to turn the warning off
NAMES_MAX = 10_000  # each engine remembers at most this many names of temporary tables

_BEFORE_NAME = "create", "global", "local", "temp", "temporary", "table", "if", "not", "exists"

_watched: weakref.WeakValueDictionary[tuple[str, str], Database] = weakref.WeakValueDictionary()
_others: weakref.WeakKeyDictionary[Dialect, OtherEngine | None] = weakref.WeakKeyDictionary()


def _name_of(url: URL) -> tuple[str, str] | None:
    """Return the system and name of a URL's database, by which two engines count as using the same one.

    The driver, user, host and port are left out, because a migration may use others, as when it bypasses PgBouncer."""
    system = url.get_backend_name().replace("mariadb", "mysql")
    if system != "sqlite":
        return (system, url.database) if url.database else None
    if not url.database or ":memory:" in url.database or url.query.get("mode") == "memory":
        return None
    return system, os.path.realpath(url.database.removeprefix("file:"))


def note_watched(url: URL, database: Database) -> None:
    name = _name_of(url)
    if name is not None and name not in _watched:
        _watched[name] = database
        for dialect in [dialect for dialect, found in list(_others.items()) if found is None]:
            _others.pop(dialect, None)


def find(connection: Connection) -> OtherEngine | None:
    """Return the record of an unwatched connection's engine, or None if its database is not watched either."""
    if (dialect := connection.dialect) not in _others:
        name = _name_of(connection.engine.url)
        database = None if name is None else _watched.get(name)
        _others[dialect] = None if database is None else OtherEngine(database)
    return _others.get(dialect)


def is_migration(sql: SqlFacts) -> bool:
    """Return whether this statement may change the database, and is being run by Alembic."""
    return (
        "alembic" in sys.modules
        and sql.kind not in (Kind.QUERY, Kind.CONTROL)
        and any(package_of(frame) == "alembic" for frame in callers(sys._getframe()))
    )


class OtherEngine:
    """Checks the statements of one unwatched engine, and warns at its first write to a table that is watched."""

    def __init__(self, database: Database) -> None:
        self.database = database
        self._has_reported = False
        self._harmless = weakref.WeakSet[SqlFacts]()  # the statements that need no warning
        self._temporary: set[str] = set()  # the names of the temporary tables that this engine has made

    def note_statement(self, connection: Connection, sql: SqlFacts) -> None:
        if self._has_reported or sql in self._harmless or connection.get_execution_options().get(OPTION):
            return
        followed = without(self.database.options.skipped, self._written_by(sql))
        if tables := frozenset(itertools.filterfalse(figures_of(self.database.site.node).is_polled, followed)):
            self._has_reported = True
            unfollowed.note_unwatched_write(tables, unfollowed.calling_code(("peerage.", "sqlalchemy.", "sqlmodel.")))
        else:
            self._harmless.add(sql)

    def _written_by(self, sql: SqlFacts) -> frozenset[str]:
        """Return the tables that a statement writes, apart from temporary ones.

        If the watched engine has not read the catalog yet, the answer comes from the statement's text alone."""
        kind = sql.kind
        reading = self.database.reading
        if kind in (Kind.DEFINITION, Kind.DYNAMIC):
            return self._changed_by_definition(sql.first_word, words_of(sql.text.casefold()))
        if kind is Kind.CONTROL or sql.effect is READ:
            return frozenset()
        targets = scan(sql.text, "", is_query=False, is_script=False).targets
        if reading is None:
            return targets - self._temporary
        if targets and not any(map(reading.catalog.knows, targets)):
            return frozenset()
        writes = reading.catalog.touched_by(sql.text, kind).writes
        if ALL in writes:
            return reading.catalog.tables
        return writes & reading.catalog.tables

    def _changed_by_definition(self, verb: str, words: list[str]) -> frozenset[str]:
        """Return the tables whose rows DDL may change, and remember a temporary table that it makes."""
        if verb == "create" and not {"temp", "temporary"}.isdisjoint(words[:3]) and len(self._temporary) < NAMES_MAX:
            self._temporary.update([word for word in words if word not in _BEFORE_NAME][:1])
        reading = self.database.reading
        changes_rows = verb in ("alter", "drop", "truncate")
        if reading and changes_rows:
            return reading.catalog.tables.intersection(words)
        return frozenset()
