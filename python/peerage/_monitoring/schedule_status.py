"""Collects and merges what all processes report about their schedules, for `peerage status`, dashboard and metrics."""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Iterable, Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

from .._base import greenlets
from .figures import figures_of

if TYPE_CHECKING:
    from .._node.node import Node

Row = dict[str, Any]
OVERDUE_S = 60.0  # a run is overdue after this time plus the lease's ttl, which must pass if the lease's holder dies
HEADS = ("SCHEDULE", "WHEN", "LAST RUN", "RESULT", "NEXT RUN")
METRICS: dict[str, tuple[str, Callable[[Mapping[str, Any]], Any]]] = {
    "last_run_timestamp_seconds": ("When the last run began", lambda row: row["last_run"]),
    "last_run_duration_seconds": ("How long the last run took", lambda row: row["seconds"]),
    "last_run_failed": ("1 if the last run failed or was missed", lambda row: row["result"] in ("failed", "missed")),
    "next_run_timestamp_seconds": ("When the next run is due", lambda row: row["next_run"]),
    "overdue": ("1 if a run has been due for longer than PEER_LEASE_TTL and a minute", lambda row: row["overdue"]),
}


class ScheduleRun(NamedTuple):
    """The record of one run of a schedule, or of a missed one."""

    slot: int
    result: str  # "running", "ok", "failed" or "missed"
    started: float | None = None
    seconds: float | None = None
    error: str = ""  # the class of the exception
    worker: str = ""

    def order(self) -> tuple[int, bool, bool]:
        """Return a sort key by which the newer of two records is the greater."""
        return self.slot, self.started is not None, self.seconds is not None


def ask(node: Node, all_hosts: bool = True) -> list[Row]:
    """Return the `Schedule.describe` of each schedule, from each process that answers."""
    _, *others = greenlets.run_blocking(node.native.inquire, "schedules", b"", all_hosts)
    return [*figures_of(node).schedules(), *(row for _, said in others if said for row in json.loads(said))]


def merge(rows: Iterable[Row]) -> list[Row]:
    """Combine the rows of all processes into one row for each schedule, sorted by name."""
    by_name: dict[str, list[Row]] = {}
    for row in rows:
        by_name.setdefault(row["name"], []).append(row)
    return [_merge_one(by_name[name]) for name in sorted(by_name)]


def _merge_one(rows: list[Row]) -> Row:
    newest = max(rows, key=lambda row: row["settled"])
    next_run = min((row["next"] for row in rows if int(row["next"]) > newest["settled"]), default=newest["next"])
    runs = [ScheduleRun(**row["last"]) for row in rows if row["last"]]
    last = max(runs, key=ScheduleRun.order, default=ScheduleRun(0, "none"))
    if last.slot < newest["settled"]:  # an earlier release has run it, or the result has not arrived yet
        last = ScheduleRun(newest["settled"], "unknown", newest["settled"])
    elif last.result == "running" and last.worker and not any(row["running"] for row in rows):
        last = last._replace(result="unknown")
    return {
        "name": newest["name"],
        "when": newest["when"],
        "last_run": last.started,
        "result": last.result,
        "seconds": last.seconds,
        "error": last.error,
        "worker": last.worker,
        "next_run": next_run,
        "overdue": time.time() - next_run > newest["ttl"] + OVERDUE_S,
    }


def cells(row: Mapping[str, Any]) -> list[str]:
    """Return the cells of a schedule's row in a table, in the order of HEADS."""
    return [
        row["name"] if row["name"].isprintable() else repr(row["name"]),
        row["when"],
        utc(row["last_run"]) if row["last_run"] else "-",
        row["result"] + (f" ({row['error']})" if row["error"] else ""),
        utc(row["next_run"]) + (" OVERDUE" if row["overdue"] else ""),
    ]


def utc(moment: float) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(moment))
