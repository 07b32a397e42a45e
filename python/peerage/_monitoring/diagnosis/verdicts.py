"""Adds up the rows of all workers, and finds the verdict on each function, view and cache.

Key owners count the causes of misses, and callers count the hits. The two may cover different times and workers: a
recycled worker's counts are lost. So a verdict needs enough misses on both sides, and takes the hit rate only from the
callers.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Literal, TypeVar

from . import failures, gain, kinds, origins, queries, sentences, traffic
from .rows import (
    CAUSES,
    OTHER,
    OWN_CACHES,
    Costs,
    Row,
    Sampled,
    Subject,
    WorkerRow,
    add_row,
    empty_row,
    subject_of,
)

GOOD_HIT_RATE = 0.8  # from this hit rate on, no cause is blamed
MISSES_MIN = 20  # the fewest misses of one cause that get a verdict
NEW_MISSES_MIN = 100  # new keys need more misses, because after a start every key is new
MOSTLY = 0.9  # each key is new once, so a smaller share of new keys proves nothing
RISING = 1.3  # while a cache warms up, its hits per run grow by more than this factor
COSTLY_HITS_MIN = 20
COSTLY_FACTOR = 1.25  # a hit is costly only if it takes longer than this multiple of a run, plus COSTLY_S
COSTLY_S = 10e-6
ROWS_MAX = 400

CURED_BY_CALLER = "new", "expired", "invalidated"  # these causes are harmless in a function that a cached caller calls

_Count = TypeVar("_Count", int, float)


def merge(workers: Iterable[Iterable[WorkerRow]]) -> list[Row]:
    """Return one row for each function, view and cache, the largest first."""
    found: dict[Subject, list[WorkerRow]] = {}
    for rows in workers:
        for row in rows:
            found.setdefault(subject_of(row), []).append(row)
    merged = {subject: _judge(subject, rows) for subject, rows in found.items()}
    if len(merged) > ROWS_MAX:
        ranked = sorted(merged.keys() - {OTHER}, key=lambda name: (*_need(merged[name]), *_order(merged[name])))
        rest = [row for subject in (OTHER, *ranked[ROWS_MAX:]) for row in found.get(subject, ())]
        merged = {subject: merged[subject] for subject in ranked[:ROWS_MAX]} | {OTHER: _judge(OTHER, rest)}
    return sorted(merged.values(), key=_order)


def bounded_waits(waited: _Count, unanswered: _Count) -> _Count:
    """Clamp a sum of `Usage.waited` between 0 and the number of requests that no store has answered.

    The sum can leave that range if it lacks one of the workers that call or run a function with `at_owner`."""
    return max(min(waited, unanswered), 0)


def _need(row: Row) -> tuple[bool, bool]:
    """Return a sort key that puts origins first, and then the rows with a verdict."""
    return row["kind"] != "origin", row["why"] is None


def _order(row: Row) -> tuple[int, int, str, str]:
    return -row["bytes"], -row["requests"], row["cache"], row["name"]


def _judge(subject: Subject, rows: list[WorkerRow]) -> Row:
    """Return the sum of one subject's rows, with its verdict."""
    total = empty_row(subject)
    for row in rows:
        add_row(total, row)
    total["failure"] = failures.of_fleet(total)
    _leave_out_exempt(total)
    sampled = _agreed([row["sampled"] for row in rows if row["sampled"]])
    is_judged = subject != OTHER and not subject.cache.startswith(OWN_CACHES)
    if subject.kind == "origin":
        why, says = _find_verdict_of_origin(total)
        is_judged = False  # the checks below apply only to decorators and queries
    elif is_judged:
        why, says = _find_verdict(total, sampled)
    else:
        why, says = None, ""
    if why == "not_stored" and 2 * total["failed"] >= total["misses"]["not_stored"] > 0 and failures.is_over(total):
        why, says = None, ""  # an outage has caused these misses, and its advice would now mislead
    balance = gain.Balance.of(origins.only_reads(total))
    loss = gain.describe_loss(total) if is_judged else ""
    if is_judged and not loss and why not in (None, "absorbed") and _is_costly(total):
        loss = f"Caching loses time: {gain.describe_costly_hit(total)}"
    blamed = queries.blame(total) if is_judged else []
    requests = total["traffic"] if subject.kind == "origin" else []
    troubled = kinds.judge(requests, total["failure"])
    waited = bounded_waits(total["waited"], total["requests"] - total["hits"] - total["errors"])
    return Row(
        cache=subject.cache,
        name=subject.name,
        kind=subject.kind,
        function="" if subject == OTHER else max(row["function"] for row in rows),
        requests=total["requests"],
        hits=total["hits"] + waited,
        waited=waited,
        errors=total["errors"],
        failure=total["failure"],
        has_recovered=failures.has_recovered(total),
        runs=total["runs"],
        failed=total["failed"],
        seconds=total["seconds"],
        entries=total["entries"],
        bytes=total["bytes"],
        misses=total["misses"],
        tables=total["tables"],
        slices=queries.usual_reads(total, blamed),
        queries=blamed,
        saved_seconds=balance.net,
        added_seconds={"hits": balance.added_to_hits, "misses": balance.added_to_misses},
        pays_from=gain.pays_from(total),
        loss=loss,
        why=why,
        unstored=origins.count_unstored(total),
        uncached=origins.count_uncached(total),
        outcomes=traffic.count_by(requests, "outcome"),
        reasons=traffic.count_by(requests, "reason"),
        recent={f"{name}s": traffic.count_by(requests, name, "recent") for name in ("outcome", "reason") if requests},
        kinds=troubled,
        hang=next((kind["hang"] for kind in troubled if kind["hang"]), None),
        new_arguments=sampled["changing"] if sampled and why == "new" else [],
        says=f"{says} {loss}".strip(),
    )


