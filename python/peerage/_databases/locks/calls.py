"""Tells the handling of one dependent call what its caller's holders allow. `_loading` uses only this module."""

from __future__ import annotations

import time
from collections.abc import Hashable, Iterable, Mapping

from ..._changes import Item
from ..._dependent.headers import Header
from ..._dependent.runs import Run
from ..._diagnosis.rows import TABLE_SOURCE
from ..._native import PASS_TYPE, Hit, Node, labels_of
from .. import libraries
from ..transactions.callers import current
from ..transactions.isolation import Calls
from . import announcements, holders
from .announcements import UNNAMED, Doubt
from .own_results import OwnResult, OwnResults


def tables_in(header: bytes) -> frozenset[str]:
    """Return the tables that a result follows. With `tables=True`, they include the name for all tables."""
    labels = (label.decode(errors="replace") for label in labels_of(header))
    return frozenset(label.removeprefix(TABLE_SOURCE) for label in labels if label.startswith(TABLE_SOURCE))


def locks_of(node: Node, calls: Calls) -> CallerLocks | None:
    """Return the locks of a dependent function's caller, or None if it has no holder."""
    found = holders.of_caller(calls.given)
    return CallerLocks(node, calls, found) if found else None


class CallerLocks:
    def __init__(self, node: Node, calls: Calls, found: list[holders.Holder]) -> None:
        self._node = node
        self._calls = calls
        self._holders = found
        self._transactions = [each.transaction for each in found]
        self._state = [
            (each.transaction.number, each.waits, each.transaction.setbacks, each.is_serializable) for each in found
        ]
        self.is_serializable = any(each.is_serializable for each in found)
        self._moment = 0
        self._unflushed_before_run: frozenset[str] = frozenset()

    @property
    def reason(self) -> str:
        """The reason for a miss that these locks cause, as `Usage.note` takes it."""
        return "serializable" if self.is_serializable else "locked"

    def doubt(self) -> Doubt:
        """Return the test of whether a stored result of some tables is forbidden. Get it before the result."""
        announced = announcements.by_node.get(self._node)
        if self.is_serializable or announced is None:
            return bool
        return announced.doubt()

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
            if is_changed or not unflushed <= result.unflushed:
                continue
            if result.sessions == sessions and result.writes in (None, writes):
                if (hit := result.hit(self._node, self._calls.terms, places[key])) is not None:
                    found[key] = hit
                    self._add_to(outer, key, result)
        return found

    def begin_run(self, run: Run, *, replaces_hit: bool) -> None:
        """Note the start of a run. It `replaces_hit` if only these locks keep the caller from a shared result."""
        self._moment = self._node.moment()
        self._unflushed_before_run = self._unflushed() if replaces_hit else frozenset()
        if self._unflushed_before_run and run.tables is not None:
            run.tables.callers_rows = [row for each in current(libraries.ALL) if (row := each.last_added())]

    def keep(
        self, made: Mapping[Hashable, list[Item]], after: CallerLocks, outer: Run | None, run: Run, header: Header
    ) -> bool:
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
                item, header.names, tables, moment, expires, sessions, writes, self._unflushed_before_run
            )
            results.keep(self._node, self._calls.places[key][0], result)
            self._add_to(outer, key, result)
        return 0 < len(values) == len(made)

    def _add_to(self, outer: Run | None, key: Hashable, result: OwnResult) -> None:
        """Make all that ends an own result also end that of the run around its call."""
        if outer is not None:
            left_ms = max(int((result.expires - time.monotonic()) * 1000), 1)
            outer.add_call(self._node, *self._calls.places[key], result.item.tags, left_ms, result.names)
            outer.note_own_result(self._state, result.moment, has_unfollowed_reads=result.writes is not None)
