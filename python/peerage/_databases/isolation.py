"""Implements `Isolation` (_cache/isolation/interface.py) for a miss, by combining the rules of this package.

    rule                        applies to                  is in
    1. ages of arguments        calls that have `inputs`    ages/overtaken.py
    2. transactions             `transactions` or `stale`   transactions/run_watcher.py
    3. changed tables           dependent functions         tables/changed.py and tables/writers.py
    4. locks                    dependent functions         locks/calls.py

Rules 3 and 4 reach a result that is dependent without that option through dependent_screen.py.

The rules judge a result in this order, and each can only forbid more. So a result of outdated arguments never reaches a
transaction, whose commit would share it, and a miss counts for a lock only if no changed table explains it.
"""

from __future__ import annotations

import contextlib
import functools
import importlib
from collections.abc import Awaitable, Collection, Hashable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from .._cache.dependent.runs import Run
from .._cache.isolation.calls import Calls, LookUp, Made, Origins, Restriction, Sharer, Withheld
from .._cache.isolation.interface import Isolation
from .._monitoring.diagnosis import lock_misses
from .._native import HELD, OUTDATED, Hit, Node, has_detour
from .._node.writes import Place
from .ages.argument_ages import Inputs
from .ages.overtaken import Overtaken, may_keep
from .dependent_screen import DependentScreen
from .locks.calls import CallerLocks, locks_of
from .locks.witnesses import Ask
from .plugin import Databases
from .transactions import queryless
from .transactions.callers import invalidators, tables_of_next_flush, written_tables

if TYPE_CHECKING:
    from .transactions.run_watcher import Watcher
    from .transactions.transaction import Transaction


@functools.cache  # only the first miss pays for the import
def _part(name: str) -> Any:
    """Return a module of this package that only some options need."""
    return importlib.import_module(f"{__package__}.{name}")


