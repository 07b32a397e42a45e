"""Draws a seed's functions, the schedules of their upstreams, and the visits. Each worker draws the same plan."""

from __future__ import annotations

import random
from typing import NamedTuple

from shielding.history import Function, Key

SECONDS = 12.0
TROUBLE_ENDS = 8.0
HOUR = 3600.0
LOAD_TIMEOUT = 0.5
THREADS = 6
FUNCTIONS = 24
TENANTS = ("north", "south")


class Fleet(NamedTuple):
    workers: int
    has_redis: bool = False
    has_older_worker: bool = False  # the last one runs the last release


FLEETS = {
    "alone": Fleet(1),
    "peers": Fleet(3),
    "redis": Fleet(3, has_redis=True),
    "mixed": Fleet(3, has_older_worker=True),
    "redis-alone": Fleet(1, has_redis=True),
}


class Fate(NamedTuple):
    """How a run goes."""

    outcome: str
    seconds: float


WELL = Fate("result", 0.01)


class Trouble(NamedTuple):
    """The runs that begin in this period have this fate."""

    since: float
    until: float
    fate: Fate


class Visit(NamedTuple):
    at: float
    worker: int
    verb: str
    keys: list[Key]
    times: int = 1  # it repeats its call at once, as a retry does
    fate: Fate | None = None  # of a run in its context, in place of the schedule's


def uses_gevent(seed: int) -> bool:
    return seed % 4 == 3


class Plan:
    def __init__(self, seed: int, fleet: Fleet) -> None:
        self._random = random.Random(seed)
        self._fleet = fleet
        self._has_tasks = not uses_gevent(seed)
        self.functions: list[Function] = []
        self.troubles: dict[Key, list[Trouble]] = {}
        self.visits: list[Visit] = []
        for number in range(FUNCTIONS):
            self._add(self._draw_function(f"feed_{number:02}"))
        self._add_crowd()
        self.visits.sort(key=lambda visit: visit.at)

    def fate(self, key: Key, moment: float) -> Fate:
        return next((each.fate for each in self.troubles.get(key, []) if each.since <= moment < each.until), WELL)

    def _chance(self, probability: float) -> bool:
        return self._random.random() < probability

    def _draw_function(self, name: str) -> Function:
        choice = self._random.choice
        at_owner = self._chance(0.45)
        is_early = at_owner and self._chance(0.4)
        return Function(
            name,
            ttl=3 if is_early else choice([0.5, 1, 1.5, 4]),
            load_timeout=choice([LOAD_TIMEOUT, LOAD_TIMEOUT, 4 * LOAD_TIMEOUT]),
            stale=choice([0, 2, HOUR, HOUR]),
            negative_ttl=choice([0, 0, 1.5]),
            early=2 if is_early else 0,
            timeout=choice([0, 0, 0.4]),
            at_owner=at_owner,
            expected=self._chance(0.3),
            inner_ttl=choice([1.2, HOUR]) if self._chance(0.25) else 0,
            is_async=self._has_tasks and self._chance(0.5),
            takes_list=not at_owner and self._chance(0.3),
            has_tenants=self._chance(0.3),
            has_tag=self._chance(0.3),
            is_throttled=self._chance(0.25) and not self._fleet.has_older_worker,
        )

    def _draw_fate(self, function: Function) -> Fate:
        outcomes = ["result", "error", "error", "error", "unkept"]
        if function.expected:
            outcomes += ["expected"] * 2
        if self._chance(0.5):
            return Fate(self._random.choice(outcomes), WELL.seconds)
        return Fate(self._random.choice([*outcomes, "result", "result"]), self._random.uniform(0.2, 2))

    def _draw_troubles(self, function: Function) -> list[Trouble]:
        uniform = self._random.uniform
        since = uniform(0, 2)
        if self._chance(0.3):  # it hangs early, so that there is time to see the recovery
            return [Trouble(since, since + 1.6, Fate("result", HOUR))]
        troubles = []
        while since < TROUBLE_ENDS:
            until = min(since + uniform(0.5, 3.5), TROUBLE_ENDS)
            troubles.append(Trouble(since, until, self._draw_fate(function)))
            since = until + uniform(0, 1.5)
        return troubles

    def _add(self, function: Function) -> None:
        self.functions.append(function)
        workers = range(self._fleet.workers)
        if self._fleet.has_older_worker and self._chance(0.7):
            workers = workers[:-1]
        tenants = TENANTS if function.has_tenants else ("",)
        items = range(1 if function.has_tenants and not function.takes_list else 2)
        for key in (Key(function.name, item, tenant) for item in items for tenant in tenants):
            self.troubles[key] = self._draw_troubles(function)
            self._add_reads(function, key, workers)
            self._add_writes(function, key, workers)

    def _add_reads(self, function: Function, key: Key, workers: range) -> None:
        choice = self._random.choice
        verbs = ["call"] if function.takes_list else ["call", "call", "lookup", "lookup", "lookup", "peek"]
        at = self._random.uniform(0, 0.5)
        while at < SECONDS:
            keys = [key]
            if function.takes_list and self._chance(0.3):
                keys.append(key._replace(item=1 - key.item))
            self.visits.append(Visit(at, choice(workers), choice(verbs), keys, times=choice([1, 1, 2])))
            if self._chance(0.8):  # otherwise two visits come together
                at += self._random.uniform(0, 0.8)

    def _add_writes(self, function: Function, key: Key, workers: range) -> None:
        choice = self._random.choice
        uniform = self._random.uniform
        for _ in range(choice([0, 0, 1, 2])):
            self.visits.append(Visit(uniform(1, TROUBLE_ENDS), choice(workers), "invalidate", [key]))
        if function.takes_list:
            return
        for _ in range(choice([0, 0, 1, 2])):
            at = uniform(1, TROUBLE_ENDS)
            for _ in range(choice([1, 3, 5])):
                fate = Fate(choice(["result", "result", "error"]), choice([WELL.seconds, uniform(0.3, 1.8)]))
                self.visits.append(Visit(at, choice(workers), "refresh", [key], fate=fate))
                at += uniform(0, 0.3)

    def _add_crowd(self) -> None:
        """Add a function whose many keys take all threads for a while. Half of them have a stale result by then."""
        uniform = self._random.uniform
        self.functions.append(Function("crowd", ttl=1, load_timeout=5, stale=HOUR, timeout=1.2, at_owner=True))
        since = uniform(5, 7)
        for item in range(2 * THREADS * self._fleet.workers):
            key = Key("crowd", item)
            self.troubles[key] = [Trouble(since, since + 3, Fate("result", 3.5))]
            moments = [since + uniform(0, 0.5), since + uniform(1, 3)]
            if item % 2:
                moments.append(uniform(0, 3))
            self.visits += [Visit(at, self._random.randrange(self._fleet.workers), "lookup", [key]) for at in moments]
