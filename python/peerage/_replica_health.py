"""Whether values that were set are safe, in one line for the dashboard, `peerage top` and `peerage status`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from .figures import REPLICA_STATS as STATS

HORIZON_S = 900


def total(workers: Sequence[Mapping[str, Any]]) -> dict[str, int]:
    """The sums of their statistics, and the shortest horizon. Workers of older releases have none."""
    found = {name: int(sum(one.get(name, 0) for one in workers)) for name in STATS}
    found["horizon_seconds"] = int(min([HORIZON_S, *(one.get("horizon_seconds", HORIZON_S) for one in workers)]))
    return found


def loss(counts: Mapping[str, float]) -> str | None:
    if counts.get("replica_pairs_lost"):
        return "Several workers were down at once, so values that were set may be lost"
    if counts.get("sets_emptied"):
        return "Values that were set were dropped after an absence beyond the horizon"
    if counts.get("evicted_sets"):
        return "Values that were set were evicted, because memory is full"
    return None


def risk(counts: Mapping[str, float], workers: int) -> str | None:
    """A single worker has no second replica, and nobody to be absent from."""
    if workers > 1 and counts["under_replicated"]:
        return f"Values without a second replica: {counts['under_replicated']:,}"
    if workers > 1 and counts["horizon_seconds"] < HORIZON_S:
        return f"Deletes have filled their memory: the horizon is {counts['horizon_seconds']} s"
    return None
