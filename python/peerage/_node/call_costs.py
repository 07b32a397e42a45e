"""Measures the time that peerage adds to calls that are not local hits, in order to compute the net gain of caching.

    |------------------------------ a miss ------------------------------|
    | ask the owner |------------- the run -------------| pack and store |
                       |following|      |preparing|        |deferred|

A few calls are timed as a whole, minus their runs. The three parts in the last row are measured in every call.
"""

from __future__ import annotations

from contextvars import ContextVar
from time import perf_counter

from .._base.greenlets import restore

KEPT = 32  # this many calls are timed at first, and this many of the latest timings are kept
TIME_EVERY = 61  # a prime, so that the timed calls don't align with a periodic pattern of the application
TIMINGS_MIN = 5  # the first call may import modules, start the node and dial other workers
# The time of a run includes about this much for reading the clock and for the cold caches of the CPU. The first runs
# also find the interpreter cold. Without this allowance, a function that does nothing would seem to be worth caching.
CLOCK_S = 2e-6
COLD_S = 5e-6
COLD_RUNS = 8

Timing = tuple[float, int]  # the seconds for each key of a call, and the number of its keys

timed_call: ContextVar[TimedCall | None] = ContextVar("peerage.timed_call", default=None)


class CallCosts:
    """Holds the timings of one function or view. It takes no lock, so concurrent threads may lose a timing."""

    following = 0.0  # the seconds within runs that peerage spent on tracking their queries
    preparing = 0.0  # the seconds within runs that it spent on process-wide work, such as reading a catalog
    deferred = 0.0  # the seconds of the lazy queries that ran only when their results were serialized
    misses: tuple[Timing, ...] = ()
    fetches: tuple[Timing, ...] = ()  # the timings of hits from another worker or Redis
    _calls = 0

    def time_call(self) -> TimedCall | None:
        """Count a call, and start timing it if it is sampled. The caller must then `end` the returned object."""
        calls = self._calls + 1
        self._calls = calls
        if calls % TIME_EVERY and calls > KEPT:
            return None
        return TimedCall(self)

    def add_timing(self, timing: Timing, *, is_miss: bool) -> None:
        if is_miss:
            self.misses = timing, *self.misses[: KEPT - 1]
        else:
            self.fetches = timing, *self.fetches[: KEPT - 1]

    def not_of_function(self, runs: int) -> float:
        """Return the seconds within `runs` runs that are neither the function's work nor a cost of caching it."""
        return self.preparing + runs * CLOCK_S + min(runs, COLD_RUNS) * COLD_S

    def add_deferred(self, seconds: float) -> None:
        """Count a part of the serialization as the function's own work."""
        self.deferred += seconds
        if (call := timed_call.get()) is not None:
            call.note_work(self, seconds)


class TimedCall:
    """Times one call, apart from the work of its function."""

    def __init__(self, costs: CallCosts) -> None:
        self._costs = costs
        self._token = timed_call.set(self)
        self._work: list[tuple[float, float]] = []  # when each piece of the function's work ended, and its seconds
        self._began = perf_counter()
        self._has_ended = False

    def note_work(self, costs: CallCosts, seconds: float) -> None:
        """Record that a function has worked for `seconds` until now, including the runs of its recursive calls."""
        if costs is self._costs and not self._has_ended:
            now = perf_counter()
            while self._work and self._work[-1][0] - self._work[-1][1] / 2 > now - seconds:
                self._work.pop()
            self._work.append((now, seconds))

    def end(self, *, is_hit: bool, keys: int = 1) -> None:
        """Keep the timing, unless the call has only waited for another caller's run."""
        added = perf_counter() - self._began - sum(seconds for _, seconds in self._work)
        self._has_ended = True  # a task that the function has started may keep this object
        restore(self._token)
        if self._work or is_hit:
            self._costs.add_timing((max(added, 0.0) / keys, keys), is_miss=bool(self._work))


def median(timings: tuple[Timing, ...]) -> float | None:
    """Return the median seconds per key, or None if too few calls were timed."""
    keys_left = sum(keys for _, keys in timings) / 2
    if len(timings) >= TIMINGS_MIN:
        for seconds, keys in sorted(timings):
            keys_left -= keys
            if keys_left <= 0:
                return seconds
    return None
