"""Decides whether a query depends on whole tables, or only on slices: the rows with certain values in a key column."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import NamedTuple

from ..catalog.touched_tables import Touched
from ..catalog.typed_names import Matcher
from ..drivers import Driver
from ..sql.facts import SqlFacts
from . import reasons
from .cuts import Cut, Joined, own_cut, spread
from .keys import NO_KEY, Table
from .lookups import Lookup, Pauses
from .occurrences import Occurrence
from .ties import Tie

LOOKUPS_MAX = 32  # of one call of a cached function, so that a loop of queries does not double its statements


class Slices(NamedTuple):
    """Stands for the rows of a table that have one of these values in this column."""

    table: Table
    column: str
    values: frozenset[str]
    tie: str = ""  # the table and column that the values come from, unless the query gives them itself

    @property
    def way(self) -> str:
        if self.tie:
            return f"{self.column} through {self.tie}"
        return self.column


def describe(read: str | set[str]) -> str:
    """Say for `peerage explain` what is read of a table, given the reason for all of it or the ways to its slices."""
    if isinstance(read, str):
        return f"all, because {read}"
    return f"rows by {' and '.join(sorted(read))}"


class Progress:
    """Holds what the queries of one call of a cached function share."""

    def __init__(self, skipped: Matcher) -> None:
        self.skipped = skipped
        self.whole: dict[str, str] = {}  # the tables that the call depends on entirely, each with the first reason
        self.lookups = 0


class Setting(NamedTuple):
    """Describes the database, the transaction and the call in which a query runs."""

    tables: Mapping[str, Table]
    written: frozenset[str]  # by the transaction so far
    pauses: Pauses
    progress: Progress


class Query:
    """Holds what one statement reads of each table: slices, or the reason why it is the whole table.

    `found` is safe at any time. An adapter narrows it by `explain` before the statement, and by `look_up` after it."""

    def __init__(self, sql: SqlFacts, touched: Touched, setting: Setting) -> None:
        self.sql = sql
        self._may_be_raw = True
        self._touched = touched
        self._setting = setting
        self.found: dict[str, list[Slices] | str] = dict.fromkeys(
            touched.reads, reasons.UNEXPLAINED if setting.tables else reasons.NO_ROWS
        )
        # For each table that awaits the lookup, the cut of each occurrence, and the cut by its own conditions, if any.
        self._waiting: dict[str, list[tuple[Cut, Cut | None]]] = {}

    @property
    def needs_lookup(self) -> bool:
        return bool(self._waiting)

    def describe(self, table: str) -> str:
        found = self.found[table]
        return describe(found if isinstance(found, str) else {each.way for each in found})

    def rule_out_raw_sql(self) -> None:
        """Note that the ORM has written all of the text. Call it before `explain`."""
        self._may_be_raw = False

    def explain(self, occurrences: Mapping[int, Occurrence], ties: Collection[Tie]) -> None:
        """Narrow the query to slices where possible. `occurrences` are all tables in the ORM's query tree."""
        numbers: dict[str, list[int]] = {name: [] for name in self.found}
        for number, occurrence in occurrences.items():
            numbers.get(occurrence.table, []).append(number)
        obstacles = {name: self._obstacle(name, len(each)) for name, each in numbers.items()}
        tables = {
            number: self._setting.tables[name]
            for name, each in numbers.items()
            if not obstacles[name]
            for number in each
        }
        own = {number: cut for number, table in tables.items() if (cut := own_cut(occurrences[number], table))}
        if ties:
            cuts = spread(own, ties, occurrences, tables)
        else:
            cuts = own
        for number in tables.keys() - cuts.keys():
            obstacles[tables[number].name] = _why_uncut(number, ties, occurrences, tables, cuts)
        for name, each in numbers.items():
            if obstacles[name]:
                self._settle(name, obstacles[name])
            else:
                self._follow(name, [(cuts[number], own.get(number)) for number in each])

    def _obstacle(self, name: str, count: int) -> str:
        """Return why a table that the tree has `count` times can neither be cut nor cut others, or else ""."""
        table = self._setting.tables.get(name)
        if table is None or not table.keys:
            return (table and table.obstacle) or NO_KEY
        # No write to a skipped table invalidates the result, so its rows must not choose the slices of another.
        skipped = self._setting.progress.skipped
        if skipped and skipped.match(name):
            return reasons.SKIPPED
        if name in self._setting.written:
            return reasons.OWN_WRITE
        if name in self._touched.indirect:
            return reasons.INDIRECT
        if not count or count != self.sql.mentions[name]:
            return reasons.MENTIONED
        doubt = self.sql.doubt if self._may_be_raw else self.sql.doubt_without_raw_sql
        return doubt and reasons.DOUBTFUL.format(doubt)

    def _follow(self, name: str, cuts: list[tuple[Cut, Cut | None]]) -> None:
        """Settle a table whose occurrences all have a cut, or let it await the lookup."""
        joined = [cut.values for cut, _ in cuts if isinstance(cut.values, Joined)]
        if joined and not (reason := self._why_no_lookup(name, joined)):
            self.found[name] = reasons.LOOKUP_FAILED
            self._waiting[name] = cuts
        else:
            self._settle(name, _slices_of(cuts, dict.fromkeys(joined, reason) if joined else {}))

    def _why_no_lookup(self, name: str, joined: list[Joined]) -> str:
        _, _, pauses, progress = self._setting
        if progress.lookups >= LOOKUPS_MAX:
            return reasons.MANY_LOOKUPS
        return max(map(pauses.reason_for, joined)) or (reasons.READ_WHOLE if name in progress.whole else "")

    def look_up(self, driver: Driver, placeholder: str) -> None:
        """Narrow the joined tables by one statement. Call it directly after the query, on the same connection."""
        waiting, self._waiting = self._waiting, {}
        self._setting.progress.lookups += 1
        wanted = [cut.values for cuts in waiting.values() for cut, _ in cuts if isinstance(cut.values, Joined)]
        values = Lookup(wanted, self._setting.pauses).send(driver, placeholder)
        for name, cuts in waiting.items():
            self._settle(name, _slices_of(cuts, values))

    def _settle(self, name: str, found: list[Slices] | str) -> None:
        self.found[name] = found
        if isinstance(found, str):
            self._setting.progress.whole.setdefault(name, found)


