"""Sums up the workers' reports of their throttles, for the dashboard, `top`, the doctor and `peerage throttle`.

A report always has the counts, the pause and the breaker. A worker omits each other field that has no value.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any, TypedDict

from .._node.throttle_names import BUCKET_MARK, CORE_BUCKET, ROUTE_MARK, Facts, facts_of, parent_of
from .._throttles._arguments import quota as read_quota
from .diagnosis.internal import RETRY_AFTER
from .usage_text import span

RECENT_S = 60.0  # the monitors show a refusal for this long
LONG_BLOCK_S = 10.0  # a block that runs longer while callers are refused may have leaked its slot
SAME_PAUSE_S = 2.0  # workers answer at different moments, so their views of one pause differ by up to this time
TRIAL_S = 10  # while there are callers, an open breaker refuses or tries one within this time
SPENT_SHARE = 0.01  # a quota refills all the time, so it counts as spent until more than this share is left
LIMIT_REASONS = ("rate", "concurrency")  # the refusals that a higher limit would prevent

# Release 0.13.0 has this source location in its saved causes and reports, where later releases have RETRY_AFTER.
_SAVED_RETRY_AFTER = re.compile(r"peerage/http/_throttling\.py:\d+$")

Report = Mapping[str, Any]


class Failure(TypedDict):
    """Describes the last failure of a `with` block of the throttle."""

    exception: str  # the name of its class
    ago_seconds: float


class Refusal(TypedDict):
    """Describes the throttle's last refusal of a caller."""

    reason: str
    ago_seconds: float


class Block(TypedDict):
    """Describes a `with` block of the throttle that is running."""

    place: str  # the file and line of its `with`
    seconds: float


class Row(TypedDict):
    """Describes one throttle, summed over all workers."""

    name: str
    parent: str | None  # if this is the pause of one set of credentials, the throttle of their shielded client
    # If a shielded client has derived this throttle, this is the declared one, which `upstream` names by its origin.
    part_of: str | None
    model: str | None
    pattern: str | None  # the pattern in the `throttle` dict that has created this throttle
    running: int
    waiting: int
    entered: int
    refused: int
    paused_seconds: float
    paused_by: str | None  # the file and line of the call, or the upstream's header, if that is known
    holder: str | None  # for a pause of credentials, their digest that is the same under all models, if it is known
    breaker_open: bool
    says: str  # the state in words
    failure: Failure | None
    refusal: Refusal | None
    oldest: Block | None
    limits: dict[str, Any]
    quota: int | None
    quota_left: int | None  # negative if the quota is overdrawn


def idle_report(name: str) -> dict[str, Any]:
    """Return the report of a process that has not used the throttle."""
    counts = dict.fromkeys(("running", "waiting", "entered", "refused", "paused_seconds"), 0)
    return {"name": name, "breaker_open": False, **counts}


def merge(reports: Iterable[Report]) -> list[Row]:
    """Return one row for each throttle: open breakers first, then pauses, then all others by name.

    Visitors may cause any number of credentials and models. So those get a row only while they are blocked, or if a
    pattern names them."""
    by_name: dict[str, list[Report]] = {}
    for report in reports:
        by_name.setdefault(report["name"], []).append(report)
    rows = {name: sum_up(name, found) for name, found in by_name.items()}
    return sorted((row for row in rows.values() if _is_listed(row) and not _has_widened(row, rows)), key=_urgency)


def _has_widened(row: Row, rows: Mapping[str, Row]) -> bool:
    """Return whether this is the pause of a route, and a wider pause of the same credentials covers it."""
    credentials, mark, _ = row["name"].rpartition(ROUTE_MARK)
    wider = [rows[name] for name in (credentials, credentials + BUCKET_MARK + CORE_BUCKET) if mark and name in rows]
    return any(is_blocked(each) and each["paused_seconds"] + SAME_PAUSE_S >= row["paused_seconds"] for each in wider)


def _is_listed(row: Row) -> bool:
    return is_blocked(row) or not (row["parent"] or (row["model"] and not row["pattern"] and not row["quota"]))


def sum_up(name: str, reports: list[Report]) -> Row:
    """Return the row of one throttle. Without reports, return the row of an idle throttle."""
    paused_s = max((report["paused_seconds"] for report in reports), default=0.0)
    is_open = any(report["breaker_open"] for report in reports)
    limits = _limits(reports)
    quota, quota_left = _quota(reports, limits)
    failed = _latest(reports, "failure")
    refused = _latest(reports, "refusal")
    facts = facts_of(name)
    if limits and facts.credentials:  # a name with limits is the application's own, even if it looks derived
        facts = Facts(name)
    return Row(
        name=name,
        parent=parent_of(name) if facts.credentials else None,
        part_of=None if facts.declared == name else facts.declared,
        model=facts.model,
        pattern=next((report["pattern"] for report in reports if report.get("pattern")), facts.path_pattern),
        running=sum(report["running"] for report in reports),
        waiting=sum(report["waiting"] for report in reports),
        entered=sum(report["entered"] for report in reports),
        refused=sum(report["refused"] for report in reports),
        paused_seconds=paused_s,
        paused_by=_place_of_pause(reports, paused_s),
        holder=next((report["holder"] for report in reports if report.get("holder")), None),
        breaker_open=is_open,
        says=_state(paused_s, is_open=is_open),
        failure=Failure(exception=failed["failure"], ago_seconds=failed["failure_ago_seconds"]) if failed else None,
        refusal=Refusal(reason=refused["refusal"], ago_seconds=refused["refusal_ago_seconds"]) if refused else None,
        oldest=_oldest_block(reports),
        limits=limits,
        quota=quota,
        quota_left=quota_left,
    )


