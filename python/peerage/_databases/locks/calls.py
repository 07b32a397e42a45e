"""Decides which results a dependent call may use, given the locks that its caller's transactions hold."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Hashable, Iterable, Mapping
from typing import Any

from ..._base import greenlets
from ..._cache.dependent.headers import Header
from ..._cache.dependent.runs import Run
from ..._cache.isolation.calls import Calls, Made
from ..._monitoring.diagnosis import lock_misses
from ..._monitoring.diagnosis.rows import TABLE_SOURCE
from ..._native import PASS_TYPE, Collector, Hit, Node, header_of, labels_of
from .. import libraries
from ..transactions.callers import current
from . import announcements, holders, waivers
from .announcements import UNNAMED, Doubt
from .own_results import OwnResult, OwnResults
from .witnesses import Ask


def tables_in(header: bytes) -> frozenset[str]:
    """Return the tables that a result depends on. With `tables=True`, they include the name for all tables."""
    labels = (label.decode(errors="replace") for label in labels_of(header))
    return frozenset(label.removeprefix(TABLE_SOURCE) for label in labels if label.startswith(TABLE_SOURCE))


def locks_of(node: Node, calls: Calls, outer: Run | None) -> CallerLocks | None:
    """Return the locks of a dependent function's caller, or None if none concerns the call."""
    found = holders.of_caller(calls.given)
    if not found:
        return None
    is_waived = waivers.is_waived(calls.terms, outer)
    # A transaction that has written shares no result anyway. So even with a waiver, it reuses its own results.
    if is_waived and not any(each.transaction.tables for each in found):
        return None
    return CallerLocks(node, calls, found, is_waived=is_waived)


