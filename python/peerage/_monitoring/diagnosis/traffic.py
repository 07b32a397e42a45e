"""Counts the requests of this process to one origin (http/_caching/origin_counts.py), and adds up those of a fleet.

A request has one outcome. Unless it is a hit, it also has one reason: the `detail` of its `Cache-Status`, or one of
those in origins.py. A fetch that was sent counts as a function's run does, so the same rules say whether an origin
fails. One that a throttle has refused is no run, and only those rules count it as a failure.

A hang must show before its timeouts do. So each worker also reports for how long the upstream has been silent: since
the oldest request that still waits, or since the first of a series of requests that have given up waiting.
"""

from __future__ import annotations

import math
import time
from collections import Counter, deque
from collections.abc import Sequence
from typing import TYPE_CHECKING, NamedTuple, Protocol, TypedDict

from ..._node.usage import Usage

if TYPE_CHECKING:
    from ..._keys.keys import Names

# The outcomes of the requests that are no hits.
ANSWERED = "answered"  # by the upstream, without a failure
FAILED = "failed"
HIDDEN = "stale"  # a stale response has hidden a failure or a refusal
REFUSED = "refused"  # peerage has not sent it
CANCELLED = "cancelled"  # its caller has left
OUTCOMES = ANSWERED, FAILED, HIDDEN, REFUSED, CANCELLED

HANG_S = 4.0  # a request that waits this long hangs; a monitor learns of that up to six seconds later
HANG_USUAL_TIMES = 3  # a slow upstream hangs only after this many times its usual duration
LONG_S = 10.0  # the limit if fewer than SEVERAL requests wait, and the upstream answers others
SEVERAL = 3
GIVEN_UP_S = 0.5  # a request that has ended sooner without a response has not waited in vain
SERIES_GAP_S = 6.0  # a series of requests that have given up ends after this long without one
USUAL_FETCHES = 31  # the usual duration is the median of this many fetches


class OpenFetch(Protocol):
    """A fetch that has not ended. Like all times in this file, `since` comes from `time.monotonic`."""

    since: float

    @property
    def unanswered_s(self) -> float: ...


class Requests(NamedTuple):
    """The requests with one outcome and one reason."""

    outcome: str
    reason: str
    total: int
    recent: int  # how many of them are in the steps that the dashboard shows
    ago_seconds: float  # the time since the last one


class TrafficRow(TypedDict):
    """What one worker knows about an origin, beyond what it would know about a function."""

    requests: list[Requests]
    broken: int  # the streams that have broken off after their request was counted
    passed: tuple[
        int, int, float
    ]  # the number, the failures and the seconds of the fetches that were not for the cache
    waiting: int  # the requests that were sent to the upstream, and are not answered yet
    overdue: int  # those of them that are older than HANG_S
    given_up: int  # the requests that have given up waiting, in the present series
    oldest_seconds: float  # the age of the oldest waiting request
    silent_seconds: float
    heard_ago_seconds: float | None  # since the last response with any status
    usual_seconds: float  # the median duration of the successful fetches
    slowest_seconds: float  # the longest successful fetch in the recent steps


class Hang(TypedDict):
    """How an origin keeps its callers waiting."""

    seconds: float
    waiting: int
    is_total: bool  # it has answered no other request meanwhile
    is_serious: bool


class _Series(NamedTuple):
    """Requests that have waited in vain, with no response between them."""

    since: float = math.inf
    until: float = -math.inf
    requests: int = 0


class _Step(NamedTuple):
    number: int
    requests: Counter[tuple[str, str]]
    slowest_s: float
    refusals: int


