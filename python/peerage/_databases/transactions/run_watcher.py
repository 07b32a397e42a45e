"""Watches the queries of one run, for a cache that is transaction-aware or has `stale`."""

from __future__ import annotations

import weakref
from collections.abc import Callable, Collection, Hashable, Iterable, Mapping, Sequence

from ..._base.greenlets import restore
from ..._cache.dependent.inputs import handed_over
from ..._cache.isolation.calls import ERROR, Calls, Made, Share, Sharer
from ..._cache.isolation.own_invalidations import places_of
from ..._cache.terms import Item
from ..._native import PASS_TYPE, Hit, Node, collecting
from ..._node.writes import Place
from .. import libraries
from ..ages.withheld_results import REPORTED_CALLS
from ..keys.databases import addresser_of
from ..moments import Moments
from . import queryless
from .callers import all_open
from .held_results import HeldResult
from .transaction import Reads, Transaction, entered, invalidating, latest, numbers, watchers


class Watcher:
    _mine: Sequence[Transaction] = ()  # the caller's transactions that the cache is aware of
    _refreshing: Sequence[Transaction] = ()
    _used: frozenset[Transaction] = frozenset()  # the transactions whose queries or objects the run has used
    _has_queried = False
    _has_used_objects = False
    is_dependent = False  # the run has used cached results

    def __init__(self, node: Node, calls: Calls) -> None:
        self._node = node
        self._calls = calls
        self._terms = calls.terms
        self._is_first_watch = libraries.watch()
        self._number = next(numbers)
        self._all = all_open(libraries.ALL)
        self._writers: set[Transaction] = set()
        if self._all:
            self._find_own()
        self._sessions: dict[str, frozenset[object]] = {}  # the sessions among the call's arguments, by library
        self._read: Reads = {}
        # The run's result can't be shared with other callers until these transactions have committed.
        self._holders: set[Transaction] = set()

    def _find_own(self) -> None:
        self._mine = [each for each in self._all if each.library in self._terms.transactions and each.is_in_reach()]
        if self._terms.stale_ms:
            self._writers = {each for each in self._all if each.has_written()}

    # -- before the run ------------------------------------------------------------------------------

    def recall(self, keys: Iterable[Hashable]) -> Mapping[Hashable, Hit | BaseException]:
        found: dict[Hashable, Hit | BaseException] = {}
        holders = [each for each in self._mine if each.results and not self._calls.is_refresh]
        if holders:
            for key in keys:
                place = self._calls.places[key]
                for holder in holders:
                    result = holder.results.get(place[0])
                    if result and self._may_use(result) and (answer := result.recall(holder, place)) is not None:
                        found[key] = answer
                        break
        return found

    def _may_use(self, result: HeldResult) -> bool:
        if result.node is not self._node or (result.has_queried and self._runs_everything()):
            return False
        return result.sessions == self._given_sessions(result.read)

    def _given_sessions(self, read: Reads) -> frozenset[object]:
        """Return the sessions among the call's arguments.

        A kept result goes only to a call with the same sessions, because one thread of a pool serves many sessions."""
        for each in read:
            if each.library not in self._sessions:
                self._sessions[each.library] = each.sessions_in(self._calls.given)
        return frozenset().union(*(self._sessions[each.library] for each in read))

    def _runs_everything(self) -> bool:
        return any(each.runs_everything for each in self._mine)

    def bypassed(self, keys: Iterable[Hashable]) -> Collection[Hashable]:
        invalidators = [each for each in self._mine if each.bypasses_anything]
        if not invalidators:
            return ()
        if not self._runs_everything():
            return [key for key in keys if self._is_off(key, invalidators, Transaction.runs_itself)]
        if queryless.is_queryless(self._node, self._terms):
            return [key for key in keys if self._is_off(key, invalidators, Transaction.has_invalidated)]
        self._holders.update(invalidators)
        return list(keys)

    def _is_off(
        self, key: Hashable, invalidators: list[Transaction], bypasses: Callable[[Transaction, list[Place]], bool]
    ) -> bool:
        places = places_of(self._terms, self._calls.places[key], self._calls.tagged(key))
        self._holders.update(found := [each for each in invalidators if bypasses(each, places)])
        return bool(found)

    def would_hold(self, key: Hashable) -> bool:
        place = self._calls.places[key]
        tags = self._calls.tagged(key)
        found = [
            each
            for each in self._mine
            if each.has_changes() or self._is_outdated(each, each.memory() or each.snapshot(), place, tags, 0)
        ]
        self._holders.update(found)
        return bool(found)

    # -- the run -----------------------------------------------------------------------------------

    def __enter__(self) -> None:
        if self._terms.transactions:
            self._moment = self._node.moment()
        else:
            self._moment = 0
        for each in self._mine:
            if (since := each.memory()) is not None:
                self._read[each] = since
        if self._holders:
            self._count_unshared(self._holders)
        self._token = watchers.set((*watchers.get(), self))
        if self._calls.is_refresh:
            self._refreshing = [each for each in self._mine if each.has_changes()]
        # If the transaction has written, a refresh must not use the cached results of the functions that it calls,
        # because those may be from before the write.
        for each in self._refreshing:
            each.refreshes += 1
            invalidating.add(each)

    def _count_unshared(self, causes: Iterable[Transaction]) -> None:
        """Count a result that these transactions withhold. Warn if one often does so without having written."""
        for each in causes:
            if each.isolates and not (each.has_written() or each.has_changes()):
                each.unshared_runs += 1
                if each.unshared_runs == REPORTED_CALLS:
                    self._terms.report(
                        f"Results of {self._terms.function_name} are withheld from other callers, because a session or "
                        "transaction of its caller has been open since before an invalidation. Close that sooner, or "
                        "pass transactions=False to a cache whose functions read no database"
                    )

    def __exit__(self, *_: object) -> None:
        for each in self._refreshing:
            each.refreshes -= 1
        restore(self._token)
        queryless.note_run(self._node, self._terms, has_queried=self._has_queried or self._has_used_objects)

    def note_query(self, transaction: Transaction | None) -> None:
        self._has_queried = True
        if transaction is None or transaction in self._used:
            return
        self._used |= {transaction}
        if transaction in self._read:
            return
        # If watching has only just begun, assume that the transaction is older than the run, and has written.
        if self._is_first_watch:
            transaction.number, transaction.writes = 0, max(transaction.writes, 1)
        is_older = transaction.number < self._number
        if is_older and self._terms.stale_ms and transaction.has_written():
            self._writers.add(transaction)
        is_followed = transaction.library in self._terms.transactions
        if is_older and is_followed:
            self._read[transaction] = transaction.snapshot()
        else:
            self._read[transaction] = None

    def note_reads(self, reads: Reads, *, has_queried: bool, has_used_objects: bool) -> None:
        """Add reads that the run has made without a query: through a kept result, or through a session's objects."""
        self._has_queried |= has_queried
        self._has_used_objects |= has_used_objects
        self._used = self._used.union(reads)
        self._read = reads | self._read

    # -- after the run -------------------------------------------------------------------------------

    def _note_unseen_queries(self) -> None:
        """Note the queries that the run has sent from other threads, whose context does not know this watcher.

        They are found through the sessions among the call's arguments."""
        if latest.statement > self._number:
            for library in libraries.BY_NAME.values():
                for transaction in (
                    library.transactions and library.transactions.transactions_in(self._calls.given)
                ) or ():
                    if transaction.last_statement > self._number:
                        self.note_query(transaction)

    def seemingly_clean(self) -> list[Transaction]:
        """Return the open transactions that the run has used, and in which no write was seen."""
        if self._terms.hides_arguments and not self._has_queried and (self._all or entered.get()):
            self._note_given_sessions()
        if not self._used:
            return []
        followed = self._terms.transactions
        return [
            each
            for each in self._used
            if each.library in followed and each.isolates and each.is_open() and not each.has_written()
        ]

    def _note_given_sessions(self) -> None:
        """Count the sessions among the arguments as used, if the run seems to have used nothing at all.

        The run may have sent its statements on the driver's cursor."""
        adapter = libraries.BY_NAME[libraries.SQLALCHEMY].transactions
        if adapter is None or getattr(collecting.get(), "is_used", False):
            return
        for value in handed_over(self._calls.given):
            cls: type = type(value)
            for transaction in (addresser_of(cls) and adapter.transactions_in(value)) or ():
                self.note_reads({transaction: None}, has_queried=False, has_used_objects=False)

    def oldest_moment(self) -> int | None:
        """Return the start of the oldest snapshot or session that the run has read, or None if none predates it."""
        self._note_unseen_queries()
        reference = weakref.ref(self._node)
        followed = self._terms.transactions
        return min(
            (
                since.get(reference, 0)
                for each, since in self._read.copy().items()
                if since is not None and each.library in followed
            ),
            default=None,
        )

    def may_hide_error(self, keys: Collection[Hashable]) -> bool:
        """Return False if a write of the caller can no longer commit, or if the caller has to see its own rows."""
        self._note_unseen_queries()
        has_lost_write = any(
            each.is_lost() and (each in self._writers or each.has_written()) and self._is_callers(each)
            for each in {*self._all, *self._read}
        )
        return not (has_lost_write or (self._has_queried and self.bypassed(keys)))

    def _is_callers(self, transaction: Transaction) -> bool:
        """Return whether a transaction belongs to the caller. One that began and ended within the run does not."""
        return transaction.is_open() or transaction.number < self._number

    @property
    def wants_results(self) -> bool:
        is_useless = self._has_queried and self._runs_everything() and not self._calls.is_refresh
        return bool(self._read or self._holders) and not is_useless

    def may_hold(self) -> bool:
        return bool(self._read or self._holders or latest.statement > self._number)

    def hold(self, made: Made, loads: Mapping[Hashable, int], sharer: Sharer) -> Collection[Hashable]:
        """Give the caller's transactions the results that other callers must not get yet, and return their keys."""
        self._note_unseen_queries()
        read = {each: since for each, since in self._read.copy().items() if each.library in self._terms.transactions}
        writers = {each for each in read if each.has_changes() and not each.has_committed and self._is_callers(each)}
        kept = []
        all_outdated: set[Transaction] = set()
        self._sessions.clear()  # search the arguments again, because the run may have opened a session
        if read or self._holders:
            for key, items in made.items():
                place = self._calls.places[key]
                load_id = loads.get(key, 0)
                outdated = {
                    each
                    for each, since in read.items()
                    if items and self._is_outdated(each, since, place, items[0].tags, load_id)
                }
                kind = items[0].value_type if items else None
                if load_id and (kind == PASS_TYPE or not (writers or outdated)):
                    continue
                kept.append(key)
                all_outdated |= outdated
                if kind not in (None, PASS_TYPE) and not self._is_void_refresh(place, items[0]):
                    if outdated or self._calls.is_refresh or self._may_skip_lock(writers):
                        share = None
                    else:
                        share = sharer(key)
                    self._remember(place, items, share, writers | outdated | self._holders)
        if all_outdated:
            self._count_unshared(all_outdated - self._holders)
        return kept

    def _may_skip_lock(self, writers: set[Transaction]) -> bool:
        """Return whether the run may have taken a lock that peerage has not seen, and log that."""
        if not any(each.has_unseen_effects for each in writers):
            return False
        self._terms.report_unseen_effects(self._calls.given[0])
        return True

    def _is_void_refresh(self, place: Place, item: Item) -> bool:
        """Return whether a refresh has failed, or was invalidated during its run, so that its result must not be kept.

        Otherwise the end of the refresh would renew the kept result.
        """
        if not self._calls.is_refresh:
            return False
        return item.value_type == ERROR or self._node.invalidated_since(*place, item.tags, self._moment, 0)

    def _remember(self, place: Place, items: list[Item], share: Share | None, holders: set[Transaction]) -> None:
        by_key = {bytes(item.key or place[0]): item for item in items}
        read = dict(self._read)
        result = HeldResult(
            self._node,
            self._terms,
            place,
            by_key,
            share,
            holders,
            read,
            self._has_queried,
            self._has_used_objects,
            self._given_sessions(read),
            self._number,
            self._moment,
            self._calls.is_refresh,
            self.is_dependent,
            is_reusable=self._calls.is_refresh or not self.is_dependent,
        )
        for holder in holders:
            if holder.is_open():
                holder.enter()  # the run may have used this transaction in another thread, so add it to this context
                holder.keep(result, is_dependent=holder in self._read)

    def _is_outdated(self, reader: Transaction, since: Moments | None, place: Place, tags: bytes, load_id: int) -> bool:
        """Return whether somebody else has invalidated the call since the reader's rows were loaded."""
        if since is None:
            return False
        if since is reader.began and reader.invalidated and reader.has_invalidated(places_of(self._terms, place, tags)):
            since = since | reader.sole_invalidator_until
        return self._node.invalidated_since(*place, tags, since.get(weakref.ref(self._node), 0), load_id)
