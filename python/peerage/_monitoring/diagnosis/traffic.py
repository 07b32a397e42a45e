"""Reports the requests of this process to one origin (native/core/http/counts.h), and adds up those of a fleet.

A request has one outcome. Unless it is a hit, it also has one reason: the `detail` of its `Cache-Status`, or one of
those in origins.py. A fetch that was sent counts as a function's run does, so the same rules say whether an origin
fails. One that a throttle has refused is no run, and only those rules count it as a failure.
"""

from __future__ import annotations

import time
from collections import Counter, deque
from collections.abc import Sequence
from typing import TYPE_CHECKING, NamedTuple, TypedDict

from ..._node.usage import Totals, Usage
from . import failures

if TYPE_CHECKING:
    from ..._keys.keys import Names
    from ..._native import Counts

DETAIL = "detail: "  # begins the note of a response that was not stored

# The outcomes of the requests that are no hits.
ANSWERED = "answered"  # by the upstream, without a failure
FAILED = "failed"
HIDDEN = "stale"  # a stale response has hidden a failure or a refusal
REFUSED = "refused"  # peerage has not sent it
CANCELLED = "cancelled"  # its caller has left
OUTCOMES = ANSWERED, FAILED, HIDDEN, REFUSED, CANCELLED
_FIRST_OUTCOME = 3  # the number of the first of them in `enum http_outcome`

HANG_S = 4.0  # a request that waits this long hangs; a monitor learns of that up to six seconds later
HANG_USUAL_TIMES = 3  # a slow upstream hangs only after this many times its usual duration
LONG_S = 10.0  # the limit if fewer than SEVERAL requests wait, and the upstream answers others
SEVERAL = 3


class Requests(NamedTuple):
    """The requests with one outcome and one reason."""

    outcome: str
    reason: str
    total: int
    recent: int  # how many of them are in the steps that the dashboard shows
    ago_seconds: float  # the time since the last one


class TrafficRow(TypedDict):
    """What one worker knows about one kind of request to an origin. The first row has the counts of all kinds."""

    requests: list[Requests]
    broken: int  # the streams that have broken off after their request was counted
    passed: tuple[int, int, float]  # the number, failures and seconds of the fetches that were not for the cache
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


class _Step(NamedTuple):
    number: int
    requests: Counter[tuple[int, str]]
    refusals: int


class Traffic(Usage):
    """The usage of an origin. The engine counts, and `totals` copies its counts into the fields."""

    __slots__ = ("_counts", "_refusals", "_stepped", "_steps")

    def __init__(self, names: Names, origin: str, counts: Counts) -> None:
        super().__init__(names, origin)
        self._counts = counts
        self.reset()

    def reset(self) -> None:
        """Forget the counts. A forked child calls this, because it has inherited its parent's."""
        self._counts.reset()
        self.notes = {}
        self.last_failure = self.last_fault = self.last_refusal = None
        self._stepped: Counter[tuple[int, str]] = Counter()  # the requests that earlier steps have counted
        self._steps: deque[_Step] = deque()
        self._refusals = 0  # in this step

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
        self.note_failure(cause, now := time.monotonic())
        self._refusals += self.last_refusal == now
        return failures.name_of(cause)

    def refusals_by_step(self) -> dict[float, int]:
        return {step.number: step.refusals for step in list(self._steps)}

    def take_longest(self) -> float:
        return self._counts.take_longest()

    def run_starts(self) -> list[float]:
        now = time.monotonic()
        return [now - age_s for age_s in self._counts.open_ages()]

    def end_step(self, number: int, kept: int) -> None:
        """End a time step, which gets the requests since the last one. Keep only the last `kept` steps."""
        counted = Counter({(outcome, reason): total for outcome, reason, total, _ in self._counts.tallies()})
        if (new := counted - self._stepped) or self._refusals:
            self._steps.append(_Step(number, new, self._refusals))
            self._refusals = 0
            self._stepped = counted
        while self._steps and not number - kept < self._steps[0].number <= number:
            self._steps.popleft()

    def describe(self) -> list[TrafficRow]:
        """Return a row for each kind of request. The previous release takes those for the rows of several workers."""
        recent: Counter[tuple[int, str]] = Counter()
        for step in list(self._steps):
            recent.update(step.requests)
        requests = [
            Requests(OUTCOMES[outcome - _FIRST_OUTCOME], reason, total, recent[outcome, reason], ago_s)
            for outcome, reason, total, ago_s in self._counts.tallies()
        ]
        now = self.read()
        rows = [_IDLE | kind for kind in self._counts.kinds() or [{}] * bool(requests or now.hits or now.waited)]
        for first in rows[:1]:
            first.update(requests=requests, broken=now.broken, passed=now.passed)
        return rows


_IDLE = TrafficRow(
    requests=[],
    broken=0,
    passed=(0, 0, 0.0),
    waiting=0,
    overdue=0,
    given_up=0,
    oldest_seconds=0.0,
    silent_seconds=0.0,
    heard_ago_seconds=None,
    usual_seconds=0.0,
    slowest_seconds=0.0,
)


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
