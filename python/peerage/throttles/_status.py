"""Sums up the workers' reports of their throttles, for the metrics, the dashboard and `peerage top`."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from typing import Any

COUNTS = ("running", "waiting", "entered", "refused")

# The kind and meaning of each metric `peerage_throttle_*`, by its field in a worker's report.
METRICS = {
    "running": ("gauge", "Blocks of this throttle that run in this worker now"),
    "waiting": ("gauge", "Callers that wait for this throttle in this worker now"),
    "entered": ("counter", "Callers that this throttle has let in"),
    "refused": ("counter", "Callers that this throttle has refused"),
    "paused_seconds": ("gauge", "For how much longer this throttle is paused"),
    "breaker_open": ("gauge", "1 while the circuit breaker of this throttle is open"),
}


def merge(reports: Iterable[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """Return one row for each throttle, in the order of their names."""
    by_name: dict[str, list[Mapping[str, Any]]] = {}
    for report in reports:
        by_name.setdefault(report["name"], []).append(report)
    return [_sum_up(name, by_name[name]) for name in sorted(by_name)]


def _sum_up(name: str, reports: list[Mapping[str, Any]]) -> dict[str, Any]:
    counts = {field: sum(report[field] for report in reports) for field in COUNTS}
    paused_s = max(report["paused_seconds"] for report in reports)
    is_open = any(report["breaker_open"] for report in reports)
    states = []
    if paused_s:
        states.append(f"paused for {math.ceil(paused_s):,} s")
    if is_open:
        states.append("breaker open")
    says = ", ".join(states) or "active"
    return {"name": name, **counts, "paused_seconds": paused_s, "breaker_open": is_open, "says": says}


def trouble(rows: Iterable[Mapping[str, Any]]) -> str:
    """Return a line about a throttle that lets nobody in, or an empty one."""
    for row in rows:
        if row["breaker_open"]:
            return f'The circuit breaker of the throttle "{row["name"]}" is open'
        if row["paused_seconds"]:
            return f'The throttle "{row["name"]}" is paused'
    return ""
