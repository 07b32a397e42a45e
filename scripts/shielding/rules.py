"""The judges of the nine rules in docs/concepts/guarantees.md.

A judge yields once for each case to which its rule applies: a Breach, or None if the rule was kept.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from typing import NamedTuple

from shielding.history import Call, Event, Run
from shielding.timeline import ROUNDING, Timeline

COARSE = 0.05  # a hit with more time left than this reads a coarse clock
HUNG_TIMES = 9  # a hung run may delay the recovery by so many times `load_timeout`


class Breach(NamedTuple):
    """An event that breaks a rule, because of what has happened between `since` and `until`."""

    event: Event
    complaint: str
    since: float
    until: float
    basis: Run | None = None  # the run because of which the event should have gone otherwise


Cases = Iterator[Breach | None]


def answers(key: Timeline) -> Iterator[tuple[Call, Run]]:
    """Yield each call that has got the outcome of one of the key's runs, with that run."""
    for call in key.calls:
        run = key.run_named.get(call.run)
        # A call for several ids may have got an exception because of another of them.
        if run and (call.outcome != "error" or set(call.keys[1:]).isdisjoint(run.keys)):
            yield call, run


def age(key: Timeline) -> Cases:
    function = key.function
    for call, run in answers(key):
        limit = key.settled(run)
        if run.outcome in ("error", "expected") and function.negative_ttl:
            limit += min(function.negative_ttl, run.retry_after) + ROUNDING
        if run.outcome == "result":
            limit = key.latest_expiry(run) + function.stale
        if call.began > limit:
            yield Breach(
                call, f"got the outcome of {run.name}, which was over by {limit:.3f}", run.began, call.ended, run
            )
        else:
            yield None


def retry(key: Timeline) -> Cases:
    """Find the tasks that have got an outcome again which is not kept.

    The messages of one event loop keep their order, so a task's next call can't overtake the end of its own run.
    """
    if not key.function.is_async:
        return
    for call, run in answers(key):
        first = key.call_named.get(run.call)
        is_kept = run.outcome == "result" or (run.outcome != "unkept" and key.function.negative_ttl)
        if is_kept or first is None or first.worker != call.worker or call.began <= first.ended:
            continue
        # It may have joined another task, whose answer was on its way.
        concurrent = [other for other in key.calls if other.overlaps(first.ended, call.began)]
        if all(other in (first, call) or other.worker != call.worker for other in concurrent):
            yield Breach(call, f"got the outcome of {run.name} again, without a run", run.began, call.ended, run)


def origin(key: Timeline) -> Cases:
    """Find the calls that have got something else than an outcome for their own key and tenant."""
    for call in key.calls:
        if call.run in key.run_named or call.outcome in ("open", "lost", "done", "miss"):
            continue
        if call.outcome == "error" and any(call.run in key.others[other].run_named for other in call.keys):
            continue
        if call.outcome == "timeout" and 0 < key.function.timeout <= call.ended - call.began + ROUNDING:
            continue
        yield Breach(call, "got no outcome of a run for its key", call.began, call.ended)


def order(key: Timeline) -> Cases:
    barriers = [call for call in key.invalidations if call.outcome == "done"]
    barriers += filter(key.has_succeeded, key.refreshes)
    barriers.sort(key=lambda call: call.began, reverse=True)
    for call, run in answers(key):
        barrier = next((barrier for barrier in barriers if barrier.ended < call.began), None)
        if barrier is None:
            continue
        if run.began < barrier.began:
            complaint = f"got the outcome of {run.name}, which began before the {barrier.verb} {barrier.name}"
            yield Breach(call, complaint, run.began, call.ended, run)
        else:
            yield None


def removal(key: Timeline) -> Cases:
    """Find the calls that have got an older result after a caller had got an outcome which removes it."""
    if not key.history.has_python:
        return
    for run in key.runs:
        if run.outcome not in ("expected", "unkept") or not key.receivers[run.name]:
            continue
        since = key.requested(run)
        if any(other is not run and other.began <= run.ended and key.settled(other) >= since for other in key.runs):
            continue  # of runs that overlap, any may decide
        returned = min(call.ended for call in key.receivers[run.name])
        for call, got in answers(key):
            if call.began <= returned:
                continue
            if got.outcome == "result" and got.ended < since:
                yield Breach(
                    call, f"got the result of {got.name}, which {run.name} has removed", since, call.ended, run
                )
            else:
                yield None


def run_beside_run(key: Timeline) -> Cases:
    for at, run in enumerate(key.runs):
        for other in key.runs[:at]:
            if other.ended <= run.began:
                continue
            since = min(key.first_requested(run), key.first_requested(other))
            if (
                key.may_be_late(other, run.began)
                or key.has_removal(since, run.began)
                or key.has_refresh(since, run.began)
            ):
                yield None
            else:
                yield Breach(run, f"started beside {other.name}", since, run.began, other)


