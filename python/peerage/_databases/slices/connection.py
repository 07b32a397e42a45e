"""Lets an ORM's adapter report which rows a connection's next statement reads or writes.

tables/connection.py first notes each statement here, as reading or writing its whole tables. Directly afterwards, the
adapter may call a `take_` method, and narrow the statement to rows through the object that it gets. These methods
return None if the statement must count for whole tables.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping

from ..catalog.touched_tables import Touched
from ..sql.facts import SqlFacts, facts_of
from .keys import Table
from .lookups import Pauses
from .occurrences import Occurrence
from .queries import Query, Setting
from .reads import RunSlices
from .writes import Change, Insert, Target, Written


class ConnectionSlices:
    """Holds the key values that a connection's transaction has written, and the statement that was noted last."""

    def __init__(self, tables: Callable[[], Mapping[str, Table]], pauses: Pauses) -> None:
        """`tables` returns the database's tables by name, or an empty mapping while its schema is unknown."""
        self._tables = tables
        self._pauses = pauses
        self._written = Written()
        self._query: Query | None = None
        self._write: tuple[SqlFacts, Touched] | None = None

    # -- for tables/connection.py ------------------------------------------------------------------

    def note_query(self, sql: SqlFacts, touched: Touched, written: frozenset[str], run: RunSlices) -> Query:
        """Note a query of a cached function. `written` are the tables that its transaction has written so far."""
        query = Query(sql, touched, Setting(self._tables(), written, self._pauses, run.progress))
        run.add_query(query)
        self._query = None if touched.writes else query
        return query

    def note_write(self, sql: SqlFacts, touched: Touched) -> None:
        self._written.add_statement(touched.writes)
        self._write = sql, touched

    def names(self) -> Mapping[str, frozenset[str]]:
        return self._written.names()

    def end_transaction(self) -> None:
        self._written, self._write = Written(), None

    # -- for the adapters --------------------------------------------------------------------------

    def facts_of(self, text: str) -> SqlFacts:
        """Return the record of a text. That takes no lookup for a statement that is noted and not yet taken."""
        return self._noted(text) or facts_of(text)

    def only_adds_comments(self, sent: str, compiled: str) -> bool:
        """Return whether a text is the statement that the ORM has compiled, with at most comments around it."""
        if sent == compiled:
            return True
        sql = self._noted(sent) or self.facts_of(compiled)
        return sql.commented == (sent, compiled) or sql.only_adds_comments(sent, compiled)

    def _noted(self, text: str) -> SqlFacts | None:
        if self._write is not None and self._write[0].text == text:
            return self._write[0]
        if self._query is not None and self._query.sql.text == text:
            return self._query.sql
        return None

    def take_query(self, text: str) -> Query | None:
        query, self._query = self._query, None
        if query is not None and query.sql.text == text:
            return query
        return None

    def take_insert(self, text: str, table: str) -> Insert | None:
        found = self._take_write(text, table)
        return found and Insert(found)

    def take_change(
        self, text: str, where: Occurrence, columns: Collection[str], assigned: Iterable[str]
    ) -> Change | None:
        found = self._take_write(text, where.table)
        return found and Change(found, where, columns, assigned)

    def _take_write(self, text: str, name: str) -> Target | None:
        """Return the target of the write that was noted last, or None if the write must invalidate the whole table.

        That is so if a trigger or routine reaches the table too, or if the SQL text may write other rows than the ORM's
        query tree says. If a cascade reaches the table, only a write of no row spares it."""
        write, self._write = self._write, None
        if write is None or write[0].text != text or name not in (touched := write[1]).writes:
            return None
        table = self._tables().get(name)
        if table is None or table.obstacle or not write[0].is_simple_write:
            return None
        if touched.has_calls:  # a routine may write whether or not the statement finds a row
            if name in touched.indirect:
                return None
            return Target(table, self._written, frozenset({name}))
        return Target(table._replace(keys={}) if name in touched.indirect else table, self._written, touched.writes)
