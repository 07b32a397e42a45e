"""Collects the slices and whole tables that all queries of one call of a cached function read."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from ..catalog.typed_names import Matcher
from . import names
from .queries import Progress, Query, Slices, describe
from .reasons import EARLIER_ROWS, LONG_LIST, TOO_MANY

# One call of a cached function depends on at most this many slices. Beyond that, it depends on the whole of the tables
# that have the most slices.
NAMES_MAX = 10_000
QUERIES_MAX = 2048  # a call keeps this many queries before it reduces them to their names
# A call of a `cached_many` function stores all its slices with each of its results. This limits slices times results.
LIST_NAMES_MAX = 200_000
SHORT_LIST_MAX = 50  # with more ids and more slices than this, `peerage explain` may advise `max_ids`


class RunSlices:
    """Collects the slices that one call of a cached function reads.

    They become dependencies only when the call ends, because only then is it known whether they are too many. No write
    is missed meanwhile: each dependency is checked against all invalidations since the call began."""

    def __init__(self, skipped: Matcher) -> None:
        self._queries: list[Query] = []  # these are evaluated later, because `explain` may still narrow them
        self.progress = Progress(skipped)
        self._whole = self.progress.whole
        self._names: dict[str, set[str]] = {}
        self._ways: dict[str, set[str]] = {}  # by which keys and ties each table is read
        self._tied: set[str] = set()
        self.is_long_list = False  # whether `finish` has given many names to each of many results

    def add_query(self, query: Query) -> None:
        if len(self._queries) >= QUERIES_MAX:
            self._fold()
        self._queries.append(query)

    def add_whole(self, tables: Iterable[str]) -> None:
        for table in tables:
            self._whole.setdefault(table, EARLIER_ROWS)

    def add_held(self, found: Iterable[Slices]) -> None:
        """Add the rows of objects that a session has loaded earlier."""
        for each in found:
            self._add_slices(each.table.name, [each])

    def _fold(self) -> None:
        for query in [self._queries.pop() for _ in range(len(self._queries))]:
            for table, found in query.found.items():
                if isinstance(found, str):
                    self._whole.setdefault(table, found)
                elif table not in self._whole:
                    self._add_slices(table, found)

    def _add_slices(self, table: str, found: list[Slices]) -> None:
        used = self._names.setdefault(table, set())
        used.update(*(names.of_read(each.table, each.column, each.values) for each in found))
        self._ways.setdefault(table, set()).update(each.way for each in found)
        if any(each.tie for each in found):
            self._tied.add(table)
        if len(used) > NAMES_MAX:
            self._whole[table] = TOO_MANY

    def finish(self, tables: Iterable[str], results: int) -> Iterator[tuple[str, Iterable[str], str]]:
        """Yield each table with the names on which the results depend, and with a description for `peerage explain`.

        The table's plain name is left out, because the caller has added it already."""
        self._fold()
        left = min(NAMES_MAX, LIST_NAMES_MAX // max(results, 1))
        too_many = LONG_LIST if results > SHORT_LIST_MAX else TOO_MANY
        # Joined tables come last, because their slices gain nothing if the table that they are tied to counts whole.
        for table in sorted(tables, key=lambda table: (table in self._tied, len(self._names.get(table, ())))):
            used = self._names.get(table)
            if table in self._whole or not used or len(used) > left:
                yield table, [names.of_whole_table(table)], describe(self._whole.get(table, too_many))
            else:
                left -= len(used)
                self.is_long_list |= min(results, len(used)) > SHORT_LIST_MAX
                yield table, used, describe(self._ways[table])