def run_beside_result(key: Timeline) -> Cases:
    for run in key.runs:
        stored = key.stored(key.decided(run), run.began)
        if (
            not stored
            or key.has_refresh(key.requested(run), run.began)
            or key.has_removal(key.requested(run), run.began)
        ):
            continue
        if key.history.after(run.began) < stored.fresh_until - key.function.early:
            complaint = f"started beside the fresh result of {stored.run.name}"
            yield Breach(run, complaint, key.requested(stored.run), run.began, stored.run)
        else:
            yield None


def run_during_negative_ttl(key: Timeline) -> Cases:
    if not key.function.negative_ttl:
        return
    for failure in key.failures:
        yield None
        expiry = min(failure.ended + min(key.function.negative_ttl, failure.retry_after), failure.inner_expiry)
        for run in key.runs:
            if key.decided(run) <= key.settled(failure) or key.history.after(run.began) >= expiry:
                continue
            since = min(key.requested(failure), key.requested(run))
            is_replaced = any(other.ended <= run.began and key.settled(other) >= since for other in key.results)
            if not (is_replaced or key.has_removal(since, run.began) or key.has_refresh(since, run.began)):
                yield Breach(run, f"started during the negative_ttl of {failure.name}", since, run.began, failure)


def shielding(key: Timeline) -> Cases:
    for call in key.calls:
        if call.verb in ("refresh", "invalidate"):
            continue
        due = key.history.after(call.began)
        ended = min(call.ended, key.history.ended)
        stored = key.stored(call.began, min(due, ended))
        if not stored or stored.usable_until <= due:
            continue
        since = key.requested(stored.run)
        if ended > due and not (key.own_runs[call.name] and stored.fresh_until <= due):
            yield Breach(call, f"waited in spite of the result of {stored.run.name}", since, due, stored.run)
            continue
        if call.outcome == "timeout" and ended <= due:  # a stall has used up its time
            continue
        at_end = key.stored(call.began, ended)
        if call.outcome not in ("result", "open", "lost") and at_end and at_end.usable_until > key.history.after(ended):
            yield Breach(call, f"failed in spite of the result of {stored.run.name}", since, ended, stored.run)
        else:
            yield None


def flags(key: Timeline) -> Cases:
    for call, run in answers(key):
        if call.stale is None or run.outcome != "result":
            continue
        if call.stale and call.ttl_ms:
            yield Breach(call, "got a stale result with time left", run.began, call.ended, run)
        elif not call.stale and call.began + max((call.ttl_ms or 0) / 1000 - COARSE, 0) > key.latest_expiry(run):
            yield Breach(call, f"was told that {run.name} is fresh beyond its ttl", run.began, call.ended, run)
        else:
            yield None


def waiting(key: Timeline) -> Cases:
    after = key.history.after
    for call in key.calls:
        if call.verb == "peek" and min(call.ended, key.history.ended) > after(call.began):
            yield Breach(call, "waited, which a peek never does", call.began, after(call.began))
    if not key.function.timeout:
        return
    for call in key.reads + key.refreshes:
        due = after(call.began) + key.function.timeout
        for run in key.awaited_runs(call):
            if run.began <= after(due):
                due = after(run.ended) + max(due - run.began, 0)
        if min(call.ended, key.history.ended) > after(due):
            yield Breach(call, "waited beyond its timeout", call.began, after(due))
        else:
            yield None


def unserved_moments(key: Timeline) -> Iterator[tuple[Call, float]]:
    """Yield moments at which a call wanted a fresh result, and had none."""
    history = key.history
    for call in key.reads:
        run = key.run_named.get(call.run)
        last = history.before(min(call.ended, history.ended))
        is_expired = run is not None and call.began > key.latest_expiry(run)
        if (is_expired or last > call.began) and history.after(call.began) < history.ended:
            yield call, call.began
        if last > call.began and not key.may_be_running(call, last):
            yield call, last


def excused_until(key: Timeline) -> list[tuple[Run, float]]:
    """Return each run with the time until which no further run is due because of it."""
    found = []
    for run in key.runs:
        hanging_since = min(other.began for other in key.runs if other.ended >= run.began)
        given_up = run.began + HUNG_TIMES * key.function.load_timeout + run.began - hanging_since
        found.append((run, min(key.settled(run), key.history.after(given_up))))
    return found


def is_attended(key: Timeline, excuses: list[tuple[Run, float]], since: float, until: float) -> bool:
    """Return whether a run was under way in this period, or `negative_ttl` has forbidden one."""
    for run, limit in excuses:
        if run.began <= until and limit >= since:
            return True
        is_failure = run.outcome in ("error", "expected")
        if is_failure and run.ended <= until and key.settled(run) + key.function.negative_ttl >= since:
            return True
    return False


