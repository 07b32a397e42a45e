"""The loads that one caller holds, and how they end. A single call has one key, and a list of ids has many.

A load ends in one of four ways: with a result, with an exception, with HELD if a transaction or an outdated argument
keeps the result, or lost, so that the next caller who waits runs the function.
"""

from __future__ import annotations

import asyncio
import functools
import math
import signal
import time
import traceback
from collections.abc import Callable, Collection, Hashable, Mapping
from typing import Any, TypeVar

from .. import errors, greenlets
from .._ages.inputs import Inputs
from .._native import HELD, Load, Node
from .._transactions.isolation import ERROR, Calls, Isolation, isolation_for
from ..terms import Item
from . import ends
from .overtaken import Overtaken

QUEUE_S = 0.5       # how long callers go on waiting for a commit, while transactions keep the results of runs

T = TypeVar("T")


async def run_blocking(is_async: bool, function: Callable[..., T], *arguments: Any) -> T:
    """Call a function that blocks its thread, and let other tasks or greenlets run meanwhile."""
    return await asyncio.to_thread(function, *arguments) if is_async else greenlets.run_blocking(function, *arguments)


def ends_caller(error: BaseException) -> bool:
    """Return whether this exception stops the caller, and is no failure of the function. The next caller who waits then
    runs the function. `sys.exit()` in the function is a failure, or one bad key would end one process after the other.
    In a signal handler it stops the caller."""
    if isinstance(error, Exception):
        return False
    if not isinstance(error, SystemExit):
        return True
    handlers = [getattr(signal.getsignal(n), "__code__", None) for n in signal.valid_signals()]
    return any(frame.f_code in handlers for frame, _ in traceback.walk_tb(error.__traceback__))


class Attempt:
    """One caller's attempt to get results for `calls`. Make it before asking the node, and enter its `isolation` for
    the run. That must include packing the result, which may run a lazy query."""

    def __init__(self, node: Node, calls: Calls, inputs: Mapping[Hashable, Inputs], *, is_async: bool) -> None:
        """`inputs` has, for each call that has any, the arguments that may be older than its run."""
        self.node, self.calls, self.terms, self.is_async = node, calls, calls.terms, is_async
        self._inputs, self.may_hold = inputs, bool(inputs or calls.terms.transactions)
        self.isolation = self.new_isolation()
        self.claims: list[object] = []          # the engine's last answers, until their loads are taken
        self.loads: dict[Hashable, int] = {}
        self.private: set[Hashable] = set()     # keys that run without a load, for the caller's transactions alone
        self.has_held = False                   # a transaction has kept a result
        self._bases: dict[Hashable, bytes] = {}
        self._waited: set[Hashable] = set()
        self._began = time.monotonic()

    def new_isolation(self) -> Isolation:
        """Return the isolation for the next run."""
        isolation = isolation_for(self.node, self.calls)
        return Overtaken(self.node, self.calls, self._inputs, isolation) if self._inputs else isolation

    def queue_left_s(self) -> float:
        """After HELD, return how much longer the caller waits in any case. One of the holders may commit meanwhile."""
        return self._began + min(QUEUE_S, self.terms.timeout_ms / 1000 or math.inf) - time.monotonic()

    def stops_waiting(self, key: Hashable) -> bool:
        """After `queue_left_s`, decide whether the caller runs the function beside the others. It waits once more
        only if its own result would be shared, so that one of those who only read runs the function for all."""
        if self.isolation.would_hold(key):
            self.private.add(key)
        has_waited = key in self._waited
        self._waited.add(key)
        return has_waited or key in self.private

    def take(self, key: Hashable, load: Load) -> None:
        """Accept a load. That of a private key goes to the next caller, but the result can be shared at the commit."""
        self.loads[key] = load.load_id
        if self.terms.transactions:
            self._bases[key] = self.node.basis(load.load_id)
        if key in self.private:
            self.node.lose(self.loads.pop(key))

    def give_up(self) -> None:
        """Pass all loads that have not ended on to the next callers."""
        if self.claims or self.loads:
            lost = {*self.loads.values(), *(claim.load_id for claim in self.claims if type(claim) is Load)}
            self.claims.clear()
            self.loads.clear()
            for load_id in lost:
                self.node.lose(load_id)

    def hold(self, made: Mapping[Hashable, list[Item]]) -> None:
        """Give the caller's transactions the results that others must not get now, and end their loads."""
        for key in self.isolation.hold(made, self.loads, self._sharer):
            self.has_held = True
            if key in self.loads:
                self.terms.usage.note("held")
                self.node.fail(self.loads.pop(key), HELD, None, 0)
        self.private.clear()

    def _sharer(self, key: Hashable) -> Callable[..., None] | None:
        basis = self._bases.get(key)
        return functools.partial(ends.share_late, self.node, self.terms, basis) if basis else None

    async def in_pieces(self, items: list[Item]) -> list[Item]:
        """Return the items, with a manifest in place of each value that is too large to travel whole."""
        if not ends.needs_pieces(self.node, items):
            return items
        return await run_blocking(self.is_async, ends.write_pieces, self.node, self.terms, items)

    async def fail(self, error: BaseException, *, is_ambiguous: bool = False) -> None:
        """End the loads with the function's exception. An expected one is an answer, for which older results make way.
        If it `is_ambiguous`, nobody knows which key it is about, so it is no answer for other callers."""
        node, terms = self.node, self.terms
        if ends_caller(error) or not (self.loads or terms.negative_ms):
            return
        # An exception refers to its function's variables. So one that is kept is made again for each caller.
        encoded, is_expected = errors.encode(error), isinstance(error, terms.expected)
        is_kept = bool(terms.negative_ms) and not is_ambiguous and errors.rebuild(encoded) is not None
        tags = {key: self.calls.tagged(key) if terms.negative_ms else b"" for key in (*self.loads, *self.private)}
        self.hold({key: [Item(b"", ERROR, encoded, terms.negative_ms, 0, tags[key])] * is_kept for key in tags})
        if is_expected and (older := [key for key, load_id in self.loads.items() if node.has_older(load_id)]):
            await run_blocking(self.is_async, ends.withdraw, node, [self.calls.places[key] for key in older])
        for key in () if is_ambiguous else list(self.loads):
            if is_expected:
                node.expect_error(self.loads[key])
            node.fail(self.loads.pop(key), encoded, None if is_kept else error, terms.negative_ms, tags[key])

    def falls_back(self, keys: Collection[Hashable], error: Exception) -> bool:
        """Return whether stale results of these keys may take the place of this error."""
        return self.terms.falls_back(error) and self.isolation.may_hide_error(keys)
