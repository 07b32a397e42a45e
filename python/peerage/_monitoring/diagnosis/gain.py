"""Works out whether caching a function pays: the time that its hits have saved, less what peerage has added."""

from __future__ import annotations

from typing import NamedTuple

from . import cures
from .rows import CAUSE_TEXTS, Costs, WorkerRow

REQUESTS_MIN = 200  # before that, most caches are still filling
MARGIN = 1.1  # a smaller excess of the added time over the saved time is within the error of the estimate


class Balance(NamedTuple):
    """The seconds that all hits have saved, and those that peerage has added to all hits and to all misses."""

    saved: float
    added_to_hits: float
    added_to_misses: float

    @classmethod
    def of(cls, total: WorkerRow) -> Balance:
        """Return the balance of a row. Without a run, nothing is known."""
        if not total["runs"]:
            return cls(0.0, 0.0, 0.0)
        costs = Costs.of(total)
        hits = total["hits"]
        return cls(
            hits * costs.run,
            hits * costs.key + max(hits - total["fetched"], 0) * costs.copy + total["fetch_seconds"],
            total["computed"] * costs.miss,
        )

    @property
    def net(self) -> float:
        return self.saved - self.added_to_hits - self.added_to_misses


def pays_from(total: WorkerRow) -> float | None:
    """Return the hit rate above which caching saves time. It is 1 if none is enough, and None if that is unknown."""
    costs = Costs.of(total)
    if not (total["runs"] and total["timed_misses"]):
        return None
    return _break_even(costs, _cost_of_hit(total))


def _break_even(costs: Costs, hit: float) -> float:
    if costs.run <= hit:
        return 1.0
    return costs.miss / (costs.miss + costs.run - hit)


def _cost_of_hit(total: WorkerRow) -> float:
    if total["hits"]:
        return Balance.of(total).added_to_hits / total["hits"]
    return Costs.of(total).request


def describe_loss(total: WorkerRow) -> str:
    """Say that caching loses time and name the main cause, or return "" if it pays or the calls are too few."""
    balance = Balance.of(total)
    costs = Costs.of(total)
    hits = total["hits"]
    # A caller that shares another's run saves no time, but it spares the database a run.
    spared = max(hits, total["requests"] - total["computed"]) * costs.run
    if total["requests"] < REQUESTS_MIN or balance.added_to_hits + balance.added_to_misses <= MARGIN * spared:
        return ""
    lost = f"Caching loses time, {brief(-balance.net)} in {total['requests']:,} calls"
    if not costs.run:
        return f"{lost}: a run is too short to measure, and so cheaper than any hit. Stop caching it."
    if hits and balance.added_to_hits >= balance.saved:
        return f"{lost}: {describe_costly_hit(total)}"
    cause = max(total["misses"], key=total["misses"].__getitem__)
    because = ""
    if total["misses"][cause]:
        because = f", most often because {CAUSE_TEXTS[cause]}"
    needed = min(max(_break_even(costs, _cost_of_hit(total)), 0.01), 0.99)
    return (
        f"{lost}: {1 - hits / total['requests']:.0%} of them miss{because}, and a miss adds {brief(costs.miss)} to "
        f"a run of {brief(costs.run)}. Raise its hit rate above {needed:.0%}, or stop caching it."
    )


def describe_costly_hit(total: WorkerRow) -> str:
    """Say why a hit takes longer than a run, and what helps."""
    costs = Costs.of(total)
    hits = total["hits"]
    _, part, cure = max(
        (costs.key, "its key", cures.SMALLER_ARGUMENTS),
        (costs.copy, "copying the result", cures.READONLY),
        (total["fetch_seconds"] / (hits or 1), "fetching the result from another process", cures.LARGER_STEP),
    )
    hit = _cost_of_hit(total)
    if costs.run:
        run = f"only {brief(costs.run)}"
    else:
        run = "is too short to measure"
    return f"a hit takes {brief(hit)}, most of it for {part}, and a run {run}. Remove the decorator, or {cure}."


def brief(seconds: float) -> str:
    """Format a duration that may be far below a millisecond."""
    if seconds < 0.001:
        return f"{seconds * 1e6:.{int(seconds < 10e-6)}f} µs"
    if seconds < 0.9995:
        return f"{seconds * 1000:.1f} ms"
    return f"{seconds:,.1f} s"
