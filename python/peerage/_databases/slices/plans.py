"""Holds the cuts of one query's occurrences, and narrows them as the keys of its rows become known."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import NamedTuple

from . import reasons
from .cuts import LOOKUP_HANDICAP, Cut, Joined, own_cut, spread
from .keys import READ_VALUES_MAX, VALUES_MAX, Table
from .occurrences import Comparison, Occurrence
from .searches import Search, search_of, searched_keys
from .ties import Tie


class Slices(NamedTuple):
    """Stands for the rows of a table that have one of these values in this column."""

    table: Table
    column: str
    values: frozenset[str]
    tie: str = ""  # the columns that the values come from, unless the query gives them itself
    is_costly: bool = False  # whether a lookup has found many values

    @property
    def way(self) -> str:
        if self.is_costly:
            return f"{self.column} through {self.tie} {reasons.COSTLY}"
        if self.tie:
            return f"{self.column} through {self.tie}"
        return self.column


class Plan:
    def __init__(
        self, occurrences: Mapping[int, Occurrence], ties: Collection[Tie], tables: Mapping[int, Table]
    ) -> None:
        """`tables` has the occurrences without an obstacle."""
        self.tables = tables
        self.occurrences = {number: _evaluated(each, tables.get(number)) for number, each in occurrences.items()}
        self.ties = ties
        # The cuts that need no lookup. They count if a narrower one fails.
        self._own = {number: cut for number in tables if (cut := own_cut(self.occurrences[number], tables[number]))}
        self.cuts = spread(self._own, ties, self.occurrences, tables)
        self.searches = {number: search for number in tables if (search := self._search_of(number))}
        self._not_found: dict[int, str] = {}

    @property
    def may_narrow(self) -> bool:
        """Whether the returned rows or a lookup may improve a cut."""
        has_uncut = len(self.cuts) < len(self.tables)
        return bool(self.searches or (self.ties and (has_uncut or self.joined(self.tables))))

    def _search_of(self, number: int) -> Search | None:
        """Return an occurrence's search, if it has no cut, or if the search narrows its cut within the same key.

        A cut by a tenant stays. By the primary key, its result would end with each bulk write of another tenant."""
        search = search_of(self.occurrences[number], self.tables[number])
        cut = self.cuts.get(number)
        if search is None or cut is None:
            return search
        if search.cut.column == cut.column and search.cut.share * LOOKUP_HANDICAP < cut.share:
            return search
        return None

    def add_searched(self, outcomes: Mapping[int, Cut | str]) -> None:
        """Narrow the cuts, given the cut of each search or the reason why it has none."""
        self._not_found = {number: each for number, each in outcomes.items() if isinstance(each, str)}
        if found := {number: each for number, each in outcomes.items() if isinstance(each, Cut)}:
            self._own |= {number: cut for number, cut in self.cuts.items() if not isinstance(cut.values, Joined)}
            self._own |= found
            ties = [tie for tie in self.ties if self._only_narrows(tie)]
            self.cuts = spread(self._own, ties, self.occurrences, self.tables)

    def _only_narrows(self, tie: Tie) -> bool:
        """Return whether a tie's target has no cut, or has it from this very tie.

        A cut by another key would have other rows, such as those of all tenants that use a searched tag."""
        cut = self.cuts.get(tie.target.occurrence)
        return cut is None or (cut.origin == tie.source and cut.column == tie.target.name)

    def joined(self, numbers: Iterable[int]) -> list[Joined]:
        """Return what must be looked up for these occurrences."""
        return [cut.values for cut in map(self.cuts.get, numbers) if cut and isinstance(cut.values, Joined)]

    def comparisons(self) -> dict[Cut, Iterable[Comparison]]:
        return {cut: self.occurrences[number].comparisons for number, cut in self.cuts.items()}

    def slices_of(self, numbers: Collection[int], joined: Mapping[Joined, frozenset[str] | str]) -> list[Slices] | str:
        """Return the slices of a table's occurrences, or the reason why those of one are unknown."""
        if uncut := [number for number in numbers if number not in self.cuts]:
            return self._not_found.get(uncut[-1]) or self._why_uncut(uncut[-1])
        found = []
        for number in numbers:
            cut = self.cuts[number]
            if not isinstance(cut.values, Joined):
                found.append(Slices(cut.table, cut.column, cut.values, cut.tie))
            elif not isinstance(values := joined.get(cut.values, reasons.LOOKUP_FAILED), str):
                found.append(Slices(cut.table, cut.column, values, cut.tie, len(values) > VALUES_MAX))
            elif (own := self._own.get(number)) and not isinstance(own.values, Joined):
                found.append(Slices(own.table, own.column, own.values, own.tie))
            else:
                return values
        return found

    def _why_uncut(self, number: int) -> str:
        table = self.tables[number]
        for source, target in self.ties:
            if target.occurrence == number and (other := self.occurrences.get(source.occurrence)) is not None:
                if source.occurrence in self._not_found and source.occurrence not in self.cuts:
                    return self._not_found[source.occurrence]
                if source.occurrence in self.cuts and target.name not in table.keys:
                    return reasons.NOT_A_KEY.format(target.name)
                if source.occurrence in self.cuts and source.name not in self.tables[source.occurrence].candidates:
                    return reasons.NOT_A_KEY.format(f"{other.table}.{source.name}")
                if source.occurrence not in self.tables and other.conditions:
                    return reasons.UNTIED.format(other.table)
        for column, values in self.occurrences[number].conditions:
            if column in table.keys and table.keys[column].values_of(values, READ_VALUES_MAX) is None:
                return reasons.MANY_VALUES.format(column)
        return reasons.UNRESTRICTED.format(" or ".join(sorted(table.keys)))


def _evaluated(occurrence: Occurrence, table: Table | None) -> Occurrence:
    """Return a copy with only the needed values. An adapter's generators would keep its connection alive."""
    needed = set()
    if table is not None and occurrence.conditions:
        needed = {part.column for key in searched_keys(occurrence, table) for part in key} | table.keys.keys()
    conditions = [(column, list(values) if column in needed else []) for column, values in occurrence.conditions]
    return Occurrence(occurrence.table, conditions, occurrence.spelling, occurrence.casts, occurrence.comparisons)
