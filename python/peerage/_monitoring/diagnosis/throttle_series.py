"""Turns one worker's throttles into the time series `peerage_throttle_*`.

An application may have a throttle for each host or tenant, and a metrics server keeps every series that it has seen.
So, as for functions (series.py), the first NAMES_MAX names that a worker reports keep their labels until it
ends. All later names are added up under OTHER.

The engine forgets the counts of a name that was not used lately, but a counter must not fall. So the labelled counters
grow by the difference between readings, and OTHER gets the remainder of the worker's totals.

A shielded client has a throttle for each model and each set of credentials, and these take none of those labels. Up to
MODELS_MAX models get their own label, if they are blocked or a pattern names them. Further blocked models and paused
credentials share one label for each declared throttle. The remaining ones, if never blocked, get none.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from ..._node.throttle_names import facts_of

QUESTION = "throttle_series"
NAMES_MAX = 200
MODELS_MAX = 50
OTHER = "(other)"
SHARED = "#*"  # this suffix, after a shielded client's throttle name, makes the label that its parts share

# The kind and meaning of each metric `peerage_throttle_*`, by its field in a worker's report.
METRICS = {
    "running": ("gauge", "Blocks of this throttle that run in this worker now"),
    "waiting": ("gauge", "Callers that wait for this throttle in this worker now"),
    "entered": ("counter", "Callers that this throttle has let in"),
    "refused": ("counter", "Callers that this throttle has refused"),
    "paused_seconds": ("gauge", "For how much longer this throttle is paused"),
    "breaker_open": ("gauge", "1 while the circuit breaker of this throttle is open"),
    "quota": ("gauge", "The size of this throttle's quota"),
    "quota_left": ("gauge", "What is left of this throttle's quota, as far as this worker knows. A debt is negative"),
}
COUNTERS = ("entered", "refused")

Report = Mapping[str, Any]


class _Counters:
    """The counters of one label, which only grow."""

    def __init__(self) -> None:
        self.values = dict.fromkeys(COUNTERS, 0)
        self.last_read: dict[str, Report] = {}  # by name

    def follow(self, reports: Sequence[Report]) -> None:
        """Add what the engine has counted since the last reports. A lower count means that it has restarted at zero."""
        for report in reports:
            for field in COUNTERS:
                before = self.last_read.get(report["name"], {}).get(field, 0)
                self.values[field] += report[field] - before if report[field] >= before else report[field]
        if reports:
            self.last_read = {report["name"]: report for report in reports}


class ThrottleSeries:
    """Builds one worker's series since its start, from its statistics and its reports on throttles."""

    def __init__(self, read_stats: Callable[[], Report], read_reports: Callable[[], Sequence[Report]]) -> None:
        self._read_stats = read_stats
        self._read_reports = read_reports
        self._lock = threading.Lock()  # two scrapes may overlap
        self._labelled: dict[str, _Counters] = {}
        self._models: set[str] = set()  # the labelled names that belong to models
        self._other_counts = dict.fromkeys(COUNTERS, 0)

    def read(self) -> list[dict[str, Any]]:
        """Return the values of each label, in the form of a report. A label that has appeared is always returned."""
        with self._lock:
            stats = self._read_stats()  # read these first, or OTHER would get the callers that came in between
            by_label: dict[str, list[Report]] = {}
            for report in self._read_reports():
                if (label := self._label_of(report)) is not None:
                    by_label.setdefault(label, []).append(report)
            self._reserve_labels(by_label)
            rows = [self._labelled_row(label, by_label.pop(label, [])) for label in self._labelled]
            if by_label or not self._labels_left():
                others = [report for reports in by_label.values() for report in reports]
                rows.append(self._other_row(stats, rows, others))
            return rows

    def _label_of(self, report: Report) -> str | None:
        name: str = report["name"]
        facts = facts_of(name)
        is_of_credentials = facts.credentials is not None and not report.get("limits")
        is_of_model = facts.model is not None and facts.credentials is None
        if name in self._models or not (is_of_credentials or is_of_model):
            return name
        was_blocked = report["paused_seconds"] or report["breaker_open"] or report["refused"]
        if is_of_model and (was_blocked or report.get("pattern")) and len(self._models) < MODELS_MAX:
            self._models.add(name)
            self._labelled[name] = _Counters()
            return name
        shared = facts.declared + SHARED
        is_followed = shared in self._labelled and name in self._labelled[shared].last_read
        return shared if was_blocked or is_followed or (is_of_model and report.get("pattern")) else None

    def _labels_left(self) -> int:
        return NAMES_MAX - len(self._labelled) + len(self._models)

    def _reserve_labels(self, by_label: Mapping[str, Sequence[Report]]) -> None:
        """Reserve the labels that are left for new names, the busiest names first."""
        new = [label for label in by_label if label not in self._labelled and label != OTHER]
        new.sort(key=lambda label: -sum(report[field] for report in by_label[label] for field in COUNTERS))
        for label in new[: self._labels_left()]:
            self._labelled[label] = _Counters()

    def _labelled_row(self, label: str, reports: Sequence[Report]) -> dict[str, Any]:
        counters = self._labelled[label]
        counters.follow(reports)
        row = {"name": label, **_gauges(reports), **counters.values}
        if reports and reports[0].get("quota") and reports[0]["name"] == label:
            row |= {field: reports[0][field] for field in ("quota", "quota_left")}
        return row

    def _other_row(self, stats: Report, labelled: Sequence[Report], others: Sequence[Report]) -> dict[str, Any]:
        def rest(field: str) -> int:
            return max(int(stats[f"throttles_{field}"] - sum(row[field] for row in labelled)), 0)

        self._other_counts = {field: max(count, rest(field)) for field, count in self._other_counts.items()}
        callers = {field: rest(field) for field in ("running", "waiting")}  # includes names that have no report
        return {"name": OTHER, **_gauges(others), **callers, **self._other_counts}


def _gauges(reports: Sequence[Report]) -> dict[str, Any]:
    """Return the gauges of the throttles that share a label."""
    return {
        "running": sum(report["running"] for report in reports),
        "waiting": sum(report["waiting"] for report in reports),
        "paused_seconds": max((report["paused_seconds"] for report in reports), default=0),
        "breaker_open": any(report["breaker_open"] for report in reports),
    }
