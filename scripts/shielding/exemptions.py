"""The breaches that the manual allows. Each exemption quotes it, and a test checks that the manual still says so."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from shielding.history import Call, Event, Run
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
    "concepts/guarantees.md",
    "They hold for each key, while the workers reach each other",
)
def members_change(key: Timeline, breach: Breach) -> bool:
    """A result that was stored before a change must still shield the calls after it."""
    periods = [(breach.since, breach.until)]
    if breach.basis and isinstance(breach.event, Call) and not key.has_refresh(breach.since, breach.until):
        periods = [(breach.since, key.settled(breach.basis)), (breach.event.began, breach.until)]
    return any(change.overlaps(*period) for change in key.history.changes for period in periods)


@exemption(
    list(JUDGES), "operate/upgrade.md", "only the [guarantees](../concepts/guarantees.md) of the older release hold"
)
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
    "concepts/guarantees.md",
    "A `refresh` that outlasts `load_timeout` may delete the result instead of replacing it.",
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
    "concepts/guarantees.md",
    "a caller may get `LoadTimeout` although one of the runs has succeeded",
)
def late_run_at_owner(key: Timeline, breach: Breach) -> bool:
    call = breach.event
    if not key.function.at_owner or (breach.basis and breach.basis.worker == call.worker):
        return False
    if breach.basis is None and call.outcome != "timeout":
        return False
    return any(
        run.worker == call.worker
        and key.decided(run) <= call.ended
        and key.settled(run) >= call.began
        and key.may_be_late(run, min(call.ended, key.settled(run)))
        for run in key.runs
    )


@exemption(
    ["One run", "Shielding", "Recovery"],
    "shield/functions.md",
    "peerage cancels an async function, and drops the result of a synchronous one",
)
def given_up(key: Timeline, breach: Breach) -> bool:
    run = breach.basis
    return (
        key.function.at_owner
        and run is not None
        and run.ended <= breach.until
        and key.may_be_late(run, key.settled(run), 8)
    )


def comes_after_late_run(key: Timeline, run: Event, others: list[Run]) -> bool:
    """Return whether a run may have begun because one of these others was late."""
    since = key.requested(key.run_named[run.name])
    return any(
        other is not run
        and other.overlaps(key.history.before(since), run.began)
        and key.may_be_late(other, min(key.settled(other), run.began))
        for other in others
    )


@exemption(
    ["One run", "Shielding", "Recovery"],
    "concepts/guarantees.md",
    "each of which may start a run of its own. The outcome of such a run may not reach the other workers",
)
def run_in_other_worker(key: Timeline, breach: Breach) -> bool:
    if not key.function.at_owner or breach.basis is None:
        return False
    return any(
        comes_after_late_run(key, run, [other for other in key.runs if other.worker != run.worker])
        for run in (breach.event, breach.basis)
        if isinstance(run, Run)
    )


@exemption(["One run"], "concepts/guarantees.md", "A cached exception expires no later than the key's")
def result_ends_pause(key: Timeline, breach: Breach) -> bool:
    failure = breach.basis
    if failure is None or failure.outcome != "error" or failure.ended > breach.until:
        return False
    stale = key.function.stale
    return any(
        key.latest_expiry(run) + stale >= failure.ended
        and key.earliest_expiry(run) + stale <= key.history.after(breach.until)
        for run in key.results
    )


@exemption(["Recovery", "Fairness"], "concepts/guarantees.md", "Each function can always have one thread, even if all")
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


@exemption(
    ["Shielding", "Recovery"], "dev/LOADS.md", "first runs it for the ids that are neither cached nor being loaded"
)
def list_runs_for_other_id(key: Timeline, breach: Breach) -> bool:
    call = breach.event
    return call.ended > breach.until and any(key.key not in run.keys for run in key.own_runs[call.name])


@exemption(["One run"], "dev/LOADS.md", "the call stops waiting, and loads all its remaining ids itself")
def list_stops_waiting(key: Timeline, breach: Breach) -> bool:
    for run in (breach.event, breach.basis):
        call = key.call_named.get(run.call) if isinstance(run, Run) else None
        if run and call and len(call.keys) > 1:
            others = [other for each in call.keys for other in key.others[each].runs if other is not run]
            if any(
                other.overlaps(call.began, run.began)
                and key.others[other.keys[0]].may_be_late(other, min(key.history.after(other.ended), run.began))
                for other in others
            ):
                return True
    return False


@exemption(
    ["One run", "Shielding", "Recovery"],
    "concepts/guarantees.md",
    "a function that uses other cached results, if an invalidation comes during its run",
)
def overtaken_refresh(key: Timeline, breach: Breach) -> bool:
    """Like `invalidate`, that removal reaches all tenants."""
    tenants = [other for other in key.others.values() if other.key._replace(tenant=key.key.tenant) == key.key]
    return breach.basis is not None and any(
        breach.since <= call.ended
        and key.history.before(call.ended) <= breach.until
        and key.has_removal(call.began, call.ended)
        for tenant in tenants
        for call in tenant.refreshes
        if key.function.inner_ttl
    )


@exemption(
    ["One run"],
    "concepts/guarantees.md",
    "a third may start while the remaining run goes on. If the remaining run fails, `negative_ttl` might not cache",
)
def rival_has_ended(key: Timeline, breach: Breach) -> bool:
    run = breach.basis
    if run is None:
        return False
    since = min(key.decided(each) for each in (run, breach.event) if isinstance(each, Run))
    rivals = [other for other in key.runs if other is not run and key.settled(other) >= since]
    if run.ended > breach.until:
        return any(other.outcome == "result" and other.ended <= breach.until for other in rivals)
    return run.outcome == "error" and any(
        run.began < other.ended <= key.settled(run) and other.began < run.ended for other in rivals
    )
