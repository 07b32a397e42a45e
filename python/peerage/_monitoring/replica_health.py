"""Says in one line whether values stored with `set` are safe, for the dashboard, `peerage top` and `peerage status`."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from .figures import REPLICA_STATS as STATS

HORIZON_S = 900
JOURNAL = ("off", "on", "filling", "other hosts", "not shared", "failing", "full")  # indexed by `journal_state`
WHY_AT_RISK = {
    "off": "there is no journal",
    "on": "a worker has no journal",
    "filling": "the journal is still being filled",
    "other hosts": "another host keeps no journal, or is not back yet",
    "not shared": "a worker of this host does not share the journal",
    "failing": "the journal can't be written",
    "full": "the journal has no room",
}


def total(workers: Sequence[Mapping[str, Any]]) -> dict[str, int]:
    """Combine the workers' statistics on replicas: sums of the counts, and the worst horizon and journal state.

    A worker that has not answered lacks these statistics.
    """
    found = {name: int(sum(worker.get(name, 0) for worker in workers)) for name in STATS}
    found["horizon_seconds"] = int(min([HORIZON_S, *(worker.get("horizon_seconds", HORIZON_S) for worker in workers)]))
    found["journal_state"] = int(max([0, *(worker.get("journal_state", 0) for worker in workers)]))
    found["journal_durable"] = int(any(worker.get("journal_durable") for worker in workers))
    found["hosts_missing"] = int(max([0, *(worker.get("hosts_missing", 0) for worker in workers)]))
    return found


def journal(counts: Mapping[str, float]) -> str:
    return JOURNAL[min(int(counts["journal_state"]), len(JOURNAL) - 1)]


def journal_fault(counts: Mapping[str, float]) -> str | None:
    if journal(counts) in ("failing", "full"):
        return f"{WHY_AT_RISK[journal(counts)]}: a crash of all workers would lose the set values"
    return None


def unkept_elsewhere(counts: Mapping[str, float]) -> str | None:
    if journal(counts) == "other hosts" and counts["sets_at_risk"]:
        return f"{WHY_AT_RISK['other hosts']}: a crash of all hosts would lose the set values"
    return None


def missing_hosts(counts: Mapping[str, float]) -> str | None:
    if counts["hosts_missing"] == 1:
        return "1 host of PEERS is missing: if it serves, the fleet is split"
    if counts["hosts_missing"]:
        return f"{counts['hosts_missing']:.0f} hosts of PEERS are missing: if they serve, the fleet is split"
    return None


def awaited_hosts(addresses: Iterable[str]) -> str | None:
    hosts = ", ".join(sorted(set(addresses)))
    condition = "all hosts start with their old journals within 5 minutes"
    return f"The recovery waits for {hosts}: set values return if {condition}" if hosts else None


def crash_cost(counts: Mapping[str, float]) -> str:
    """Return a sentence that says what a crash of all workers would lose now."""
    if journal(counts) == "on" and not counts["sets_at_risk"]:
        limit = ""
        if not counts["journal_durable"]:
            limit = ", as long as the server's master lives"
        return f"A crash of all workers would lose no set value{limit}"
    why = WHY_AT_RISK[journal(counts)]
    count = f" (about {counts['sets_at_risk']:,})" if counts["sets_at_risk"] else ""
    return f"A crash of all workers would lose the set values{count}: {why}"


def loss(counts: Mapping[str, float]) -> str | None:
    if counts.get("replica_pairs_lost"):
        return "Several workers were down at once, so values that were set may be lost"
    if counts.get("sets_emptied"):
        return "Values that were set were dropped after an absence beyond the horizon"
    if counts.get("evicted_sets"):
        return "Values that were set were evicted, because memory is full"
    return None


def risk(counts: Mapping[str, float], workers: int) -> str | None:
    """Return a sentence that says why set values are at risk, or None.

    With a single worker only the journal counts, because there is no second replica and no horizon (tombstone
    retention) to exceed.
    """
    if fault := journal_fault(counts):
        return fault.capitalize()
    if workers > 1 and counts["under_replicated"]:
        return f"Values without a second replica: {counts['under_replicated']:,}"
    if workers > 1 and counts["horizon_seconds"] < HORIZON_S:
        return f"Deletes have filled their memory: the horizon is {counts['horizon_seconds']} s"
    return None