class CallerLocks:
    def __init__(self, node: Node, calls: Calls, found: list[holders.Holder], *, is_waived: bool) -> None:
        self._is_waived = is_waived
        self._node = node
        self._calls = calls
        self._holders = found
        self._transactions = [each.transaction for each in found]
        self._state = [
            (each.transaction.number, each.waits, each.transaction.setbacks, each.is_serializable) for each in found
        ]
        self.is_serializable = not is_waived and any(each.is_serializable for each in found)
        self._moment = 0
        self._unflushed_before_run: frozenset[str] = frozenset()

    def count_misses(self, count: int) -> None:
        """Count misses that these locks have caused."""
        terms = self._calls.terms
        lock_misses.note(terms.usage, terms.function_name, "serializable" if self.is_serializable else "locked", count)

    async def run_with_around(self, job: Any, *, is_async: bool) -> Any:
        from . import around

        return await around.run(job, self._holders, is_async=is_async)

    # -- stored results ------------------------------------------------------------------------------

    def waiting(self) -> contextlib.AbstractContextManager[None]:
        """Return the context manager in which the caller may wait for the node, but never for another caller's run."""
        return greenlets.holding_hub(any(each.blocks_hub for each in self._holders))

    def doubt(self) -> Doubt:
        """Return a predicate that says by its tables whether a stored result is forbidden. Get it before the result."""
        announced = announcements.by_node.get(self._node)
        if self.is_serializable or announced is None:
            return bool
        return announced.doubt()

    async def forbidden(self, doubt: Doubt, origins: Mapping[Hashable, bytes], ask: Ask) -> set[Hashable]:
        """Return the keys whose stored results the caller must not use. `origins` has the origin of each result."""
        if self._is_waived:
            return set()
        tables = {key: tables_in(header_of(origin)) for key, origin in origins.items()}
        doubted = {key for key in tables if doubt(tables[key])}
        announced = announcements.by_node.get(self._node)
        if announced is None or not announced.may_lag():
            return doubted
        unsure = {key for key in tables.keys() - doubted if tables[key]}
        if not await self._has_heard(announced, {table for key in unsure for table in tables[key]}, ask):
            return doubted | unsure
        # An announcement or invalidation may have arrived only after the results.
        return doubted | {key for key in unsure if doubt(tables[key]) or self._is_outdated(key, origins[key])}

    async def _has_heard(self, announced: announcements.Announcements, tables: set[str], ask: Ask) -> bool:
        """Return whether this guest is up to date on these tables as of the holders' last lock or write."""
        lacking = [each.heard for each in self._holders if not tables <= each.heard]
        if lacking and not await announced.has_heard(tables, ask):
            return False
        for heard in lacking:
            heard.update(tables)
        return True

    def _is_outdated(self, key: Hashable, origin: bytes) -> bool:
        with contextlib.closing(Collector(self._node)) as used:
            used.add_answer(self._node, *self._calls.places[key], origin)
            return bool(used.flaws)

    # -- the holders' own results --------------------------------------------------------------------

    def _results(self) -> OwnResults:
        keeper = next((each for each in self._holders if each.has_begun), None)
        if keeper is None:
            return OwnResults(None)
        if keeper.results is None or keeper.results.state != self._state:
            keeper.results = OwnResults(self._state)
        return keeper.results

    def _sessions(self) -> frozenset[object]:
        return frozenset().union(*(each.sessions_in(self._calls.given) for each in self._transactions))

    def _writes(self) -> int:
        return sum(each.writes for each in self._transactions)

    def _unflushed(self) -> frozenset[str]:
        # A session that has joined a connection's transaction, as in a test's fixture, is no holder itself.
        return frozenset().union(*(each.unflushed_tables() for each in current(libraries.ALL)))

    def recall(self, keys: Iterable[Hashable], written: frozenset[str], outer: Run | None) -> dict[Hashable, Hit]:
        """Return the results for these keys that the holders have computed, and that are still right for them."""
        results = self._results()
        places = self._calls.places
        found = {}
        kept = {key: result for key in keys if (result := results.get((self._node, places[key][0])))}
        if not kept:
            return {}
        unflushed = self._unflushed()
        sessions = self._sessions()
        writes = None if unflushed else self._writes()
        changed = written | unflushed
        for key, result in kept.items():
            is_changed = changed and (UNNAMED in result.tables or not changed.isdisjoint(result.tables))
            if is_changed or not unflushed <= result.unflushed or (result.is_waived and not self._is_waived):
                continue
            if result.sessions == sessions and result.writes in (None, writes):
                if (hit := result.hit(self._node, self._calls.terms, places[key])) is not None:
                    found[key] = hit
                    self._add_to(outer, key, result)
        return found

    def begin_run(self, run: Run, *, replaces_hit: bool) -> None:
        """Note the start of a run. `replaces_hit` means that only these locks rule out a shared result."""
        self._moment = self._node.moment()
        run.replaces_hit = replaces_hit
        self._unflushed_before_run = self._unflushed() if replaces_hit else frozenset()
        if self._unflushed_before_run and run.tables is not None:
            run.tables.callers_rows = [row for each in current(libraries.ALL) if (row := each.last_added())]

    def keep(self, after: CallerLocks, outer: Run | None, made: Made, run: Run, header: Header) -> bool:
        """Keep the results of a run, unless the holders' state has changed in it. Return whether all were kept."""
        if after._state != self._state or run.lock_state not in (None, self._state):
            return False
        results = self._results()
        tables = tables_in(header.names)
        sessions = self._sessions()
        if run.oldest_moment is None:
            moment = self._moment
        else:
            moment = min(self._moment, run.oldest_moment)
        writes = self._writes() if run.has_unfollowed_reads else None
        values = {
            key: item
            for key, items in made.items()
            for item in items[:1]
            if item.value_type >= 0 and item.value_type != PASS_TYPE
        }  # a negative type is an error
        for key, item in values.items():
            expires = time.monotonic() + header.limit(item.ttl_ms) / 1000
            result = OwnResult(
                item,
                header.names,
                tables,
                moment,
                expires,
                sessions,
                writes,
                self._unflushed_before_run,
                self._is_waived,
            )
            results.keep(self._node, self._calls.places[key][0], result)
            self._add_to(outer, key, result)
        return 0 < len(values) == len(made)

    def _add_to(self, outer: Run | None, key: Hashable, result: OwnResult) -> None:
        """Make the outer run's result expire or be invalidated together with a result of the lock holders."""
        if outer is not None:
            left_ms = max(int((result.expires - time.monotonic()) * 1000), 1)
            outer.add_call(self._node, *self._calls.places[key], result.item.tags, left_ms, result.names)
            if waivers.are_all_waived(outer) and not self._has_changes():
                outer.note_age(result.moment)  # the result has no uncommitted data, so the outer one may be shared
            else:
                outer.note_own_result(self._state, result.moment, has_unfollowed_reads=result.writes is not None)

    def _has_changes(self) -> bool:
        """Return whether the caller may see rows that others don't."""
        if any(each.hides_rows for each in self._holders):
            return True
        return any(each.has_changes() for each in current(libraries.ALL))
