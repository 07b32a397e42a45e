"""Reports the requests of this process to one origin (native/core/http/counts.h), and adds up those of a fleet.

A request has one outcome. Unless it is a hit, it also has one reason: the `detail` of its `Cache-Status`, or one of
those in origins.py. A fetch that was sent counts like a run of a function. kinds.py judges the origin's health.
"""

from __future__ import annotations

import time
import weakref
from collections import Counter, deque
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, NamedTuple, TypedDict

from ..._node.usage import Totals, Usage
from . import failures

if TYPE_CHECKING:
    from ..._keys.keys import Names
    from ..._native import Counts

DETAIL = "detail: "  # the prefix of the note for a response that was not stored

# These are the outcomes of requests that are not hits.
ANSWERED = "answered"  # the upstream has answered without a failure
FAILED = "failed"
HIDDEN = "stale"  # a stale response has hidden a failure or a refusal
REFUSED = "refused"  # peerage has not sent the request
CANCELLED = "cancelled"  # the caller has given up
OUTCOMES = ANSWERED, FAILED, HIDDEN, REFUSED, CANCELLED
_FIRST_OUTCOME = 3  # the value of ANSWERED in `enum http_outcome`


class Requests(NamedTuple):
    """The requests with one outcome and one reason."""

    outcome: str
    reason: str
    total: int
    recent: int  # how many of them fall into the time steps that the dashboard shows
    ago_seconds: float  # the time since the last one


class TrafficRow(TypedDict):
    """What one worker knows about one kind of request to an origin. The first row has the counts of all kinds.

    The row has further fields, which only the engines read and write (native/binding/http_health.c)."""

    requests: list[Requests]
    broken: int  # the streams that have broken off after their request was counted
    passed: tuple[int, int, float]  # the count, failures and seconds of the fetches that bypassed the cache
    doubts: list[tuple[int, int, str]]  # see `Patterns.doubts` in http/_options/ttl_patterns.py
    kind: str  # the name of a model or a method
    is_model: bool
    is_stream: bool


FATES = "good", "declined", "rejected", "failed"  # the fields that count a kind's fetches, by `enum http_fate`
# A row may lack these fields: some are only in the first row, and the previous release does not send the others.
DEFAULTS: Any = {"requests": (), "broken": 0, "passed": (0, 0, 0), "doubts": (), "kind": ""}
DEFAULTS |= dict.fromkeys(("is_model", "is_stream", *FATES), 0)


class Reading(NamedTuple):
    """The totals of an origin, as `Counts.totals` returns them."""

    hits: int
    waited: int
    returned: int  # the other requests, unless they have raised
    raised: int
    runs: int
    failed: int
    failed_in_a_row: int
    seconds: float
    succeeded_ago_s: float | None
    broken: int
    passed: tuple[int, int, float]
    expired: int  # the misses with this cause that no owner has counted
    not_shared: int
    unstored: list[tuple[str, int]]
    has_stored: bool


class Traffic(Usage):
    """Holds the usage of an origin. The engine does the counting, and `totals` copies its counts into the fields."""

    __slots__ = ("_counts", "_stepped", "_steps", "doubters")

    def __init__(self, names: Names, origin: str, counts: Counts) -> None:
        super().__init__(names, origin)
        self._counts = counts
        self.doubters: weakref.WeakSet[Any] = weakref.WeakSet()  # the `Patterns` of its clients
        self.reset()

    def reset(self) -> None:
        """Forget the counts. A forked child calls this, because it has inherited its parent's."""
        self._counts.reset()
        self.notes = {}
        self.last_failure = self.last_fault = self.last_refusal = None
        self._stepped: Counter[tuple[int, str]] = Counter()  # the requests that earlier steps have counted
        self._steps: deque[tuple[int, Counter[tuple[int, str]]]] = deque()  # each step's number and requests

    def read(self) -> Reading:
        return Reading._make(self._counts.totals())

    def totals(self) -> Totals:
        now = self.read()
        self.answers.update(local=now.hits, load=now.waited + now.returned)
        self.waited = now.waited
        self.errors = now.raised
        self.runs = now.runs
        self.failed = now.failed
        self.failed_in_a_row = now.failed_in_a_row
        self.seconds = now.seconds
        self.last_success = None if now.succeeded_ago_s is None else time.monotonic() - now.succeeded_ago_s
        self.last_good_end = self.last_success
        self.notes.update({DETAIL + why: count for why, count in now.unstored})
        self.notes.update(expired=now.expired, not_shared=now.not_shared)
        return super().totals()

    def note_cause(self, cause: type[BaseException] | str) -> str:
        """Note the class or the status with which a fetch has failed or was refused, and return its name."""
        self.note_failure(cause, time.monotonic())
        return failures.name_of(cause)

    def take_longest(self) -> float:
        return self._counts.take_longest()

    def run_starts(self) -> list[float]:
        now = time.monotonic()
        return [now - age_s for age_s in self._counts.open_ages()]

    def end_step(self, number: int, kept: int) -> None:
        """End a time step, and assign to it the requests since the previous step. Keep only the last `kept` steps."""
        counted = Counter({(outcome, reason): total for outcome, reason, total, _ in self._counts.tallies()})
        if new := counted - self._stepped:
            self._steps.append((number, new))
            self._stepped = counted
        while self._steps and not number - kept < self._steps[0][0] <= number:
            self._steps.popleft()

    def describe(self) -> list[TrafficRow]:
        """Return a row for each kind of request. The previous release reads them as the rows of several workers."""
        recent: Counter[tuple[int, str]] = Counter()
        for _, of_step in list(self._steps):
            recent.update(of_step)
        requests = [
            Requests(OUTCOMES[outcome - _FIRST_OUTCOME], reason, total, recent[outcome, reason], ago_s)
            for outcome, reason, total, ago_s in self._counts.tallies()
        ]
        now = self.read()
        rows = [DEFAULTS | kind for kind in self._counts.kinds()]
        for first in rows[:1]:
            doubts = [doubt for patterns in self.doubters.copy() for doubt in patterns.doubts()]
            first.update(requests=requests, broken=now.broken, passed=now.passed, doubts=doubts)
        return rows


def _requests_of(workers: Sequence[TrafficRow]) -> list[Requests]:
    """Return the requests of all workers, which JSON has turned into lists."""
    return [Requests._make(each[: len(Requests._fields)]) for worker in workers for each in worker["requests"]]


def count_by(workers: Sequence[TrafficRow], name: str, count: str = "total") -> dict[str, int]:
    """Return the "total" or "recent" requests for each "outcome" or "reason", the commonest first."""
    counts: Counter[str] = Counter()
    for each in _requests_of(workers):
        counts[getattr(each, name)] += getattr(each, count)
    return commonest_first(counts)


def fates_of(row: Any) -> dict[str, int]:
    """Return the number of a kind's fetches by how they have ended."""
    return {fate: row[fate] for fate in FATES}


def commonest_first(counts: dict[str, int]) -> dict[str, int]:
    """Return the counts that are not zero, the greatest first."""
    return dict(sorted((item for item in counts.items() if item[1]), key=lambda item: (-item[1], item[0])))


def reason_ago_s(workers: Sequence[TrafficRow], reason: str) -> float:
    """Return the seconds since the last request with this reason, or 0 if there was none."""
    return min((each.ago_seconds for each in _requests_of(workers) if each.reason == reason), default=0.0)