class DatabaseIsolation(Isolation):
    _ages: Overtaken | None = None
    _watcher: Watcher | None = None
    _written: frozenset[str] = frozenset()  # the tables that the caller's transactions have written
    _unflushed: frozenset[str] = frozenset()  # the tables that the caller's sessions would flush before a query
    _locks: CallerLocks | None = None
    _run: Run | None = None
    _screen: DependentScreen | None = None
    _to_ask: Sequence[Transaction] = ()  # the transactions that `has_to_ask` has found

    def __init__(self, node: Node, calls: Calls, inputs: Mapping[Hashable, Inputs], outer: Run | None) -> None:
        self._node = node
        self._calls = calls
        self._terms = calls.terms
        self._outer = outer
        self.locked_out: set[Hashable] = set()
        if inputs:
            self._ages = Overtaken(node, calls, inputs)
        self._renew_watcher()
        if self._terms.dependent:
            self._written = written_tables()
            if not calls.is_refresh:
                if not calls.at_owner:  # no query at the owner flushes the caller's session
                    self._unflushed = tables_of_next_flush()
                self._locks = locks_of(node, calls, outer)
        if has_detour() and self._may_screen() and (screen := DependentScreen(node, calls, outer)).is_needed:
            self._screen = screen
            self.doubts_dependent_results = True

    def _may_screen(self) -> bool:
        """Return whether the caller's transactions judge each stored result after its lookup, by what it has used.

        They do unless the function is declared as dependent, and is bypassed or has a `restriction`.
        """
        if not self._terms.dependent:
            return True
        if self._terms.tables or self._written or self._unflushed or self._locks:
            return False
        return queryless.is_queryless(self._node, self._terms)

    def _renew_watcher(self) -> None:
        if Databases.watches_queries(self._terms):
            self._watcher = _part("transactions.run_watcher").Watcher(self._node, self._calls)

    # -- before the run ------------------------------------------------------------------------------

    def recall(self, keys: Collection[Hashable]) -> Mapping[Hashable, Hit | BaseException]:
        if self._terms.dependent:
            if self._locks and not invalidators(self._terms):
                return self._locks.recall(keys, self._written, self._outer)
            return {}
        recalled: dict[Hashable, Hit | BaseException] = {}
        if self._ages:
            recalled.update(self._ages.recall(keys))
        if self._watcher:
            recalled.update(self._watcher.recall(keys))
        if recalled and self._outer is not None:
            self._outer.withhold()
        return recalled

    def allows(self, place: Place, origin: bytes) -> bool:
        return self._screen is None or self._screen.allows(place, origin)

    def restriction(self) -> Restriction | None:
        if not (self._written or self._unflushed or self._locks):
            return None
        if self._calls.is_refresh or invalidators(self._terms):  # all keys are bypassed
            return None
        if self._locks and self._locks.is_serializable and self._terms.tables:
            return Restriction.SERIALIZABLE
        if self._written:
            return Restriction.WRITTEN
        return Restriction.LOCKED if self._locks else Restriction.UNFLUSHED

    async def screen(self, look_up: LookUp, ask: Ask) -> Collection[Hashable]:
        if self._locks is None:
            origins, _ = await look_up()
            unchanged = self._unchanged(origins)
            if not self._written and (lost := len(origins) - len(unchanged)):
                lock_misses.note(self._terms.usage, self._terms.function_name, "unflushed", lost)
            return unchanged
        with self._locks.waiting():
            doubt = self._locks.doubt()
            origins, loading = await look_up()
            if not self._written:
                self._lock_out(loading)
            origins = self._unchanged(origins)
            forbidden = await self._locks.forbidden(doubt, origins, ask)
        self._lock_out(forbidden)
        return origins.keys() - forbidden

    def _unchanged(self, origins: Origins) -> Origins:
        if origins and (changed := self._written | self._unflushed):
            origins = _part("tables.changed").without_readers(self._node, changed, self._calls.places, origins)
        return origins

    def _lock_out(self, keys: Collection[Hashable]) -> None:
        """Count a miss for each key whose result or run the caller can't use because of its locks."""
        for key in keys:
            if self._locks and key not in self.locked_out:
                self.locked_out.add(key)
                self._locks.count_misses(1)

    def bypassed(self, keys: Collection[Hashable]) -> Collection[Hashable]:
        if self._locks and self.restriction() is Restriction.SERIALIZABLE:
            self._lock_out(keys)
        if self._locks or self._unflushed or self._bypasses_all():
            return keys
        return self._watcher.bypassed(keys) if self._watcher else ()

    def _bypasses_all(self) -> bool:
        """Return whether to bypass all results, because they may depend on one that the transaction bypasses."""
        return self._terms.dependent and not self._screen and bool(self._written or invalidators(self._terms))

    def would_hold(self, key: Hashable) -> bool:
        # The watcher comes first here, because it also notes which transactions will hold the result.
        return bool((self._watcher and self._watcher.would_hold(key)) or (self._ages and self._ages.would_hold(key)))

    # -- the run -------------------------------------------------------------------------------------

    def watching(self, run: Run | None) -> contextlib.AbstractContextManager[None] | None:
        self._run = run
        if run is not None:
            if self._terms.tables:
                run.tables = _part("tables.run_reads").Reads(self._node, run)
            if self._locks:
                self._locks.begin_run(run, replaces_hit=bool(self.locked_out))
        if self._ages:
            self._ages.begin_run(run)
        return self._watcher

    def guard_around(self, work: Any, *, is_async: bool) -> Awaitable[Any] | None:
        guarded: Awaitable[Any] | None = None
        if self._locks:
            guarded = self._locks.run_with_around(work, is_async=is_async)
        elif work.is_private:  # the function runs in its caller's transaction, and not at the owner
            guarded = _part("locks.around").run(work, [], is_async=is_async)
        return guarded

    # -- after the run -------------------------------------------------------------------------------

    def wants_results(self) -> bool:
        if (self._watcher and self._watcher.wants_results) or (self._ages and may_keep()):
            return True
        return bool(self._locks and self._terms.tables) or self._has_used_own_result()

    def _has_used_own_result(self) -> bool:
        """Return whether the run has used an inner result that is only for the holders of the caller's locks."""
        return bool(self._locks and self._run and self._run.lock_state)

    def has_to_ask(self) -> bool:
        self._to_ask = self._watcher.seemingly_clean() if self._watcher else ()
        return bool(self._to_ask)

    async def ask_connections(self, *, is_async: bool) -> None:
        for transaction in self._to_ask:
            await transaction.ask_for_effects(is_async=is_async)

    def may_hold(self) -> bool:
        return bool(self._ages or self._terms.dependent or (self._watcher and self._watcher.may_hold()))

    def hold(self, made: Made, loads: Mapping[Hashable, int], sharer: Sharer) -> Withheld:
        reasons: dict[Hashable, bytes] = {}
        if self._ages:
            reasons = dict.fromkeys(self._ages.hold(made, loads), HELD)
        if watcher := self._watcher:
            watcher.is_dependent = self._run is not None and self._run.is_dependent
            rest = made
            if self._ages:
                rest = {
                    key: made[key] for key in made if key not in reasons and (key in loads or watcher.wants_results)
                }
            for key in watcher.hold(rest, loads, sharer):
                reasons[key] = HELD
        if (run := self._run) is None or not run.is_dependent:
            return Withheld(reasons)
        if watcher:
            run.note_age(watcher.oldest_moment())
        # In a cache without `transactions=True`, nothing else holds a result until the writers commit.
        if run.tables is not None and run.tables.writers and not (self._terms.transactions or self._calls.is_refresh):
            for key in made.keys() - reasons.keys():
                if made[key] and (share := sharer(key)) is not None:
                    run.tables.writers.hold(self._node, self._terms, self._calls.places[key], made[key], share)
        return self._hold_for_locks(made, loads, reasons)

    def _hold_for_locks(self, made: Made, loads: Mapping[Hashable, int], reasons: dict[Hashable, bytes]) -> Withheld:
        # The run may have begun a transaction, or have taken a lock.
        after = None
        if self._terms.tables or self._has_used_own_result():
            after = locks_of(self._node, self._calls, self._outer)
        if after and after.is_serializable and (shared := loads.keys() - reasons.keys()):
            after.count_misses(len(shared))
            reasons = dict.fromkeys(made, OUTDATED) | reasons
        if after and self._locks:
            return Withheld(reasons, functools.partial(self._locks.keep, after, self._outer))
        return Withheld(reasons)

    def count_held(self) -> None:
        if self._locks and self._has_used_own_result():
            self._locks.count_misses(1)
        else:
            self._terms.usage.note("held")

    def may_hide_error(self, keys: Collection[Hashable]) -> bool:
        return (self._watcher is None or self._watcher.may_hide_error(keys)) and not self._bypasses_all()

    def end_run(self) -> None:
        self._renew_watcher()
