"""Turns one worker's throttles into the time series `peerage_throttle_*`.

An application may have a throttle for each host or tenant, and a metrics server keeps every series that it has seen.
So, as for functions (_diagnosis/series.py), the first NAMES_MAX names that a worker reports keep their labels until it
ends. All later names are added up under OTHER.

The engine forgets the counts of a name that was not used lately, but a counter must not fall. So the labelled counters
grow by their differences, and OTHER gets what they lack of the worker's totals.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Mapping, Sequence
from typing import Any

QUESTION = "throttle_series"
NAMES_MAX = 200
OTHER = "(other)"

# The kind and meaning of each metric `peerage_throttle_*`, by its field in a worker's report.
METRICS = {
    "running": ("gauge", "Blocks of this throttle that run in this worker now"),
    "waiting": ("gauge", "Callers that wait for this throttle in this worker now"),
    "entered": ("counter", "Callers that this throttle has let in"),
    "refused": ("counter", "Callers that this throttle has refused"),
    "paused_seconds": ("gauge", "For how much longer this throttle is paused"),
    "breaker_open": ("gauge", "1 while the circuit breaker of this throttle is open"),
}
COUNTERS = ("entered", "refused")
GAUGES = ("running", "waiting", "paused_seconds", "breaker_open")

Report = Mapping[str, Any]


class _Counters:
    """The counters of one label, which only grow."""

    def __init__(self) -> None:
        self.values = dict.fromkeys(COUNTERS, 0)
        self._last_read = dict.fromkeys(COUNTERS, 0)

    def follow(self, report: Report) -> None:
        """Add what the engine has counted since the last report. A lower count has begun again at zero."""
        for field, before in self._last_read.items():
            count = report[field]
            self.values[field] += count - before if count >= before else count
            self._last_read[field] = count


class ThrottleSeries:
    """The series of one worker since its start, from its statistics and its reports on throttles."""

    def __init__(self, read_stats: Callable[[], Report], read_reports: Callable[[], Sequence[Report]]) -> None:
        self._read_stats = read_stats
        self._read_reports = read_reports
        self._lock = threading.Lock()  # two scrapes may overlap
        self._labelled: dict[str, _Counters] = {}
        self._other_counts = dict.fromkeys(COUNTERS, 0)

    def read(self) -> list[dict[str, Any]]:
        """Return the values of each label, in the form of a report. A label that has appeared is always returned."""
        with self._lock:
            stats = self._read_stats()  # first, or OTHER would get the callers that came in between
            reports = {report["name"]: report for report in self._read_reports()}
            self._reserve_labels(reports)
            rows = [self._labelled_row(name, reports.pop(name, None)) for name in self._labelled]
            if reports or len(self._labelled) >= NAMES_MAX:
                rows.append(self._other_row(stats, rows, list(reports.values())))
            return rows

    def _reserve_labels(self, reports: Mapping[str, Report]) -> None:
        """Give new names the labels that are left, the busiest names first."""
        new = [report for name, report in reports.items() if name not in self._labelled and name != OTHER]
        new.sort(key=lambda report: -report["entered"] - report["refused"])
        for report in new[: NAMES_MAX - len(self._labelled)]:
            self._labelled[report["name"]] = _Counters()

    def _labelled_row(self, name: str, report: Report | None) -> dict[str, Any]:
        counters = self._labelled[name]
        if report is None:
            return {"name": name, **dict.fromkeys(GAUGES, 0), **counters.values}
        counters.follow(report)
        return {"name": name, **{field: report[field] for field in GAUGES}, **counters.values}

    def _other_row(self, stats: Report, labelled: Sequence[Report], others: Sequence[Report]) -> dict[str, Any]:
        def rest(field: str) -> int:
            return max(int(stats[f"throttles_{field}"] - sum(row[field] for row in labelled)), 0)

        self._other_counts = {field: max(count, rest(field)) for field, count in self._other_counts.items()}
        return {
            "name": OTHER,
            "running": rest("running"),
            "waiting": rest("waiting"),
            "paused_seconds": max((report["paused_seconds"] for report in others), default=0),
            "breaker_open": any(report["breaker_open"] for report in others),
            **self._other_counts,
        }
