"""Derives from a history what is certain about one key.

The records show when a function began and ended, but not when peerage decided on the run or stored its outcome. So each
such moment has an earliest and a latest time, and a judge uses the one that is in peerage's favour.
"""

from __future__ import annotations

import math
from collections import defaultdict
from typing import NamedTuple

from shielding.history import Call, Function, History, Key, Period, Run

ROUNDING = 0.002  # the engine counts whole milliseconds
# The sentence of docs/concepts/guarantees.md that allows `latest_expiry` to add a stall.
STALLED_REFRESH_QUOTE = (
    "If a worker stalls during a `refresh`, the backup may keep that result fresh for longer, "
    "by the length of the stall"
)


class Stored(NamedTuple):
    """A result that the fleet must have, and the times until which it is certainly fresh, and fresh or stale."""

    run: Run
    fresh_until: float
    usable_until: float


class Timeline:
    """The calls and runs of one key, in the order of their beginnings."""

    def __init__(self, history: History, function: Function, key: Key, runs: list[Run], calls: list[Call]) -> None:
        self.history = history
        self.function = function
        self.key = key
        self.runs = sorted(runs, key=lambda run: run.began)
        self.calls = sorted(calls, key=lambda call: call.began)
        self.others: dict[Key, Timeline] = {}
        self.run_named = {run.name: run for run in runs}
        self.call_named = {call.name: call for call in calls}
        self.reads = [call for call in self.calls if call.verb in ("call", "lookup")]
        self.refreshes = [call for call in self.calls if call.verb == "refresh"]
        self.invalidations = [call for call in self.calls if call.verb == "invalidate"]
        self.results = sorted((run for run in runs if run.outcome == "result"), key=lambda run: run.ended)
        self.failures = [run for run in self.runs if run.outcome == "error"]
        self.receivers: dict[str, list[Call]] = defaultdict(list)  # by the name of a run
        for call in self.calls:
            self.receivers[call.run].append(call)
        self.own_runs: dict[str, list[Run]] = defaultdict(list)  # by the name of a call; also those for other keys
        for run in history.runs:
            if run.call in self.call_named and not function.at_owner:
                self.own_runs[run.call].append(run)
        self._requested = {run.name: self._earliest_request(run) for run in runs}
        self._settled = {run.name: self._latest_settling(run) for run in runs}
        self.removals: list[Period] = [*self.invalidations]
        for run in runs:
            if run.outcome in ("expected", "unkept"):
                self.removals.append(Period(run.ended, history.after(self.settled(run))))

    def _earliest_request(self, run: Run) -> float:
        if run.call in self.call_named:
            return self.call_named[run.call].began
        moment = self.history.before(run.began)
        return min([moment, *(call.began for call in self.calls if call.overlaps(moment, run.began))])

    def _latest_settling(self, run: Run) -> float:
        after = self.history.after
        first_answer = min((call.ended for call in self.receivers[run.name]), default=math.inf)
        if not self.history.is_alone:
            first_answer = after(first_answer)
        return min(first_answer, after(after(run.ended)))

    def requested(self, run: Run) -> float:
        """Return the earliest time at which the call that has led to a run may have begun."""
        return self._requested[run.name]

    def first_requested(self, run: Run) -> float:
        """Return the same, but for the failed run that a waiting caller repeats, if there may be one."""
        repeated = [other for other in self.failures if self.decided(run) <= other.ended <= run.began]
        return min(map(self.requested, [run, *repeated]))

    def decided(self, run: Run) -> float:
        """Return the earliest time at which peerage may have decided to start a run."""
        return max(self.requested(run), self.history.before(run.began))

    def settled(self, run: Run) -> float:
        """Return the latest time at which a run has ended for all workers, and its lifetime has begun."""
        return self._settled[run.name]

    def earliest_expiry(self, run: Run) -> float:
        return min(run.ended + self.function.ttl, run.inner_expiry)

    def latest_expiry(self, run: Run) -> float:
        expiry = self.settled(run) + self.function.ttl + ROUNDING
        # A refresh sends the stored result to the backup again, and a stall may hold that message back.
        for stall in self.history.stalls:
            if stall.overlaps(run.ended, expiry) and self.has_refresh(stall.began, stall.ended):
                expiry += stall.ended - stall.began
        return expiry

    def may_be_late(self, run: Run, moment: float, times: int = 1) -> bool:
        """Return whether a run may have outlasted so many times `load_timeout` at this moment."""
        return moment + ROUNDING >= self.decided(run) + times * self.function.load_timeout

    def may_be_running(self, call: Call, moment: float) -> bool:
        """Return whether a call may be busy with a run. With `at_owner`, a caller gets one if no thread takes it."""
        if not self.function.at_owner:
            return bool(self.own_runs[call.name])
        return any(run.worker == call.worker and call.began <= run.began <= moment <= run.ended for run in self.runs)

    def awaited_runs(self, call: Call) -> list[Run]:
        """Return the runs that `timeout` does not limit. A refresh for a tenant waits for its run, even with
        `at_owner`. Such a run does not know its call, so it is taken to be its worker's next one."""
        if not (self.function.at_owner and self.function.has_tenants and call.verb == "refresh"):
            return self.own_runs[call.name]
        return [run for run in self.runs if run.worker == call.worker and call.began <= run.began <= call.ended][:1]

    def has_removal(self, since: float, until: float) -> bool:
        return any(removal.overlaps(since, until) for removal in self.removals)

    def has_refresh(self, since: float, until: float) -> bool:
        return any(refresh.overlaps(since, until) for refresh in self.refreshes)

    def stored(self, since: float, until: float) -> Stored | None:
        """Return the last result that was stored before this period, unless a removal may have come until its end."""
        run = next((run for run in reversed(self.results) if self.settled(run) < since), None)
        if run is None:
            return None
        # Of concurrent runs, any may be the one whose result stays.
        began = self.requested(run)
        rivals = [other for other in self.results if self.settled(other) >= began and other.ended <= until]
        if self.has_removal(began, until):
            return None
        expiry = min(map(self.earliest_expiry, rivals))
        return Stored(run, expiry, expiry + self.function.stale)

    def has_succeeded(self, refresh: Call) -> bool:
        """Return whether a refresh has certainly succeeded. One that fails may return a stored result."""
        if refresh.outcome != "result":
            return False
        if own := self.own_runs[refresh.name]:
            return own[-1].outcome in ("result", "unkept")
        if 0 < self.function.timeout <= refresh.ended - refresh.began + ROUNDING:
            return False
        return not any(run.ended <= refresh.ended and self.settled(run) >= refresh.began for run in self.failures)


def timelines_of(history: History) -> list[Timeline]:
    """Split a history by its keys."""
    functions = {function.name: function for function in history.functions}
    runs = defaultdict(list)
    calls = defaultdict(list)
    for run in history.runs:
        for key in run.keys:
            runs[key].append(run)
    for call in history.calls:
        calls[call.keys[0]].append(call)
    found = {key: Timeline(history, functions[key.function], key, runs[key], calls[key]) for key in sorted(calls)}
    for timeline in found.values():
        timeline.others = found
        if timeline.function.has_tenants:  # a refresh for any tenant removes the call's results for all
            shared = timeline.key._replace(tenant="")
            variants = [other for other in found.values() if other.key._replace(tenant="") == shared]
            timeline.removals += [refresh for other in variants for refresh in other.refreshes]
    return list(found.values())