def _find_verdict(total: WorkerRow, sampled: Sampled | None) -> tuple[str | None, str]:
    """Return the verdict, or None if all is well, and its sentences apart from those about a loss of time."""
    cause = _find_cause(total, sampled)
    if cause in CURED_BY_CALLER and _is_unhit(total) and total["absorbed"] >= MOSTLY * total["runs"] > 0:
        return "absorbed", sentences.of_absorbed(total, is_cold=cause == "new")
    if cause:
        return cause, sentences.explain(cause, total, sampled)
    return "costly" if _is_costly(total) and total["hits"] >= COSTLY_HITS_MIN else None, ""


def _find_verdict_of_origin(total: WorkerRow) -> tuple[str | None, str]:
    """Return the verdict on an origin, or None, and its sentences.

    The requests that bypass the cache are judged apart from its reads.
    """
    if says := origins.explain_refusals(total):
        return "not_stored", says
    why, says = _find_verdict_of_reads(origins.only_reads(total), origins.count_unstored(total))
    if doubt := origins.explain_patterns(total):
        return why or "uncached", f"{says} {doubt}".strip()
    uncached = origins.without_models(origins.without_ended(origins.count_uncached(total), total), total)
    count = sum(uncached.values())
    if count >= MISSES_MIN and not _is_good(total["hits"], count):
        return why or "uncached", f"{says} {origins.explain_uncached(uncached, total)}".strip()
    return why, says


def _find_verdict_of_reads(total: WorkerRow, unstored: dict[str, int]) -> tuple[str | None, str]:
    """Return the verdict on an origin's reads, or None, and its sentences.

    Responses that are not stored explain the misses better than the causes that owners count, so they come first.
    """
    unstored = origins.without_ended(unstored, total)
    if failures.is_over(total) and unstored.pop(origins.FAILURE, 0) >= total["runs"] / 2:
        return None, ""  # an outage has caused these misses, and any advice would now mislead
    count = sum(unstored.values())
    if count >= max(MISSES_MIN, total["runs"] / 2) and not _is_good(total["hits"], count):
        return "not_stored", origins.explain_unstored(unstored, total)
    cause = _find_cause(total, None)
    if cause and (says := origins.explain_cause(cause, total)):
        return cause, says
    if cause and unstored:
        return "not_stored", origins.explain_unstored(unstored, total)
    return None, ""