class Traffic(Usage):
    """The usage of an origin."""

    __slots__ = (
        "_broken",
        "_durations",
        "_heard_at",
        "_last_at",
        "_passed",
        "_refusals",
        "_requests",
        "_series",
        "_slowest_s",
        "_stepped",
        "_steps",
        "fetches",
    )

    def __init__(self, names: Names, origin: str) -> None:
        super().__init__(names, origin)
        self.fetches: set[OpenFetch] = set()
        self.reset()

    def reset(self) -> None:
        """Forget the counts. A forked child calls this, because it has inherited its parent's."""
        self._last_at: dict[tuple[str, str], float] = {}
        self._requests: dict[tuple[str, str], int] = {}  # by outcome and reason
        self._stepped: Counter[tuple[str, str]] = Counter()  # the part of those that earlier steps have counted
        self._steps: deque[_Step] = deque()
        self._refusals = 0  # in this step
        self._broken = 0
        self._passed = 0, 0, 0.0
        self._heard_at: float | None = None
        self._series = _Series()
        self._durations: deque[float] = deque(maxlen=USUAL_FETCHES)
        self._slowest_s = 0.0  # in this step

    def count_wait(self) -> None:
        """Count a request that has got the response of another caller's fetch."""
        self.answers["load"] += 1
        self.waited += 1

    def count_request(self, outcome: str, reason: str, *, has_raised: bool = False) -> None:
        """Count a request that was no hit."""
        kind = outcome, reason
        self._last_at[kind] = time.monotonic()
        self._requests[kind] = self._requests.get(kind, 0) + 1
        if has_raised:
            self.errors += 1
        else:
            self.answers["load"] += 1

    def count_fetch(self, fetch: OpenFetch, *, is_good: bool) -> None:
        """Count a fetch that was sent and has ended. The caller counts its failure, if it has one."""
        now = time.monotonic()
        took_s = now - fetch.since
        self.runs += 1
        self.seconds += took_s
        self.longest = max(self.longest, took_s)
        if is_good:
            self.note_success(now, now)
            self._durations.append(took_s)
            self._slowest_s = max(self._slowest_s, took_s)
        if (unanswered_s := fetch.unanswered_s) >= GIVEN_UP_S:
            earlier = self._series_before(now - unanswered_s)
            self._series = _Series(min(earlier.since, now - unanswered_s), now, earlier.requests + 1)
        elif not unanswered_s:
            self._heard_at = now
            self._series = _NO_SERIES

    def count_refusal(self, kind: type[BaseException]) -> None:
        """Count a fetch that a throttle has refused with this class of exception."""
        self._refusals += 1
        self.note_failure(kind, time.monotonic())

    def refusals_by_step(self) -> dict[float, int]:
        return {step.number: step.refusals for step in list(self._steps)}

    def note_passed(self, fetch: OpenFetch, *, has_failed: bool) -> None:
        """Note that a counted fetch was not for the cache, so that the verdict on the reads can leave it out."""
        runs, failed, seconds = self._passed
        self._passed = runs + 1, failed + has_failed, seconds + time.monotonic() - fetch.since

    def count_broken_stream(self, kind: type[BaseException]) -> None:
        self._broken += 1
        self.count_failed_run(kind, time.monotonic())

    def _series_before(self, moment: float) -> _Series:
        return self._series if moment <= self._series.until + SERIES_GAP_S else _NO_SERIES

    def run_starts(self) -> list[float]:
        return [fetch.since for fetch in list(self.fetches)]

    def end_step(self, number: int, kept: int) -> None:
        """End a time step, which gets the requests since the last one. Keep only the last `kept` steps."""
        counted = Counter(self._requests.copy())
        if (new := counted - self._stepped) or self._refusals:
            self._steps.append(_Step(number, new, self._slowest_s, self._refusals))
            self._refusals = 0
            self._stepped = counted
            self._slowest_s = 0.0
        while self._steps and not number - kept < self._steps[0].number <= number:
            self._steps.popleft()

    def describe(self) -> TrafficRow:
        now = time.monotonic()
        steps = list(self._steps)
        recent: Counter[tuple[str, str]] = Counter()
        for step in steps:
            recent.update(step.requests)
        waits_s = [wait_s for fetch in list(self.fetches) if (wait_s := fetch.unanswered_s)]
        oldest_s = max(waits_s, default=0.0)
        series = self._series_before(now - oldest_s)
        silent_s = max(oldest_s, (now if waits_s else series.until) - series.since)
        heard_ago_s = None if self._heard_at is None else round(now - self._heard_at, 3)
        durations_s = sorted(self._durations.copy()) or [0.0]
        return TrafficRow(
            requests=[
                Requests(*kind, total, recent[kind], round(now - self._last_at.get(kind, now), 3))
                for kind, total in self._requests.copy().items()
            ],
            broken=self._broken,
            passed=self._passed,
            waiting=len(waits_s),
            overdue=sum(wait_s >= HANG_S for wait_s in waits_s),
            given_up=series.requests,
            oldest_seconds=round(oldest_s, 3),
            silent_seconds=round(silent_s, 3),
            heard_ago_seconds=heard_ago_s,
            usual_seconds=round(durations_s[len(durations_s) // 2], 3),
            slowest_seconds=round(max([self._slowest_s, *(step.slowest_s for step in steps)]), 3),
        )


_NO_SERIES = _Series()


def _requests_of(workers: Sequence[TrafficRow]) -> list[Requests]:
    """Return the requests of all workers, which JSON has turned into lists."""
    return [Requests._make(each[: len(Requests._fields)]) for worker in workers for each in worker["requests"]]


def count_by(workers: Sequence[TrafficRow], name: str, count: str = "total") -> dict[str, int]:
    """Return the "total" or "recent" requests for each "outcome" or "reason", the commonest first."""
    counts: Counter[str] = Counter()
    for each in _requests_of(workers):
        counts[getattr(each, name)] += getattr(each, count)
    return commonest_first(counts)


def commonest_first(counts: dict[str, int]) -> dict[str, int]:
    """Return the counts that are not zero, the greatest first."""
    return dict(sorted((item for item in counts.items() if item[1]), key=lambda item: (-item[1], item[0])))


def reason_ago_s(workers: Sequence[TrafficRow], reason: str) -> float | None:
    """Return the seconds since the last request with this reason."""
    return min((each.ago_seconds for each in _requests_of(workers) if each.reason == reason), default=None)


def silence_s(workers: Sequence[TrafficRow]) -> float:
    """Return for how long requests have waited while no worker has got a response."""
    heard_s = [each["heard_ago_seconds"] for each in workers if each["heard_ago_seconds"] is not None]
    return min([max((each["silent_seconds"] for each in workers), default=0.0), *heard_s])


def hang_of(workers: Sequence[TrafficRow]) -> Hang | None:
    """Return how an origin hangs, or None. While it answers some requests, a wait must be far longer than theirs."""
    if not workers:
        return None
    silent_s = silence_s(workers)
    if silent_s >= max(HANG_S, HANG_USUAL_TIMES * max(each["usual_seconds"] for each in workers)):
        waiting = sum(each["waiting"] for each in workers)
        is_serious = waiting + sum(each["given_up"] for each in workers) >= SEVERAL
        return Hang(seconds=silent_s, waiting=waiting, is_total=True, is_serious=is_serious)
    overdue = sum(each["overdue"] for each in workers)
    oldest_s = max(each["oldest_seconds"] for each in workers)
    slowest_s = max(each["slowest_seconds"] for each in workers)
    if oldest_s >= max(HANG_S if overdue >= SEVERAL else LONG_S, 2 * slowest_s):
        return Hang(seconds=oldest_s, waiting=overdue, is_total=False, is_serious=False)
    return None
