"""Loads popular pages again shortly before they expire, so that nobody has to wait for them. One worker does
this for all: the coordinator. A counter tells which pages are popular.

Every worker runs this loop, but only the coordinator does something in it. If the coordinator ends, another
worker takes over. For a moment there may be two coordinators, or none. Then a page is loaded twice, or
somebody waits.
"""

from __future__ import annotations

import asyncio
import logging
import random
from collections import Counter
from collections.abc import Awaitable, Callable

import peerage

log = logging.getLogger("peerage_demo")


class Refresher:
    """Refreshes the `most` most popular pages shortly before they expire.

    `age` returns the age of a page in seconds, and `refresh` loads the page again.
    """

    def __init__(
        self,
        peers: peerage.Peers,
        popularity: peerage.Counter,
        *,
        ttl: float,
        most: int,
        age: Callable[[str], Awaitable[float]],
        refresh: Callable[[str], Awaitable[object]],
        counts: dict[str, int],
    ) -> None:
        self.peers = peers
        self.popularity = popularity
        self.ttl = ttl
        self.most = most
        self.age = age
        self.refresh = refresh
        self.counts = counts
        self._now: Counter[str] = Counter()  # the highest counts of the current window
        self._before: Counter[str] = Counter()  # those of the window before
        self._left = 0.0
        self._lead: dict[str, float] = {}

    def coordinates(self) -> bool:
        coordinator = self.peers.coordinator()
        if coordinator:
            return coordinator.self
        return not self.peers.enabled

    async def popular(self) -> list[str]:
        """Return the names of the most popular pages of this window and the one before it."""
        left = self.popularity.ends_in()
        if left > self._left:
            self._before = self._now
        self._left = left
        self._now = Counter(dict(await self.popularity.atop(self.most)))
        return [name for name, _ in (self._now + self._before).most_common(self.most)]

    async def refresh_due(self) -> None:
        self.counts["demo_refreshing"] = int(self.coordinates())
        if not self.counts["demo_refreshing"]:
            return
        for name in await self.popular():
            # Each page is refreshed at another time before its end, so that they don't all come at once.
            lead = self._lead.setdefault(name, random.uniform(0.1, 0.25) * self.ttl)
            if self.ttl - await self.age(name) <= lead and self.coordinates():
                self._lead.pop(name)
                await self.refresh(name)
                self.counts["demo_refreshed"] += 1

    async def run(self) -> None:
        while True:
            await asyncio.sleep(self.ttl / 40 * random.uniform(0.8, 1.2))
            try:
                await self.refresh_due()
            except peerage.ClosedError:
                return
            except Exception as error:
                log.warning("refreshing a page failed: %s", error)