def recovery(key: Timeline) -> Cases:
    """Find the requests that have led to no run. That one good run is enough follows from `run_beside_result`."""
    excuses = excused_until(key)
    for call, moment in unserved_moments(key):
        since = key.history.before(moment)
        until = key.history.after(moment)
        if is_attended(key, excuses, since, until):
            yield None
            continue
        # Just then, a peek or another call of its worker may have been looking for a fresh result.
        concurrent = [other for other in key.calls if other.overlaps(moment, call.ended)]
        fetching = [other for other in concurrent if other.worker == call.worker and other.run != call.run]
        fetching += [other for other in concurrent if other.verb == "peek"]
        if call.ended > until or not any(other.began >= since for other in fetching):
            yield Breach(call, f"had no fresh result at {moment:.3f}, and no run was started", since, until)


def early_attempts(key: Timeline) -> Cases:
    early = key.function.early
    if not early:
        return
    excuses = excused_until(key)
    for run in key.results:
        # The owner learns of a hit in another worker only after a while.
        owner = key.history.owners.get(key.key, run.worker)
        hits = [call for call in key.receivers[run.name] if call.worker == owner and call.began > key.settled(run)]
        if run.inner_expiry < key.latest_expiry(run) or not any(
            call in key.reads and call.ended + ROUNDING < key.earliest_expiry(run) - early for call in hits
        ):
            continue
        for left in (early, early / 2, early / 4):
            since = key.earliest_expiry(run) - left
            until = key.history.after(key.latest_expiry(run) - left)
            began = key.requested(run)
            is_replaced = any(other is not run and other.overlaps(began, until) for other in key.results)
            is_skipped = key.history.after(since) >= key.earliest_expiry(run)
            if is_replaced or is_skipped or until > key.history.ended or key.has_removal(began, until):
                break
            if is_attended(key, excuses, since, until):
                yield None
            else:
                yield Breach(run, f"was not refreshed when {left:.3f} s were left", began, until, run)


def hidden_failures(key: Timeline) -> Cases:
    history = key.history
    if history.log is None:
        return
    for run in key.failures:
        due = history.after(key.settled(run))
        if key.receivers[run.name] or due > history.ended:
            continue
        caller = key.call_named.get(run.call)
        earlier = [other for other in key.results if other.worker == run.worker and other.ended < run.began]
        served = [call for other in earlier for call in key.receivers[other.name] if call.began > run.ended]
        if not ((caller and caller.outcome == "result") or any(call.worker == run.worker for call in served)):
            continue
        error = "ThrottledError" if run.is_refused else "OutageError"
        lines = [
            line for line in history.log if key.function.name in line.text.partition("\n")[0] and error in line.text
        ]
        if not lines:
            yield Breach(run, "failed behind a stored result, and nothing was logged", run.began, due, run)
        elif max(Counter(lines).values()) > 1:
            yield Breach(run, "failed, and a worker logged equal failures twice in a minute", run.began, due, run)
        else:
            yield None


def pooled_runs(key: Timeline, since: float, until: float) -> list[Run]:
    """Return the runs of all functions that have occupied a thread of a full pool in this period."""
    pooled = {function.name for function in key.history.functions if function.at_owner and not function.is_async}
    if key.function.name not in pooled:
        return []
    runs = [run for run in key.history.runs if run.keys[0].function in pooled and run.overlaps(since, until)]
    full = set()
    for last in runs:
        together = sum(run.worker == last.worker and run.overlaps(last.began, last.began) for run in runs)
        if together >= key.history.threads:
            full.add(last.worker)
    return [run for run in runs if run.worker in full]


def fairness(key: Timeline) -> Cases:
    """Find the requests that have led to no run while other functions had all threads."""
    if key.history.threads > len(key.history.runs):
        return
    unserved = {breach.event.name: breach for breach in recovery(key) if breach}
    for call, moment in unserved_moments(key):
        if not pooled_runs(key, moment, moment):
            continue
        if breach := unserved.get(call.name):
            yield breach._replace(complaint="needed a run, but its function got no thread")
        else:
            yield None


JUDGES: dict[str, list[Callable[[Timeline], Cases]]] = {
    "Age": [age, retry, origin],
    "Order": [order, removal],
    "One run": [run_beside_run, run_beside_result, run_during_negative_ttl],
    "Shielding": [shielding],
    "Flags": [flags],
    "Waiting": [waiting],
    "Recovery": [recovery, early_attempts],
    "No hidden failure": [hidden_failures],
    "Fairness": [fairness],
}
