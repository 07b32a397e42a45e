"""The breaches that the manual allows. Each exemption quotes it, and a test checks that the manual still says so."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from shielding.history import Call
from shielding.rules import JUDGES, Breach, pooled_runs
from shielding.timeline import Timeline

Test = Callable[[Timeline, Breach], bool]


class Exemption(NamedTuple):
    rules: list[str]
    page: str
    quote: str
    applies: Test


EXEMPTIONS: list[Exemption] = []


def exemption(rules: list[str], page: str, quote: str) -> Callable[[Test], None]:
    return lambda applies: EXEMPTIONS.append(Exemption(rules, page, quote, applies))


@exemption(
    ["One run", "Shielding", "Recovery", "Fairness"],
    "GUARANTEES.md",
    "They hold for each key, while the workers reach each other",
)
def members_change(key: Timeline, breach: Breach) -> bool:
    return any(change.overlaps(breach.since, breach.until) for change in key.history.changes)


@exemption(list(JUDGES), "GUARANTEES.md", "a call that one of them makes or answers behaves as in that release")
def older_worker(key: Timeline, breach: Breach) -> bool:
    """No release may answer with an unforeseen exception, or with the result for another key."""
    event = breach.event
    if (
        isinstance(event, Call)
        and event.run not in key.run_named
        and event.outcome not in ("open", "timeout", "miss", "error")
    ):
        return False
    return not key.history.older_keys.isdisjoint(event.keys)


@exemption(
    ["One run", "Shielding", "Recovery"],
    "GUARANTEES.md",
    "A `refresh` that outlasts `load_timeout` may end as a removal.",
)
def slow_refresh(key: Timeline, breach: Breach) -> bool:
    return breach.basis is not None and any(
        call.ended - call.began >= key.function.load_timeout
        and call.ended >= breach.since
        and key.history.before(call.ended) <= breach.until
        for call in key.refreshes
    )


@exemption(
    ["Age", "Shielding"],
    "GUARANTEES.md",
    "With `at_owner`, a worker whose own run is late may raise `LoadTimeout` although another has a result.",
)
def late_run_at_owner(key: Timeline, breach: Breach) -> bool:
    call = breach.event
    if not key.function.at_owner or (breach.basis and breach.basis.worker == call.worker):
        return False
    if breach.basis is None and call.outcome != "timeout":
        return False
    return any(
        run.worker == call.worker
        and run.began <= call.ended
        and key.settled(run) >= call.began
        and key.may_be_late(run, min(call.ended, key.settled(run)))
        for run in key.runs
    )


@exemption(
    ["One run", "Shielding", "Recovery"],
    "GUIDE.md",
    "it cancels an async function, and drops the result of a synchronous one",
)
def given_up(key: Timeline, breach: Breach) -> bool:
    run = breach.basis
    return (
        key.function.at_owner
        and run is not None
        and run.ended <= breach.until
        and key.may_be_late(run, key.settled(run), 8)
    )


@exemption(["One run"], "GUIDE.md", "So a slow function may run once in each of these workers")
def run_in_each_worker(key: Timeline, breach: Breach) -> bool:
    run = breach.event
    if not key.function.at_owner or breach.basis is None or breach.basis.worker == run.worker:
        return False
    return any(
        other.overlaps(breach.since, run.began) and key.may_be_late(other, min(key.settled(other), run.began))
        for other in key.runs
    )


@exemption(["Recovery", "Fairness"], "GUARANTEES.md", "and each can always have one, also beyond `PEER_LOAD_THREADS`")
def function_has_its_thread(key: Timeline, breach: Breach) -> bool:
    return any(run.keys[0].function == key.function.name for run in pooled_runs(key, breach.since, breach.until))


@exemption(["Shielding", "Recovery"], "dev/LOADS.md", "Then the call waits for the ids that other callers are loading.")
def list_needs_other_id(key: Timeline, breach: Breach) -> bool:
    call = breach.event
    for other in call.keys[1:]:
        stored = key.others[other].stored(call.began, breach.until)
        if not stored or stored.usable_until <= key.history.after(breach.until):
            return True
    return False


@exemption(["Shielding"], "dev/LOADS.md", "first runs it for the ids that are neither cached nor being loaded")
def list_runs_for_other_id(key: Timeline, breach: Breach) -> bool:
    call = breach.event
    return call.outcome != "error" and any(key.key not in run.keys for run in key.own_runs[call.name])


@exemption(["One run"], "LISTS.md", "or caches it for `negative_ttl`, only if the run had a single id")
def failure_of_list(key: Timeline, breach: Breach) -> bool:
    run = breach.basis
    return run is not None and run.outcome == "error" and run.ended <= breach.event.began and len(run.keys) > 1
