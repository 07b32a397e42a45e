"""Lets an adapter explain the statement that a connection is about to run.

tables/connection.py notes each statement here, and it counts for its whole tables. Directly afterwards, the adapter may
take it as a query, an insert or a change. It gets nothing if the rules allow no slices for that statement.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping

from ..catalog.touched_tables import Touched
from ..sql import restrictions
from .keys import Table
from .occurrences import Occurrence
from .reads import Query, RunSlices
from .writes import Change, Insert, Written


class ConnectionSlices:
    """Holds the slices that one connection has written, and its last statement."""

    def __init__(self, tables: Callable[[], Mapping[str, Table]]) -> None:
        """`tables` returns those of the present catalog, or none if that is unknown."""
        self._tables = tables
        self._written = Written()
        self._query: Query | None = None
        self._write: tuple[str, Touched] | None = None

    # -- for tables/connection.py ------------------------------------------------------------------

    def note_query(self, text: str, touched: Touched, written: frozenset[str], run: RunSlices) -> None:
        """Note a statement of a run. `written` are the tables of its transaction."""
        query = Query(text, touched, self._tables(), written)
        run.add_query(query)
        self._query = None if touched.writes else query

    def note_write(self, text: str, touched: Touched) -> None:
        self._written.add_statement(touched.writes)
        self._write = text, touched

    def names(self) -> Mapping[str, frozenset[str]]:
        return self._written.names()

    def end_transaction(self) -> None:
        self._written, self._write = Written(), None

    # -- for the adapters --------------------------------------------------------------------------

    def take_query(self, text: str) -> Query | None:
        query, self._query = self._query, None
        return query if query is not None and query.text is text else None

    def take_insert(self, text: str, table: str) -> Insert | None:
        found = self._take_write(text, table)
        return found and Insert(found, self._written)

    def take_change(self, text: str, where: Occurrence, columns: Collection[str],
                    assigned: Iterable[str]) -> Change | None:
        found = self._take_write(text, where.table)
        return found and Change(found, self._written, where, columns, assigned)

    def _take_write(self, text: str, name: str) -> Table | None:
        """Return the table, if the statement writes it once and directly, and its text holds no surprise."""
        write, self._write = self._write, None
        if write is None or write[0] is not text or name not in write[1].writes - write[1].indirect:
            return None
        if (table := self._tables().get(name)) is None or not table.keys:
            return None
        return table if restrictions.is_simple_write(text, name) else None
