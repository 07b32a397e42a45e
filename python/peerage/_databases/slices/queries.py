"""Decides whether a query depends on whole tables, or only on slices: the rows with certain values in a key column."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import NamedTuple

from ..catalog.touched_tables import Touched
from ..catalog.typed_names import Matcher
from ..drivers import Driver
from ..sql.facts import SqlFacts
from . import reasons, searches
from .attached import Outermost
from .cuts import Cut, Joined
from .keys import NO_KEY, Table
from .lookups import Lookup, Pauses
from .occurrences import Occurrence
from .plans import Plan
from .plans import Slices as Slices
from .returned_rows import ReturnedRows
from .ties import Select, Tie

LOOKUPS_MAX = 32  # of one call of a cached function, so that a loop of queries does not double its statements
SEARCHES_MAX = 32  # the same for unique keys, which must not use up the lookups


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
        self.lookups = {True: 0, False: 0}  # counted apart by `Query._joins_by_keys`
        self.searches = 0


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
        self._numbers: dict[str, list[int]] = {}  # the occurrences of each table without an obstacle
        self._waiting: tuple[Plan, Outermost | None] | None = None
        self._joins_by_keys = True  # false if only a search can lead to a lookup

    @property
    def needs_lookup(self) -> bool:
        return self._waiting is not None

    def describe(self, table: str) -> str:
        found = self.found[table]
        return describe(found if isinstance(found, str) else {each.way for each in found})

    def rule_out_raw_sql(self) -> None:
        """Note that the ORM has written all of the text. Call it before `explain`."""
        self._may_be_raw = False

    def explain(self, occurrences: Mapping[int, Occurrence], ties: Collection[Tie], select: Select | None) -> None:
        """Narrow the query to slices where possible, given all tables in the ORM's tree, and its outermost SELECT."""
        numbers: dict[str, list[int]] = {name: [] for name in self.found}
        for number, occurrence in occurrences.items():
            numbers.get(occurrence.table, []).append(number)
        tables: dict[int, Table] = {}
        for name, each in numbers.items():
            if obstacle := self._obstacle(name, len(each)):
                self._settle(name, obstacle)
            else:
                self._numbers[name] = each
                tables |= dict.fromkeys(each, self._setting.tables[name])
        plan = Plan(occurrences, ties, tables)
        if not plan.may_narrow:
            self._settle_all(plan, {})
            return
        outermost = None
        if select is not None and self.sql.outline is not None:
            outermost = Outermost(self.sql.outline, select, plan.occurrences, tables)
        self.found |= {name: plan.slices_of(each, {}) for name, each in self._numbers.items()}
        self._waiting = plan, outermost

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

    def look_up(self, driver: Driver, placeholder: str, cursor: object) -> None:
        """Narrow the query by the rows in its cursor, and ask the database for the keys that are still unknown.

        Call it directly after the query, on the same connection."""
        if self._waiting is None:
            return
        plan, outermost = self._waiting
        self._waiting = None
        returned = ReturnedRows(cursor, outermost.outline.outputs if outermost else ())
        if plan.searches:
            self._joins_by_keys = bool(plan.joined(plan.tables))
            shown = outermost.searched(plan.searches, returned) if outermost else {}
            plan.add_searched(self._search(plan, shown, driver, placeholder))
        if outermost and plan.ties and not self._may_skip_a_table():
            outermost.narrow(plan.cuts, returned)
        self._settle_all(plan, self._find_joined(plan, driver, placeholder))

    def _may_skip_a_table(self) -> bool:
        """Return whether the returned rows may change without an invalidation. A skipped view hides its tables."""
        skipped = self._setting.progress.skipped
        return bool(self._touched.skips or self._touched.indirect or (skipped and any(map(skipped.match, self.found))))

    def _search(self, plan: Plan, shown: Mapping[int, Cut], driver: Driver, placeholder: str) -> dict[int, Cut | str]:
        """Return the outcomes of the plan's searches. `shown` has those whose rows the query has returned."""
        _, _, pauses, progress = self._setting
        outcomes: dict[int, Cut | str] = {}
        wanted = {}
        for number, search in plan.searches.items():
            if number in shown:
                outcomes[number] = shown[number]
            elif progress.searches >= SEARCHES_MAX:
                outcomes[number] = reasons.MANY_SEARCHES
            elif self._numbers.keys() <= progress.whole.keys():
                outcomes[number] = reasons.READ_WHOLE
            elif driver.is_pipelined():  # the search would receive the query's own error
                outcomes[number] = reasons.SEARCH_FAILED
            elif reason := pauses.reason_for_step(search.cut):
                outcomes[number] = reason
            else:
                wanted[number] = search
        if wanted:
            progress.searches += 1
            outcomes.update(zip(wanted, searches.send(list(wanted.values()), driver, placeholder, pauses), strict=True))
        return outcomes

    def _find_joined(self, plan: Plan, driver: Driver, placeholder: str) -> dict[Joined, frozenset[str] | str]:
        """Return the values of the joined columns, or the reasons why they are unknown."""
        values: dict[Joined, frozenset[str] | str] = {}
        wanted = []
        for name, numbers in self._numbers.items():
            if (joined := plan.joined(numbers)) and all(number in plan.cuts for number in numbers):
                if reason := self._why_no_lookup(name, joined):
                    values |= dict.fromkeys(joined, reason)
                else:
                    wanted += joined
        if wanted:
            self._setting.progress.lookups[self._joins_by_keys] += 1
            values |= Lookup(wanted, plan.comparisons(), self._setting.pauses).send(driver, placeholder)
        return values

    def _why_no_lookup(self, name: str, joined: list[Joined]) -> str:
        _, _, pauses, progress = self._setting
        if progress.lookups[self._joins_by_keys] >= LOOKUPS_MAX:
            return reasons.MANY_LOOKUPS
        return max(map(pauses.reason_for, joined)) or (reasons.READ_WHOLE if name in progress.whole else "")

    def _settle_all(self, plan: Plan, joined: Mapping[Joined, frozenset[str] | str]) -> None:
        for name, numbers in self._numbers.items():
            self._settle(name, plan.slices_of(numbers, joined))

    def _settle(self, name: str, found: list[Slices] | str) -> None:
        self.found[name] = found
        if isinstance(found, str):
            self._setting.progress.whole.setdefault(name, found)
