"""A result that only some transactions may use, and how it is shared once they have committed.

Its load has ended, because those who wait may hold locks that a transaction needs. At the commit, the result finishes a
new load of its key, unless that was invalidated meanwhile (native/core/cache/basis.c).
"""

from __future__ import annotations

import dataclasses
import time
from collections.abc import Callable
from typing import Any

from .. import _load_ends as load_ends
from .. import errors
from .._changes import Place
from .._native import HAS_RESULT, LOADS, MISS, Hit, Load, Node, decode
from ..terms import FOREVER_MS, Item, Request, Terms
from .transaction import Reads, Transaction, names_of, numbers, watchers

WAIT_MS = 1000      # at a commit, for a load of another process that Redis has leased
ERROR = -1          # as the type of an item: its content is an exception for `negative_ttl`


@dataclasses.dataclass(eq=False)
class Result:
    node: Node
    terms: Terms
    place: Place
    items: dict[bytes, Item]        # by key, the call's own first
    basis: bytes                    # empty: it is never shared
    holders: set[Transaction]       # that have yet to commit
    read: Reads
    has_queried: bool
    number: int                     # when its run began,
    moment: int                     # and up to when the node knows of no invalidation
    made: float = dataclasses.field(default_factory=time.monotonic)
    is_void: bool = False           # a rollback to a savepoint has undone what it read
    conditions: list[Callable[[], bool]] = dataclasses.field(default_factory=list)      # it is good while they hold

    def _aged(self) -> list[Item]:
        """With the ttl that they have left."""
        age_ms = int((time.monotonic() - self.made) * 1000)
        return [one._replace(ttl_ms=one.ttl_ms - age_ms) if one.ttl_ms < FOREVER_MS else one
                for one in self.items.values()]

    def _is_usable(self, by: Transaction, place: Place) -> bool:
        item = self.items[place[0]]
        if self.is_void or item.ttl_ms <= (time.monotonic() - self.made) * 1000:
            return False
        return all(holds() for holds in self.conditions) and all(
            by.invalidated.get(name, 0) < self.number for name in names_of(self.terms, place, item.tags))

    def recall(self, by: Transaction, place: Place) -> Any:
        """A Hit, the exception that was kept, or MISS. The runs around this call inherit what this one has read."""
        item, moment = self.items[place[0]], self.node.moment()
        if not (self._is_usable(by, place) and all(one.is_open() for one in self.holders)) or (
                self.node.invalidated_since(*place, item.tags, self.moment, 0)):
            return MISS
        try:
            if item.value_type == ERROR:
                answer: Any = errors.rebuild(item.content)
            else:
                answer = Hit((decode(item.value_type, item.content, self.terms.pickle), "local", 0, False))
        except Exception:       # then the function runs again
            return MISS
        if len(self.items) == 1:
            self.moment = moment        # the node forgets old invalidations
        for watcher in watchers.get():
            watcher.note_reads(self.read, has_queried=self.has_queried)
        return MISS if answer is None else answer

    def renew(self) -> None:
        """The invalidation of its own refresh does not end it."""
        self.number, self.moment = next(numbers), self.node.moment()

    def note_commit(self, transaction: Transaction) -> None:
        """Blocks."""
        self.holders.discard(transaction)
        if self.basis and not self.holders and self._is_usable(transaction, self.place):
            self._share()

    def _share(self) -> None:
        node, terms = self.node, self.terms
        answer = node.ask(*Request.of(terms, LOADS | HAS_RESULT, *self.place)._replace(timeout_ms=WAIT_MS))
        if type(answer) is not Load:
            return
        aged = self._aged()
        first, *further = (one if one.ttl_ms > 0 and node.basis_holds(answer.load_id, self.basis, one.tags) else None
                           for one in aged)
        if first is None:
            node.lose(answer.load_id)
        elif first.value_type != ERROR:
            load_ends.finish(node, terms, answer.load_id, [first, *filter(None, further)])
        else:
            if isinstance(errors.rebuild(first.content), terms.expected):
                if node.has_older(answer.load_id):
                    load_ends.withdraw(node, [self.place])
                node.expect_error(answer.load_id)
            node.fail(answer.load_id, first.content, None, first.ttl_ms, first.tags)
