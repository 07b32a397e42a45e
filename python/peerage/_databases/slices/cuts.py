"""Chooses for each occurrence of a table the slices to which it is cut: by its own conditions, or through a tie.

Every choice gives right answers. The one that seems to leave the smallest share of the table gives the most hits.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Mapping
from typing import NamedTuple

from .keys import READ_VALUES_MAX, VALUES_MAX, Table
from .occurrences import Occurrence
from .ties import Column, Tie

LOOKUP_HANDICAP = 8  # a cut that needs a lookup must be this many times narrower than one that needs none


class Joined(NamedTuple):
    """Stands for the values that a column has in all rows of another cut. Only the database knows them."""

    source: Cut
    column: str
    is_uuid: bool


@dataclasses.dataclass(eq=False, slots=True)
class Cut:
    """Restricts an occurrence to the rows that have certain values in one key."""

    table: Table
    spelling: str  # the table's name as the query has it
    column: str
    values: frozenset[str] | Joined
    count: float  # the number of values, or an estimate of it
    tie: str = ""  # the table and column that the values come from, unless the query gives them itself
    origin: Column | None = None  # the source of that tie

    @property
    def share(self) -> float:
        return min(self.count / self.table.count_values(self.column), 1)

    @property
    def is_indexed(self) -> bool:
        return self.column in self.table.statistics.indexed


def own_cut(occurrence: Occurrence, table: Table) -> Cut | None:
    """Return the narrowest cut that an occurrence's own conditions allow."""
    restricted = occurrence.restrictions(table, READ_VALUES_MAX)

    def rank(column: str) -> tuple[bool, bool, float]:
        count = len(restricted[column])
        return count > VALUES_MAX, column != table.primary, count / table.count_values(column)

    if not restricted:
        return None
    column = min(restricted, key=rank)
    return Cut(table, occurrence.spelling, column, restricted[column], len(restricted[column]))


def spread(
    own: Mapping[int, Cut], ties: Collection[Tie], occurrences: Mapping[int, Occurrence], tables: Mapping[int, Table]
) -> dict[int, Cut]:
    """Return a cut for each occurrence in `tables` that has its own, or that ties lead to from such a one.

    As in Dijkstra's algorithm, the best offer becomes final, and only a final cut leads on. So there is no cycle."""
    if not ties:
        return dict(own)
    usable = [
        (source, target)
        for source, target in ties
        if source.occurrence in tables
        and source.name in tables[source.occurrence].candidates
        and target.occurrence in tables
        and target.name in tables[target.occurrence].keys
    ]
    offers = dict(own)
    final = dict[int, Cut]()
    while offers:
        best = min(offers, key=lambda number: _rank(offers[number]))
        final[best] = offers.pop(best)
        for source, (number, column) in usable:
            if source.occurrence == best and number not in final:
                cut = through(final[best], source, tables[number], occurrences[number].spelling, column)
                if number in own and (own[number].column == cut.table.primary or cut.count > VALUES_MAX):
                    continue
                offers[number] = min(offers.get(number, cut), cut, key=_rank)
    return final


def through(source: Cut, origin: Column, table: Table, spelling: str, column: str) -> Cut:
    """Return the cut of a tie's target, given the cut of its source."""
    tie = f"{source.table.name}.{origin.name}"
    if origin.name == source.column or not source.values:
        return Cut(table, spelling, column, source.values, source.count, tie, origin)
    values = Joined(source, origin.name, table.keys[column].is_uuid)
    return Cut(table, spelling, column, values, source.share * source.table.statistics.rows, tie, origin)


def _rank(cut: Cut) -> tuple[bool, float]:
    """Order cuts from the best to the worst. A lookup without an index comes last, because it needs a small table."""
    if isinstance(cut.values, Joined):
        return not cut.values.source.is_indexed, cut.share * LOOKUP_HANDICAP
    return False, cut.share