def _is_unhit(total: WorkerRow) -> bool:
    return total["hits"] <= (1 - MOSTLY) * total["requests"]


def _is_costly(total: WorkerRow) -> bool:
    """Return whether even a hit takes longer than a run. Runs that fail say nothing about the time of a result."""
    costs = Costs.of(total)
    return 2 * total["failed"] < total["runs"] and costs.request > COSTLY_FACTOR * costs.run + COSTLY_S


def _leave_out_exempt(total: WorkerRow) -> None:
    """Remove the misses that the application did not cause: those of uncached routes, and of our own lookups."""
    misses = total["misses"]
    exempt = total["exempt"]
    if exempt:  # scale down, since absent or non-counting owners have dropped the same share of all kinds of misses
        exempt = min(exempt, round(sum(misses.values()) * exempt / (exempt + total["computed"])))
    if total["kind"] == "cache" and not total["requests"]:
        misses.update(dict.fromkeys(CAUSES, 0))
    for cause in "new", "not_shared":
        taken = min(exempt, misses[cause])
        misses[cause] -= taken
        exempt -= taken


def _agreed(workers: list[Sampled]) -> Sampled | None:
    """Merge the samples of all workers. An argument is named only if every worker names it."""

    def in_all(field: Literal["changing", "unique"]) -> list[str]:
        return [name for name in workers[0][field] if all(name in sampled[field] for sampled in workers)]

    def summed(field: Literal["earlier", "later"]) -> list[int]:
        return [sum(sampled[field][at] for sampled in workers) for at in (0, 1)]

    if not workers:
        return None
    return Sampled(
        runs=sum(sampled["runs"] for sampled in workers),
        parameters=max(sampled["parameters"] for sampled in workers),
        changing=in_all("changing"),
        unique=in_all("unique"),
        earlier=summed("earlier"),
        later=summed("later"),
        objects=sorted({name for sampled in workers for name in sampled["objects"]}),
    )


def _find_cause(total: WorkerRow, sampled: Sampled | None) -> str | None:
    """Return the cause that keeps the hit rate low, or None if it is good or the misses are too few to tell."""
    misses = total["misses"]
    hits = total["hits"]
    counted = sum(misses.values())
    # A caller that waits for another's run, or gets a cached exception, has no hit and costs no run.
    missed = min(total["requests"] - hits, total["computed"])
    if not counted or _is_good(hits, missed):
        return None
    if misses["new"] >= MOSTLY * counted:
        is_enough = min(counted, missed) >= NEW_MISSES_MIN
        if is_enough and (_is_unhit(total) or _has_moving_argument(sampled)):
            return "new"
        return None
    # Any cache misses each key once. So the other causes are blamed only if they alone spoil the hit rate.
    scale = min(missed / counted, 1.0)
    cause = max(CAUSES[1:], key=misses.__getitem__)
    is_enough = min(misses[cause], missed) >= MISSES_MIN
    if is_enough and not _is_good(hits, (counted - misses["new"]) * scale):
        return cause
    return None


def _is_good(hits: float, missed: float) -> bool:
    return hits >= GOOD_HIT_RATE * (hits + missed)


def _has_moving_argument(sampled: Sampled | None) -> bool:
    """Return whether one argument keeps changing while others repeat, as a rounded time does.

    The ids of a cache that is warming up look the same, but its hit rate rises."""
    if sampled is None or not 0 < len(sampled["changing"]) < sampled["parameters"]:
        return False
    (earlier_hits, earlier_runs) = sampled["earlier"]
    (later_hits, later_runs) = sampled["later"]
    return later_hits * earlier_runs <= RISING * earlier_hits * later_runs
