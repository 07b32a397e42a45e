"""Holds a result that only some transactions may use, and shares it once they have committed.

Its load has ended, because those who wait may hold locks that a transaction needs. At the commit, the result finishes a
new load of its key, unless that was invalidated meanwhile (native/core/cache/basis.c).
"""

from __future__ import annotations

import dataclasses
import time
from collections.abc import Callable

from ... import errors
from ..._changes import Place
from ..._native import Hit, Node, decode
from ...terms import FOREVER_MS, Item, Terms
from .invalidations import places_of
from .isolation import ERROR, Share
from .transaction import Reads, Transaction, watchers


@dataclasses.dataclass(eq=False)
class HeldResult:
    node: Node
    terms: Terms
    place: Place
    items: dict[bytes, Item]        # the values by their keys, the call's own first
    share: Share | None             # stores the result for all; None if it is never shared
    holders: set[Transaction]       # the transactions that have yet to commit
    read: Reads
    has_queried: bool
    has_used_objects: bool          # the run has used a session's objects, which may have unflushed changes
    sessions: frozenset[object]     # the sessions that its call was given. A call with others does not get it
    number: int                     # the number that its run got when it began
    moment: int                     # the node knows of no invalidation of the result up to this moment
    is_refreshed: bool              # the invalidation of its own refresh is yet to come
    made: float = dataclasses.field(default_factory=time.monotonic)
    is_void: bool = False           # a rollback to a savepoint has undone what it read
    conditions: list[Callable[[], bool]] = dataclasses.field(default_factory=list)      # it is good while they hold

    def _aged(self) -> list[Item]:
        """Return the items with the TTL that they have left."""
        age_ms = int((time.monotonic() - self.made) * 1000)
        return [item._replace(ttl_ms=item.ttl_ms - age_ms) if item.ttl_ms < FOREVER_MS else item
                for item in self.items.values()]

    def _is_usable(self, by: Transaction, place: Place) -> bool:
        item = self.items[place[0]]
        if self.is_void or item.ttl_ms <= (time.monotonic() - self.made) * 1000:
            return False
        return all(holds() for holds in self.conditions) and all(
            by.invalidated.get(name, 0) < self.number for name, _ in places_of(self.terms, place, item.tags))

    def recall(self, by: Transaction, place: Place) -> Hit | BaseException | None:
        """Return the value or exception, if it is still good. The runs around this call inherit what it has read."""
        item, moment = self.items[place[0]], self.node.moment()
        is_held = self._is_usable(by, place) and all(holder.is_open() for holder in self.holders)
        if not is_held or self.node.invalidated_since(*place, item.tags, self.moment, 0):
            return None
        try:
            if item.value_type == ERROR:
                answer: Hit | BaseException | None = errors.rebuild(item.content)
            else:
                answer = Hit((decode(item.value_type, item.content, self.terms.pickle), "local", 0, False))
        except Exception:       # if the value can't be decoded, the function runs again
            return None
        if len(self.items) == 1:
            self.moment = moment        # check from this moment next time, because the node forgets old invalidations
        for watcher in watchers.get():
            watcher.note_reads(self.read, has_queried=self.has_queried, has_used_objects=self.has_used_objects)
        return answer

    def note_commit(self, transaction: Transaction) -> None:
        """Share the result if this was the last of its holders to commit. It blocks."""
        self.holders.discard(transaction)
        if self.share is not None and not self.holders and self._is_usable(transaction, self.place):
            self.share(self.place, self._aged())
