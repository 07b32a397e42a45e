"""Counters: numbers that are summed over all nodes, in fixed windows of time. How often did this client ask in
this minute? How popular is a page in this hour?

Every node counts for itself and tells the others within about 100 ms. So a sum is what this node knows. With
Redis, the sums are kept there and are exact. While Redis is away, the nodes' own sums are used.
"""

from __future__ import annotations

import asyncio
from typing import Any

from .. import _native
from .._base import checks, durations
from .counts import KEYS_MAX, Ranking
from .._cache.asking import Amount, atake, take
from .._base.durations import Seconds
from .._base.moved import exported
from .._keys.keys import KEY_BYTES_MAX, NAME_BYTES_MAX
from .._node.node import Node

WINDOW_MS_MAX = 2**32 - 1


@exported
class Taken(int):
    """True if the amount was added, false if it would have passed the limit. `total` is the sum of the window now."""

    total: int

    def __new__(cls, added: bool, total: int = 0) -> Taken:      # pickles of 0.12.0 set `total` afterwards
        made = super().__new__(cls, added)
        made.total = total
        return made

    def __getnewargs__(self) -> tuple[bool, int]:       # type: ignore[override]
        return bool(self), self.total

    def __repr__(self) -> str:
        return f"Taken({bool(self)}, total={self.total})"


@exported
class Counter:
    """A counter for each key, summed over all nodes. `peerage.counter` and `Peers.counter` make it.

        visits = peerage.counter("visits", window="1m")

        visits.add("home page")                         # returns the sum
        if not visits.take("10.0.0.1", limit=100):      # false: too many, and not counted
            ...

    Keys are str or bytes, at most 1,024 bytes. A node counts 65,536 of them exactly. For further keys the sum is
    this node's alone, and may be a little too high. With Redis, `take` and `total` wait for its answer, for at most
    `PEER_TIMEOUT`. So on an event loop, await `atake` and `atotal`."""

    def __init__(self, node: Node, name: str, window: Seconds) -> None:
        self._name = checks.name("a counter", name, NAME_BYTES_MAX)
        self.window = durations.seconds("window", window)
        if not 0.001 <= self.window <= WINDOW_MS_MAX // 1000:
            raise ValueError(f"window: seconds from 0.001 to {WINDOW_MS_MAX // 1000}, "
                             f"not {checks.shown(window)}")  # fmt: skip
        self._node, self.name = node, name
        self._window_ms = round(self.window * 1000)

    def __repr__(self) -> str:
        return f"<peerage.Counter {self.name!r} of {self.window} s>"

    def add(self, key: str | bytes, n: int = 1) -> int:
        """Add `n`, and return the sum as this node knows it. It never waits, unless it has to start a script's node."""
        if self._node.needs_caller_to_start():
            return take(self._node, self._amount(key, n, None))[1]
        return self._node.native.counter_add(*self._amount(key, n, None))

    def take(self, key: str | bytes, limit: int, n: int = 1) -> Taken:
        """Add `n` if the sum then stays within `limit`. The result is true if so. A refused request is not
        counted."""
        return Taken(*take(self._node, self._amount(key, n, _whole("limit", limit))))

    async def atake(self, key: str | bytes, limit: int, n: int = 1) -> Taken:
        """`take`, from an event loop."""
        return Taken(*await atake(self._node, self._amount(key, n, _whole("limit", limit))))

    def total(self, key: str | bytes) -> int:
        """The sum of the present window."""
        return take(self._node, self._amount(key, 0, None))[1]

    async def atotal(self, key: str | bytes) -> int:
        """`total`, from an event loop."""
        return (await atake(self._node, self._amount(key, 0, None)))[1]

    def top(self, n: int) -> list[tuple[Any, int]]:
        """Return the `n` most counted keys of the present window, from 1 to 1,000, as pairs of key and count, the highest
        first. A key is a str, or bytes if it is not UTF-8. docs/coordinate/messages-and-counters.md says how exact they are."""
        checks.whole("n", n, KEYS_MAX, least=1)
        self._node.ready()
        return Ranking(self._node, self._name, self._window_ms, n).find()

    async def atop(self, n: int) -> list[tuple[Any, int]]:
        """`top`, from an event loop."""
        checks.whole("n", n, KEYS_MAX, least=1)
        await self._node.aready()
        return await asyncio.to_thread(Ranking(self._node, self._name, self._window_ms, n).find)

    def ends_in(self) -> float:
        """Seconds until the present window ends, and counting begins anew."""
        return (self._window_ms - _native.wall_ms() % self._window_ms) / 1000

    def _amount(self, key: str | bytes, n: int, limit: int | None) -> Amount:
        encoded = checks.bounded("a counter's key", key, KEY_BYTES_MAX)
        return self._name, encoded, self._window_ms, _whole("n", n), limit


def _whole(what: str, value: int) -> int:
    return checks.whole(what, value, 2**53 - 1)
