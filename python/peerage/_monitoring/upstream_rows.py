"""Gives each upstream that `peerage.http.upstream` has named one row, with the figures of its origins and throttles."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, TypedDict

from .._node.diagnosis.upstreams import naming
from .._node.figures import Name
from . import throttle_rows, throttle_text
from .usage_text import part

NEVER_CALLED = "never called"
ADVICE = "If they should have, check the scheme, host and port in upstream(), and that it covers the client's library"


class Row(TypedDict):
    """One named upstream in all workers. A name with a wildcard adds up its subdomains."""

    origin: str
    is_called: bool
    requests: float  # of the last five minutes
    hits: float  # of those, with the ones that have waited for another's fetch
    open: int  # the requests and streams that hold a slot of its throttle
    paused_seconds: float
    quota_says: str  # what is left of its quota, or ""
    is_refusing: bool  # it is paused, its breaker is open, its quota is spent, or long requests hold all slots
    says: str  # the state in words
    advice: str


def merge(
    named: Iterable[Mapping[str, Any]],
    calls: Mapping[Name, tuple[float, float]],
    throttles: Sequence[throttle_rows.Row],
) -> list[Row]:
    """Return the rows in the order of their origins. `calls` has the requests and hits of each function and origin."""
    by_origin: dict[str, list[Mapping[str, Any]]] = {}
    for record in named:
        by_origin.setdefault(record["origin"], []).append(record)
    rows = []
    for origin, records in sorted(by_origin.items()):
        caches = {record["cache"] for record in records}
        counts = [
            count for (cache, name), count in calls.items() if cache in caches and naming(name, by_origin) == origin
        ]
        given = {record.get("throttle") for record in records}
        own = [row for row in throttles if row["name"] in given or naming(row["name"], by_origin) == origin]
        rows.append(_sum_up(origin, counts, own, is_called=any(record["is_called"] for record in records)))
    return rows


def _sum_up(
    origin: str, counts: Sequence[tuple[float, float]], throttles: Sequence[throttle_rows.Row], *, is_called: bool
) -> Row:
    throttles = [row for row in throttles if not row["part_of"]]
    blocked = next(filter(throttle_rows.is_blocked, throttles), None)
    least = min((row for row in throttles if row["quota"]), key=lambda row: row["quota_left"] or 0, default=None)
    is_spent = least is not None and throttle_rows.is_spent(least)
    is_full = any(map(throttle_rows.slot_keeper, throttles))
    says = "active" if is_called else NEVER_CALLED
    if blocked is not None:
        says = blocked["says"]
    elif is_spent:
        says = "quota spent"
    elif is_full:
        says = "no free slot"
    return Row(
        origin=origin,
        is_called=is_called,
        requests=sum(requests for requests, _ in counts),
        hits=sum(min(hits, requests) for requests, hits in counts),
        open=sum(row["running"] for row in throttles),
        paused_seconds=max((row["paused_seconds"] for row in throttles), default=0.0),
        quota_says=throttle_text.quota_line(least) if least else "",
        is_refusing=blocked is not None or is_spent or is_full,
        says=says,
        advice="" if is_called else f"The running workers have not called it. {ADVICE}.",
    )


# The columns of a table of upstreams: each heading, and the function that makes the text of a cell.
COLUMNS: dict[str, Callable[[Mapping[str, Any]], str]] = {
    "Upstream": lambda row: row["origin"],
    "State": lambda row: row["says"],
    "From cache": lambda row: part(row["hits"], row["requests"]),
    "Open": lambda row: f"{row['open']:,}",
    "Quota left": lambda row: row["quota_says"] or "-",
}
