"""Sends lookups and changes to the node under one deadline per caller, without using a thread."""

from __future__ import annotations

import copy
import math
import time
from typing import Any

from ..._cache import asking
from ..._cache.terms import Terms
from ..._native import Hit
from ..._node.node import Node
from ..._node.writes import Change, HastyChange, Outcome, Place, new_tuple

WAIT_S_MAX = 86400.0


def wait_ms(wait_s: float | None) -> int:
    """Convert a timeout in seconds to the engine's milliseconds, in which 0 means no limit."""
    return 0 if wait_s is None else max(math.ceil(min(wait_s, WAIT_S_MAX) * 1000), 1)


class _TimedChange(Change):
    """A change that also passes the engine's last two arguments: whether it is hasty, and its timeout."""

    ending: tuple[bool, int]

    def single(self, quiet: bool = False) -> tuple[Any, ...]:
        return *Change.single(self, quiet), *self.ending

    def batches(self, quiet: bool) -> list[tuple[Any, ...]]:
        return [(*batch, *self.ending) for batch in Change.batches(self, quiet)]


class TimedCaller:
    """Sends a thread's or task's requests to the node, and raises LoadTimeout after `wait_s`. Startup has no limit."""

    __slots__ = ("_until", "is_async", "node")

    def __init__(self, node: Node, wait_s: float | None = None, *, is_async: bool = False) -> None:
        self.node = node
        self.is_async = is_async
        self._until = None if wait_s is None else time.monotonic() + wait_s

    def _left_ms(self) -> int:
        return wait_ms(self._until and self._until - time.monotonic())

    async def lookup(self, terms: Terms, place: Place, flags: int) -> Hit | None:
        if self._until is not None:
            terms = copy.copy(terms)
            terms.timeout_ms = self._left_ms()
        node = self.node
        hit = (
            await asking.alookup(node, terms, *place, flags)
            if self.is_async
            else asking.lookup(node, terms, *place, flags)
        )
        return hit if type(hit) is Hit else None

    async def change(self, change: Change) -> Outcome:
        """Apply a change. After a timeout, it is unknown whether the change will be applied."""
        timed = new_tuple(_TimedChange, change)
        timed.ending = type(change) is HastyChange, self._left_ms()
        if self.is_async:
            return await asking.achange(self.node, timed, quiet=True)
        return asking.change(self.node, timed, quiet=True)
