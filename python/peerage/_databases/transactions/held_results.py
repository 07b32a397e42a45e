"""Holds a result that was computed from uncommitted rows, and shares it once their transactions have committed.

Other callers don't wait for such a result, because they may hold database locks that its transaction needs. So the
engine's load of the key is ended without a value. At the commit, the result is stored through a new load, unless the
key was invalidated meanwhile (native/core/cache/basis.c).
"""

from __future__ import annotations

import dataclasses
import time
from collections.abc import Callable

from ..._base.durations import FOREVER_MS
from ..._base.interruptions import expected
from ..._cache.isolation.calls import ERROR, Share
from ..._cache.isolation.own_invalidations import places_of
from ..._cache.terms import Item, Terms, new_hit
from ..._errors import errors
from ..._native import Hit, Node, decode
from ..._node.writes import Place
from .transaction import Reads, Transaction, watchers


@dataclasses.dataclass(eq=False)
class HeldResult:
    node: Node
    terms: Terms
    place: Place
    items: dict[bytes, Item]  # the packed values by their keys; the first is that of the call itself
    share: Share | None  # stores the result for all callers; None if it must never be shared
    holders: set[Transaction]  # the transactions that have yet to commit
    read: Reads
    has_queried: bool
    has_used_objects: bool  # the run has used a session's objects, which may have unflushed changes
    # These are the sessions among the call's arguments. A call with other sessions can't use the result.
    sessions: frozenset[object]
    number: int  # when the run began, as a value of the counter `transaction.numbers`
    moment: int  # the node's logical time up to which the result is known not to be invalidated
    is_refreshed: bool  # a `refresh` made the result, and has yet to invalidate the key's older result
    is_dependent: bool = False  # the run has used cached results, whose invalidation only a shared result notices
    is_reusable: bool = True  # false for a dependent result, unless it was refreshed: a rerun would use older ones
    made: float = dataclasses.field(default_factory=time.monotonic)
    is_void: bool = False  # a rollback to a savepoint has undone writes that the run may have read
    # The result may be used only while each of these functions returns True.
    conditions: list[Callable[[], bool]] = dataclasses.field(default_factory=list)

    def _aged(self) -> list[Item]:
        """Return the items with their remaining TTL. An item with a TTL of 0, which is not stored, keeps that."""
        age_ms = int((time.monotonic() - self.made) * 1000)
        return [
            item._replace(ttl_ms=item.ttl_ms - age_ms) if 0 < item.ttl_ms < FOREVER_MS else item
            for item in self.items.values()
        ]

    def _is_usable(self, by: Transaction, place: Place) -> bool:
        return self.items[place[0]].ttl_ms > (time.monotonic() - self.made) * 1000 and self._is_current(by, place)

    def _is_current(self, by: Transaction, place: Place) -> bool:
        item = self.items[place[0]]
        if self.is_void:
            return False
        return all(holds() for holds in self.conditions) and all(
            by.invalidated.get(name, 0) < self.number for name, _ in places_of(self.terms, place, item.tags)
        )

    def recall(self, by: Transaction, place: Place) -> Hit | BaseException | None:
        """Return the cached value or exception, or None if it is no longer valid.

        The cached functions that are running around this call are told which transactions the result has read."""
        has_invalidated_since = bool(by.invalidations) and by.invalidations[-1].number > self.number
        if not self.is_reusable or (self.is_dependent and has_invalidated_since):
            return None
        item = self.items[place[0]]
        moment = self.node.moment()
        is_held = self._is_usable(by, place) and all(holder.is_open() for holder in self.holders)
        if not is_held or self.node.invalidated_since(*place, item.tags, self.moment, 0):
            return None
        try:
            if item.value_type == ERROR:
                answer: Hit | BaseException | None = errors.rebuild(item.content)
            else:
                value = decode(item.value_type, item.content, self.terms.pickle)
                answer = new_hit(value, "local", item.ttl_ms, time.monotonic() - self.made)
        except expected(Exception):  # if the value can't be decoded, the function runs again
            return None
        if len(self.items) == 1:
            # The next check covers only the time from now on. A node forgets old invalidations, and would then have to
            # assume that the result was invalidated.
            self.moment = moment
        for watcher in watchers.get():
            watcher.note_reads(self.read, has_queried=self.has_queried, has_used_objects=self.has_used_objects)
        return answer

    def note_commit(self, transaction: Transaction) -> None:
        """Store the result for all callers if this was the last transaction that it waited for. This call blocks."""
        self.holders.discard(transaction)
        is_unstored = self.items[self.place[0]].ttl_ms == 0  # such a result only removes an older one
        is_due = self._is_current if is_unstored else self._is_usable
        if self.share is not None and not self.holders and is_due(transaction, self.place):
            self.share(self.place, self._aged())
