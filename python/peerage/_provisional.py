"""Results that have read what a transaction has written. They are shared only once it commits.

Their loads are given up at once, because those who wait may hold locks that the transaction needs. At the commit, such
a result finishes a new load of its key, unless that was invalidated meanwhile (native/core/cache/basis.c).
"""

from __future__ import annotations

import abc
import contextlib
import contextvars
import dataclasses
import time
from collections.abc import Callable, Iterable
from typing import Any

from . import greenlets
from ._changes import Place
from ._native import HAS_RESULT, LOADS, MISS, PASS_TYPE, Error, Load, Node, decode
from .terms import FOREVER_MS, Item, Request, Terms

WAIT_MS = 1000              # at a commit, for a load of another process that Redis has leased
HELD_MAX = 10_000           # results of one transaction,
HELD_BYTES_MAX = 64 << 20   # and their bytes before the last one

Finish = Callable[[Node, Terms, int, list[Item]], None]

# For each run around this call, the transactions that it has queried.
_queried: contextvars.ContextVar[tuple[set[Transaction], ...]] = contextvars.ContextVar("peerage.queried", default=())


class Transaction(abc.ABC):
    """One that has written. An integration lists those of the calling thread in `Terms.transactions`."""

    def __init__(self) -> None:
        self.results: dict[bytes, _Result] = {}
        self._bytes = 0

    @abc.abstractmethod
    def is_open(self) -> bool: ...

    def note_query(self) -> None:
        for queried in _queried.get():
            queried.add(self)

    def hold(self, result: _Result) -> None:
        if len(self.results) >= HELD_MAX or self._bytes > HELD_BYTES_MAX:
            self.forget()
        self.results[result.place[0]] = result
        self._bytes += len(result.item.content)

    def forget(self) -> None:
        self.results, self._bytes = {}, 0

    def commit(self) -> None:
        results = self.results.values()
        self.forget()
        for result in results:
            result.uncommitted.discard(self)
        with contextlib.suppress(Error):
            for result in results:
                if not result.uncommitted:
                    greenlets.run_blocking(result.share)


@dataclasses.dataclass(eq=False)
class _Result:
    draft: Draft
    place: Place
    basis: bytes
    item: Item
    uncommitted: set[Transaction]
    made: float

    def item_for(self, load_id: int) -> Item | None:
        """With the ttl that it has left. None if it can't finish this load."""
        item, age_ms = self.item, int((time.monotonic() - self.made) * 1000)
        if item.ttl_ms <= age_ms or not self.draft.node.basis_holds(load_id, self.basis, item.tags):
            return None
        return item._replace(ttl_ms=item.ttl_ms - age_ms) if item.ttl_ms < FOREVER_MS else item

    def share(self) -> None:
        node, terms = self.draft.node, self.draft.terms
        answer = node.ask(*Request.of(terms, LOADS | HAS_RESULT, *self.place)._replace(timeout_ms=WAIT_MS))
        if type(answer) is not Load:
            return
        if item := self.item_for(answer.load_id):
            self.draft.finish(node, terms, answer.load_id, [item])
        else:
            node.lose(answer.load_id)


class Draft:
    """Watches one run of a function, for `with`. That must include packing the result, which may run a lazy query."""

    def __init__(self, node: Node, terms: Terms, load_ids: Iterable[int], finish: Finish) -> None:
        self.node, self.terms, self.finish = node, terms, finish
        self._bases = {load_id: node.basis(load_id) for load_id in load_ids} if terms.transactions else {}
        self._queried: set[Transaction] = set()

    def __enter__(self) -> None:
        if self._bases:
            self._token = _queried.set((*_queried.get(), self._queried))

    def __exit__(self, *_: object) -> None:
        if self._bases:
            with contextlib.suppress(ValueError):       # a dropped coroutine is closed in any context
                _queried.reset(self._token)

    @property
    def uncommitted(self) -> set[Transaction]:
        """A transaction that began and ended within the run is the function's own business."""
        return {one for one in self._queried if one.is_open()}

    def hold(self, load_id: int, place: Place, items: list[Item]) -> None:
        """End the load in place of `finish`. Further entries are left out, because the basis is that of one key."""
        if items[0].value_type == PASS_TYPE:
            self.node.finish(load_id, items[:1])
            return
        result = _Result(self, place, self._bases[load_id], items[0], self.uncommitted, time.monotonic())
        for transaction in result.uncommitted:
            transaction.hold(result)
        self.node.lose(load_id)


def held_value(node: Node, terms: Terms, load_id: int, key: bytes) -> Any:
    """What this thread's transaction has made for the key already, or MISS. With a value, the load has ended."""
    for transaction in terms.transactions() if terms.transactions else ():
        result = transaction.results.get(key)
        if (
            result
            and result.item_for(load_id)
            and all(one.is_open() and key in one.results for one in result.uncommitted)
        ):
            with contextlib.suppress(Exception):        # then the function runs again
                value = decode(result.item.value_type, result.item.content, terms.pickle)
                for one in result.uncommitted:
                    one.note_query()
                node.lose(load_id)
                return value
    return MISS
