"""Decides whether a query depends on whole tables, or only on slices: the rows with certain values in a key column.

It also collects these dependencies for all queries of one call of a cached function.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from ..catalog.touched_tables import Touched
from ..sql import restrictions
from . import names
from .keys import NO_KEY, Table
from .occurrences import Occurrence

# One call of a cached function depends on at most this many slices. Beyond that, it depends on the whole of the tables
# that have the most slices.
NAMES_MAX = 2048
# A call of a `cached_many` function stores all its slices with each of its results. This limits slices times results.
LIST_NAMES_MAX = 200_000

# The reasons that `peerage explain` gives if a function depends on a whole table.
UNEXPLAINED = "a statement is raw SQL, or writes"
NO_ROWS = "its database follows no rows"
EARLIER_ROWS = "its rows come from an argument, a session's earlier objects or an engine without rows=True"
OWN_WRITE = "a query ran in a transaction that had written it"
INDIRECT = "a query reaches it through a view, policy or routine"
MENTIONED = "a query joins it without a condition, or names it in raw SQL or as a column"
UNRESTRICTED = "a query does not restrict it by = or IN on {}"
TOO_MANY = "a run reads too many of its rows"


class Slices(NamedTuple):
    """Stands for the rows of a table that have one of these values in this column."""

    table: Table
    column: str
    values: frozenset[str]


class Query:
    """Holds what one statement reads of each table: slices, or the reason why it is the whole table."""

    def __init__(self, text: str, touched: Touched, tables: Mapping[str, Table], written: frozenset[str]) -> None:
        self.text, self._touched, self._tables, self._written = text, touched, tables, written
        self.found: dict[str, list[Slices] | str] = dict.fromkeys(touched.reads, UNEXPLAINED if tables else NO_ROWS)

    def explain(self, occurrences: Iterable[Occurrence]) -> None:
        """Narrow the query to slices where possible. `occurrences` are all tables in the ORM's query tree."""
        by_table: dict[str, list[Occurrence]] = {name: [] for name in self.found}
        for each in occurrences:
            by_table.get(each.table, []).append(each)
        self.found = {name: self._slices_of(name, each) for name, each in by_table.items()}

    def _slices_of(self, name: str, occurrences: list[Occurrence]) -> list[Slices] | str:
        if (table := self._tables.get(name)) is None or not table.keys:
            return (table and table.obstacle) or NO_KEY
        if name in self._written:
            return OWN_WRITE
        if name in self._touched.indirect:
            return INDIRECT
        if not occurrences or len(occurrences) != restrictions.count_mentions(self.text, name):
            return MENTIONED
        found = []
        for restricted in (each.restrictions(table) for each in occurrences):
            if not restricted:
                return UNRESTRICTED.format(" or ".join(sorted(table.keys)))
            column = table.primary if table.primary in restricted else next(iter(restricted))
            found.append(Slices(table, column, restricted[column]))
        return f"a query has {doubt}" if (doubt := restrictions.doubt_about(self.text)) else found


class RunSlices:
    """Collects the slices that one call of a cached function reads.

    They become dependencies only when the call ends, because only then is it known whether they are too many. No write
    is missed meanwhile: each dependency is checked against all invalidations since the call began."""

    def __init__(self) -> None:
        self._queries: list[Query] = []     # these are evaluated later, because `explain` may still narrow them
        self._whole: dict[str, str] = {}    # the tables that the call depends on entirely, each with the reason
        self._names: dict[str, set[str]] = {}
        self._columns: dict[str, set[str]] = {}

    def add_query(self, query: Query) -> None:
        if len(self._queries) >= NAMES_MAX:
            self._fold()
        self._queries.append(query)

    def add_whole(self, tables: Iterable[str]) -> None:
        for table in tables:
            self._whole.setdefault(table, EARLIER_ROWS)

    def _fold(self) -> None:
        for query in [self._queries.pop() for _ in range(len(self._queries))]:
            for table, found in query.found.items():
                if isinstance(found, str):
                    self._whole.setdefault(table, found)
                elif table not in self._whole:
                    self._add_slices(table, found)

    def _add_slices(self, table: str, found: list[Slices]) -> None:
        used = self._names.setdefault(table, set())
        used.update(*(names.of_read(*each) for each in found))
        self._columns.setdefault(table, set()).update(each.column for each in found)
        if len(used) > NAMES_MAX:
            self._whole[table] = TOO_MANY

    def finish(self, tables: Iterable[str], results: int) -> Iterator[tuple[str, Iterable[str], str]]:
        """Yield each table with the names on which the results depend, and with a description for `peerage explain`.

        The table's plain name is left out, because the caller has added it already."""
        self._fold()
        left = min(NAMES_MAX, LIST_NAMES_MAX // max(results, 1))
        for table in sorted(tables, key=lambda table: len(self._names.get(table, ()))):
            used = self._names.get(table)
            if table in self._whole or not used or len(used) > left:
                yield table, [names.of_whole_table(table)], f"all, because {self._whole.get(table, TOO_MANY)}"
            else:
                left -= len(used)
                yield table, used, f"rows by {' and '.join(sorted(self._columns[table]))}"
