"""What a caller's transactions mean for one run: whether it may use the cache, and who gets its result."""

from __future__ import annotations

import contextlib
import weakref
from collections.abc import Mapping, Sequence
from typing import Any

from .. import errors
from .._changes import Place
from .._native import HELD, MISS, PASS_TYPE, Node
from ..greenlets import restore
from ..terms import Item, Terms
from . import libraries
from .results import ERROR, Result
from .transaction import Moments, Reads, Transaction, current, names_of, numbers, watchers


class Draft:
    """Make it before asking the node, and enter it for the run. That must include packing the result, which may run a
    lazy query.

    A run whose result is kept ends its load with the error HELD. The engine passes the first failure on to the next
    caller, and tells all who wait of the second. They ask again, and `stops_waiting` says how."""

    is_watching = True

    def __init__(self, node: Node, terms: Terms) -> None:
        self._node, self._terms, self._is_blind, self._number = node, terms, libraries.watch(), next(numbers)
        self._all = current(libraries.ALL)
        self._mine = [one for one in self._all if one.library in terms.transactions]
        self._writers = {one for one in self._all if one.has_written()} if terms.stale_ms else set()
        self.is_refresh = self.has_queried = False
        self.is_private = False     # the result is not shared, or not yet
        self._read: Reads = {}
        self._holders: set[Transaction] = set()     # for whose sake the run has no load
        self._loads: dict[bytes, int] = {}          # by key
        self._bases: dict[bytes, bytes] = {}
        self._last: Result | None = None

    # -- before the run ------------------------------------------------------------------------------

    @property
    def is_in_transaction(self) -> bool:
        return bool(self._mine)

    def recall(self, place: Place) -> Any:
        """What the caller's transactions have made for this key already: a Hit, an exception, or MISS."""
        for one in self._mine:
            result = one.results.get(place[0])
            if result and result.node is self._node and not (result.has_queried and self._runs_everything()):
                if (answer := result.recall(one, place)) is not MISS:
                    return answer
        return MISS

    def _runs_everything(self) -> bool:
        return any(one.runs_everything for one in self._mine)

    def runs_itself(self, place: Place, tags: Sequence[str]) -> bool:
        """Has one of the caller's transactions turned the cache off for this call?"""
        found = [one for one in self._mine if one.invalidations]
        if found and not self._runs_everything():
            names = names_of(self._terms, place, self._tagged(tags))
            found = [one for one in found if one.runs_itself(names)]
        self._holders.update(found)
        self.is_private |= bool(found)
        return bool(found)

    def stops_waiting(self, place: Place, tags: Sequence[str]) -> bool:
        """After HELD: would this caller's result be held too? Then it neither waits nor lets others wait."""
        tagged = self._tagged(tags)
        found = [one for one in self._mine
                 if one.has_changes() or self._is_outdated(one, one.memory() or one.snapshot(), place, tagged)]
        self._holders.update(found)
        self.is_private |= bool(found)
        return bool(found)

    def take(self, key: bytes, load_id: int) -> None:
        self._loads[key], self._bases[key] = load_id, self._node.basis(load_id)

    def release(self, key: bytes, load_id: int) -> None:
        """Let the next caller have the load. The result can still be shared at the commit."""
        self._bases[key] = self._node.basis(load_id)
        self._node.lose(load_id)

    def _tagged(self, tags: Sequence[str]) -> bytes:
        with contextlib.suppress(TypeError, ValueError):        # a result with such tags is reported
            return self._terms.names.tags(tags)
        return b""

    # -- the run -----------------------------------------------------------------------------------

    def __enter__(self) -> None:
        self._moment = self._node.moment() if self._terms.transactions else 0
        self._read.update((one, since) for one in self._mine if (since := one.memory()) is not None)
        self._token = watchers.set((*watchers.get(), self))

    def __exit__(self, *_: object) -> None:
        restore(self._token)

    def note_query(self, transaction: Transaction | None) -> None:
        self.has_queried = True
        if transaction is None or transaction in self._read:
            return
        if self._is_blind:      # it may have begun and written before its library was watched
            transaction.number, transaction.writes = 0, max(transaction.writes, 1)
        is_older = transaction.number < self._number
        if is_older and self._terms.stale_ms and transaction.has_written():
            self._writers.add(transaction)
        is_followed = transaction.library in self._terms.transactions
        self._read[transaction] = transaction.snapshot() if is_older and is_followed else None

    def note_reads(self, reads: Reads, *, has_queried: bool) -> None:
        """Of a remembered result, or of a session's objects."""
        self.has_queried |= has_queried
        self._read = reads | self._read

    # -- after the run -------------------------------------------------------------------------------

    def has_lost_write(self) -> bool:
        """Can a write of the caller no longer commit?"""
        return any(one.is_lost() and (one in self._writers or one.has_written()) and self._is_callers(one)
                   for one in {*self._all, *self._read})

    def may_fall_back(self, place: Place, tags: Sequence[str]) -> bool:
        """May a stale result hide the run's error? Not if the caller has to see its own rows."""
        return not (self.has_queried and self.runs_itself(place, tags))

    def _is_callers(self, one: Transaction) -> bool:
        """A transaction that began and ended within the run is the function's own business."""
        return one.is_open() or one.number < self._number

    @property
    def is_involved(self) -> bool:
        """False: each load ends as without transactions."""
        return bool(self._terms.transactions and (self._read or self._holders))

    @property
    def remembers(self) -> bool:
        """Is the result of a run without a load worth packing?"""
        return self.is_involved and not (self.has_queried and self._runs_everything())

    def keep(self, made: Mapping[Place, list[Item]]) -> set[Place]:
        """Give the transactions the results that others must not get now, and end their loads. Returns the places."""
        read = {one: since for one, since in list(self._read.items()) if one.library in self._terms.transactions}
        writers = {one for one in read if one.has_changes() and not one.has_committed and self._is_callers(one)}
        kept: set[Place] = set()
        for place, items in made.items():
            outdated = {one for one, since in read.items()
                        if any(self._is_outdated(one, since, place, item.tags) for item in items[:1])}
            is_unshared = bool(items) and items[0].value_type == PASS_TYPE      # no transaction's business
            if place[0] in self._loads and (is_unshared or not (writers or outdated)):
                continue
            kept.add(place)
            self.is_private = True
            if items and not is_unshared:
                basis = b"" if outdated or self.is_refresh else self._bases.get(place[0], b"")
                self._remember(place, items, basis, writers | outdated | self._holders)
            if load_id := self._loads.pop(place[0], 0):
                self._node.fail(load_id, HELD, None, 0)
        return kept

    def keep_error(self, tags: Mapping[Place, Sequence[str]], error: BaseException) -> set[Place]:
        """The same for an exception, which only `negative_ttl` keeps."""
        encoded = errors.encode(error) if self._terms.negative_ms and not self.is_refresh else b""
        is_kept = bool(encoded) and errors.rebuild(encoded) is not None
        item = Item(b"", ERROR, encoded, self._terms.negative_ms)
        return self.keep({place: [item._replace(tags=self._tagged(its))] * is_kept for place, its in tags.items()})

    def _remember(self, place: Place, items: list[Item], basis: bytes, holders: set[Transaction]) -> None:
        by_key = {bytes(item.key or place[0]): item for item in items}
        result = self._last = Result(self._node, self._terms, place, by_key, basis, holders, dict(self._read),
                                     self.has_queried, self._number, self._moment)
        for one in holders:
            if one.is_open():
                one.enter()     # the run may have queried it from another thread
                one.keep(result, is_dependent=one in self._read)

    def _is_outdated(self, one: Transaction, since: Moments | None, place: Place, tags: bytes) -> bool:
        if since is None:
            return False
        if since is one.began and not one.invalidated.keys().isdisjoint(names_of(self._terms, place, tags)):
            since = since | one.excused
        moment = since.get(weakref.ref(self._node), 0)
        return self._node.invalidated_since(*place, tags, moment, self._loads.get(place[0], 0))

    def renew(self) -> None:
        """After a refresh has invalidated the old result: its transactions go on using the new one."""
        if self._last is not None:
            self._last.renew()
