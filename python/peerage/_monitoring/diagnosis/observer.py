"""Observes one function in one worker: the arguments of its runs, its cached callers, and what a call costs.

All of that is sampled, so that it adds little to a miss. Costs come from a few real calls (_node/timings.py). No work
is repeated in order to measure it: the application would notice a further call of `vary` or `__cache_key__`, and the
store would count a further hit.
"""

from __future__ import annotations

import weakref
from collections import Counter, deque
from collections.abc import Sequence

from ..._keys.call_keys import Call
from ..._keys.key_values import has_row
from ..._node.timings import Timings
from ..._node.usage import Usage, usages_running
from . import cures
from .rows import Subject, WorkerRow
from .samples import SAMPLE_EVERY, SAMPLES, Samples
from .unhit import Detector

CALLERS_KEPT = 64  # the callers of this many latest sampled runs are remembered
FIRST_TIMED = 64  # this many first hits are timed. Only the latest timings are kept, so those of a cold start drop out
TIMED = 8  # this many hits are timed at each sampled run, and in each time step of the statistics
TIMINGS_MIN = 8


class Observer:
    """Holds the samples of one function. `parameters` names the parameters in its keys, in key order."""

    def __init__(self, detector: Detector, usage: Usage, timings: Timings, parameters: Sequence[str]) -> None:
        self._detector = detector
        self._usage = usage
        self._timings = timings
        self.samples = Samples(parameters)
        self._runs = 0
        self._sample_at = 1
        self._callers: deque[tuple[weakref.ref[Usage], ...]] = deque(maxlen=CALLERS_KEPT)  # the nearest first
        usage.observer = self
        timings.time_hits(FIRST_TIMED)

    def note_miss(self, call: Call) -> None:
        """Record a call whose function has run because no result was cached."""
        if call.variant.has_digest:
            self._check_variants(call.text)
        if self.count_run():
            self.sample(call.text)

    def count_run(self) -> bool:
        """Count a run, and return whether it should be sampled."""
        self._runs += 1
        return self._runs >= self._sample_at

    def sample(self, key_text: bytes) -> None:
        """Record the arguments and callers of the latest run, and check periodically whether the function has hits."""
        runs = self._runs
        if runs < SAMPLES:
            self._sample_at = runs + 1
        else:
            self._sample_at = runs + SAMPLE_EVERY - runs % SAMPLE_EVERY
        if self.samples.wants_hits:
            self.samples.mark(self._usage.totals().hits, runs)
        self.samples.add(key_text)
        self._callers.append(tuple(map(weakref.ref, usages_running())))
        if runs > SAMPLES or not runs % SAMPLE_EVERY:
            self.time_again()
            self._detector.check_runs(self._usage, runs)

    def time_again(self) -> None:
        """Request timings of a few more hits, so that the estimates track changes in the arguments or results."""
        self._timings.time_hits(TIMED)

    def _check_variants(self, key_text: bytes) -> None:
        """Report a function whose records or rows keep differing in something that is not among their fields."""
        usage = self._usage
        if usage.is_reported or not self._detector.keeps_varying(usage, key_text):
            return
        # If a cached caller already answers the repeated calls, a different key would not bring more hits.
        if usage.totals().hits or not self._find_absorbing([*map(weakref.ref, usages_running())]):
            usage.report(f"{usage.label}() {self._describe_variants(key_text)}")

    def _describe_variants(self, key_text: bytes) -> str:
        if not has_row(key_text):
            return (
                "keeps running for records with equal fields, because their other attributes differ. If that is a "
                "timestamp, a random id, a counter or a client's cookie, give their class a __cache_key__()"
            )
        cure = cures.PASS_ID
        if not self._usage.tables:  # a row with `__cache_key__` would add a dependency on its busy table
            cure += ", or give its class a __cache_key__()"
        return (
            "keeps running for the same row, because a column or attribute keeps changing. "
            f"If the result does not depend on that, {cure}"
        )

    def describe(self, row: WorkerRow) -> None:
        """Write what the samples show into the function's row, which has its counts already."""
        row["sampled"] = self.samples.describe(self._usage.totals().hits, self._runs)
        self._describe_callers(row)
        self._describe_cost(row)

    def _describe_callers(self, row: WorkerRow) -> None:
        runs = list(self._callers)
        absorbing = Counter(caller for callers in runs if (caller := self._find_absorbing(callers)))
        if absorbing:
            subject = Subject.of(absorbing.most_common(1)[0][0].tally)
            row["caller"] = subject.name or f"a loader of {subject.cache}"
            row["absorbed"] = round(row["runs"] * absorbing.total() / len(runs))

    def _find_absorbing(self, callers: Sequence[weakref.ref[Usage]]) -> Usage | None:
        """Return the nearest of a run's cached callers that answers most of its own calls from the cache."""
        for reference in callers:
            caller = reference()
            if caller is not None and caller.is_dependent:
                return None  # this caller reruns when one result of this function is invalidated, and reuses the rest
            if caller is not None and caller is not self._usage and caller.totals().hits > caller.runs:
                return caller
        return None

    def _describe_cost(self, row: WorkerRow) -> None:
        """Estimate the time that all requests spent on building keys and copying results."""
        keys, copies = self._timings.read()
        if len(keys) >= TIMINGS_MIN:
            requests = row["requests"]
            row["timed"] = requests
            row["key_seconds"] = requests * _median(keys)
            if len(copies) >= TIMINGS_MIN:
                row["copy_seconds"] = requests * _median(copies)


def _median(seconds: list[float]) -> float:
    """Return the median timing. Unlike the mean, it ignores a call during which the process had to wait for the CPU."""
    return sorted(seconds)[len(seconds) // 2]