def _slices_of(cuts: list[tuple[Cut, Cut | None]], joined: Mapping[Joined, frozenset[str] | str]) -> list[Slices] | str:
    """Return the slices of a table's occurrences, or the reason why those of one are unknown."""
    found = []
    for cut, own in cuts:
        if isinstance(cut.values, Joined):
            values = joined[cut.values]
        else:
            values = cut.values
        if not isinstance(values, str):
            found.append(Slices(cut.table, cut.column, values, cut.tie))
        elif own is not None and not isinstance(own.values, Joined):
            found.append(Slices(own.table, own.column, own.values))
        else:
            return values
    return found


def _why_uncut(
    number: int,
    ties: Collection[Tie],
    occurrences: Mapping[int, Occurrence],
    tables: Mapping[int, Table],
    cuts: Mapping[int, Cut],
) -> str:
    """Return the reason why an occurrence without an obstacle has no cut."""
    table = tables[number]
    for source, target in ties:
        if target.occurrence == number and (other := occurrences.get(source.occurrence)) is not None:
            if source.occurrence in cuts:
                is_key = target.name in table.keys
                return reasons.NOT_A_KEY.format(f"{other.table}.{source.name}" if is_key else target.name)
            if source.occurrence not in tables and other.conditions:
                return reasons.UNTIED.format(other.table)
    return reasons.UNRESTRICTED.format(" or ".join(sorted(table.keys)))