def is_blocked(row: Row) -> bool:
    """Return whether a pause or an open breaker keeps callers out."""
    return row["breaker_open"] or row["paused_seconds"] > 0


def is_failing(row: Row) -> bool:
    """Return whether the breaker is open, unless it is only waiting for a trial request, which may close it."""
    agos_s = [event["ago_seconds"] for event in (row["failure"], row["refusal"]) if event]
    return row["breaker_open"] and bool(row["running"] or min(agos_s, default=0) <= TRIAL_S)


def is_paused_by_upstream(row: Row) -> bool:
    """Return whether the upstream asked for this pause. The source of any other pause ends with a line number."""
    return bool(row["parent"] or (row["paused_by"] and not row["paused_by"].rpartition(":")[2].isdigit()))


def is_spent(row: Row) -> bool:
    """Return whether the throttle's quota is almost used up."""
    return bool(row["quota"]) and (row["quota_left"] or 0) <= SPENT_SHARE * (row["quota"] or 0)


def refusing_limit(row: Row) -> str | None:
    """Return "rate" or "concurrency" if that limit has refused callers recently."""
    refusal = row["refusal"]
    if is_blocked(row) or refusal is None or refusal["ago_seconds"] > RECENT_S:
        return None
    return refusal["reason"] if refusal["reason"] in LIMIT_REASONS else None


def slot_keeper(row: Row) -> Block | None:
    """Return a block that has held its slot for too long, while callers are refused because no slot is free."""
    oldest = row["oldest"]
    is_full = row["running"] >= row["limits"].get("concurrency", 0)
    if refusing_limit(row) == "concurrency" and is_full and oldest and oldest["seconds"] > LONG_BLOCK_S:
        return oldest
    return None


def _urgency(row: Row) -> tuple[bool, bool, bool, bool, str]:
    """Return a sort key that depends on no count, so that the order of two throttles stays stable."""
    has_refused = is_blocked(row) and row["refused"]
    return not row["breaker_open"], not row["paused_seconds"], bool(row["parent"]), not has_refused, row["name"]


def _state(paused_s: float, *, is_open: bool) -> str:
    states = []
    if paused_s:
        states.append(f"paused for {span(paused_s)}")
    if is_open:
        states.append("breaker open")
    return ", ".join(states) or "active"


def _place_of_pause(reports: list[Report], paused_s: float) -> str | None:
    """Return the source location of the call that set the current pause. Other calls set earlier or shorter ones."""
    for report in reports:
        left_s = report.get("pause_left_seconds")
        if paused_s and left_s and abs(left_s - paused_s) <= SAME_PAUSE_S:
            place: str = report["pause_place"]
            return RETRY_AFTER if _SAVED_RETRY_AFTER.search(place) else place
    return None


def _latest(reports: list[Report], field: str) -> Report | None:
    """Return the report in which this field is the most recent."""
    having = [report for report in reports if report.get(field)]
    return min(having, key=lambda report: report[f"{field}_ago_seconds"], default=None)


def _oldest_block(reports: list[Report]) -> Block | None:
    blocks = [
        Block(place=report["oldest_place"], seconds=report["oldest_seconds"])
        for report in reports
        if report.get("oldest_place")
    ]
    return max(blocks, key=lambda block: block["seconds"], default=None)


def _limits(reports: list[Report]) -> dict[str, Any]:
    """Return the limits of the worker with the most callers. Others may differ, as during a deploy."""
    having = [report for report in reports if report.get("limits")]
    busiest = max(having, key=lambda report: report["entered"] + report["refused"], default=None)
    return dict(busiest["limits"]) if busiest else {}


def _quota(reports: list[Report], limits: Mapping[str, Any]) -> tuple[int | None, int | None]:
    """Return the quota and its remainder. The deciding worker knows the exact remainder; the others have copies."""
    having = [report for report in reports if report.get("quota")]
    best = min(having, key=lambda report: (not report["decides"], report["quota_left"]), default=None)
    unused = read_quota(limits.get("quota"))[0] or None
    return (best["quota"], best["quota_left"]) if best else (unused, unused)
