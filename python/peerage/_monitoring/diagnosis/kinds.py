"""Finds the kinds of request to an origin that fail or hang. A kind is the request's model, or else its HTTP method.

native/core/http/health.h has the rules. They decide that a kind fails in the same way as for a function.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple, TypedDict

from ..._native import judge_kind
from ..._node.throttle_names import shown_model
from . import origins, refusals
from .rows import RecentFailure
from .traffic import TrafficRow

HANG_S = 4.0  # a request that waits this long counts as hanging; a monitor learns of it up to four seconds later


class Hang(TypedDict):
    """Describes how one kind of request keeps its callers waiting."""

    seconds: float
    waiting: int
    is_total: bool  # no other request of this kind was answered meanwhile
    is_serious: bool


class Kind(TypedDict):
    """Describes a kind of request that fails or hangs."""

    kind: str  # such as "model large" or "POST". It is empty for a method that is the origin's only kind
    model: str | None
    hang: Hang | None
    failing: dict[str, float] | None  # the `share` of its latest runs that have failed, and `ago_seconds`
    failure: RecentFailure | None
    ends_with_block: bool  # the failure is over as soon as no throttle of the origin is blocked
    running: int


class Verdict(NamedTuple):
    """Mirrors the engine's `struct health_verdict`."""

    hang: Hang | None
    failing: dict[str, float] | None
    cause: str  # the name of a failure, or the reason of a refusal
    is_refusal: bool
    is_lasting: bool
    refused_ago_s: float | None
    waiting: int
    silent_s: float


def verdict_on(workers: Sequence[TrafficRow]) -> Verdict:
    return Verdict._make(judge_kind(list(workers), HANG_S))


def name_of(row: TrafficRow) -> str:
    """Return the name of a row's kind of request. The previous release sends one unnamed row for all kinds."""
    name = f"model {shown_model(row['kind'])}" if row["is_model"] else shown_model(row["kind"] or "others")
    return f"streams of {name}" if row["is_stream"] else name if row["kind"] else ""


def judge(rows: Sequence[TrafficRow], of_origin: RecentFailure | None) -> list[Kind]:
    """Return an origin's kinds that fail or hang, the worst first. `of_origin` gives the age of stale responses."""
    by_name: dict[str, list[TrafficRow]] = {}
    for row in rows:
        by_name.setdefault(name_of(row), []).append(row)
    troubled = []
    for name, workers in sorted(by_name.items()):
        found = verdict_on(workers)
        is_named = workers[0]["is_model"] or workers[0]["is_stream"] or len(by_name.keys() - {""}) > 1
        is_of_pause = origins.is_name_of_limit(found.cause) and not found.is_lasting
        kind = Kind(
            kind=name if is_named else "",
            model=shown_model(workers[0]["kind"]) if workers[0]["is_model"] else None,
            hang=found.hang,
            failing=found.failing,
            failure=_failure_of(found, of_origin),
            ends_with_block=is_of_pause or found.cause in ("paused", "breaker"),
            running=found.waiting,
        )
        if found.hang or found.failing:
            troubled.append(kind)
    return sorted(troubled, key=lambda kind: not (kind["hang"] and kind["hang"]["is_serious"]))


def _failure_of(found: Verdict, of_origin: RecentFailure | None) -> RecentFailure | None:
    if found.failing is None:
        return None
    return RecentFailure(
        exception=refusals.EXCEPTION if found.is_refusal else found.cause,
        ago_seconds=found.failing["ago_seconds"],
        stale_seconds=of_origin["stale_seconds"] if of_origin and of_origin["exception"] == found.cause else None,
        refused_ago_seconds=found.refused_ago_s,
    )
