"""Turns one worker's rows into the time series `peerage_function_*`, for Prometheus and OpenTelemetry.

A metrics server keeps every series that it has ever seen, and reads a falling counter as a restart. So the series can't
follow the rows that are the largest at the moment, as the dashboard does. Instead, the first NAMES_MAX names that a
worker reports keep their labels until it ends, and all later names are added up under OTHER.

A rate needs an earlier sample. So all series of a name start together, at zero if possible: there is one for each
cause, even before the function or cache is first called. Such idle names may take only half of the NAMES_MAX labels.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

from . import failures, kinds, origins, traffic
from .rows import CAUSES, OWN_CACHES, WorkerRow

NAMES_MAX = 200
KINDS_MAX = 100  # the most kinds of request with a label, for all origins together
OTHER = ("(other)", "(other)")  # the labels `cache` and `function` of all names beyond NAMES_MAX


class Metric(NamedTuple):
    """The description of one metric."""

    is_counter: bool
    help: str
    label: str = "cause"  # the name of its third label, if it has one


METRICS = {
    "hits": Metric(True, "Calls in this worker that were answered from the cache"),
    "runs": Metric(True, "Runs of the function in this worker"),
    "run_seconds": Metric(True, "The total duration of the runs in this worker"),
    "misses": Metric(True, "Misses by their cause. Mostly the owner of a key counts them, so sum over all workers"),
    "unstored": Metric(True, "An origin's fetches in this worker that were not stored, by their reason"),
    "uncached": Metric(True, "An origin's requests in this worker that the cache may not answer, by their reason"),
    "requests": Metric(True, "An origin's requests in this worker, by their outcome", "outcome"),
    "broken_streams": Metric(True, "An origin's streams in this worker that broke off after they had begun"),
    "silent_seconds": Metric(False, "For how long this worker's requests to an origin have got no response"),
    "fetches": Metric(True, "What this worker has sent to an origin, by its kind and by how it has ended", "outcome"),
    "hang_seconds": Metric(False, "For how long one kind of request has hung in this worker, while it does"),
    "failure_age_seconds": Metric(False, "The age of the last failure of a kind that fails in this worker"),
    "entries": Metric(False, "Entries in this worker's memory, including backups and copies"),
    "bytes": Metric(False, "The memory that the entries take in this worker"),
    "stale_age_seconds": Metric(False, "The age of the oldest stale result that hides failed runs, while there is one"),
}

_AGES = "stale_age_seconds", "hang_seconds", "failure_age_seconds"  # these have a series only while they apply

Series = tuple[str, str, str, str, str]  # the fields of a Point, except its value


class Point(NamedTuple):
    """The present value of one series. `cause` is a reason, an outcome, the class of an exception, or empty."""

    metric: str
    cache: str
    function: str
    cause: str
    value: float
    kind: str = ""  # the kind of an origin's requests


class MetricSeries:
    """Holds the series of one worker since its start. `read_rows` returns all of the worker's rows, without a limit."""

    def __init__(self, read_rows: Callable[[], list[WorkerRow]]) -> None:
        self._read_rows = read_rows
        self._lock = threading.Lock()  # Prometheus and OpenTelemetry may read at the same time
        self._labelled: set[tuple[str, str]] = set()
        self._kinds: set[tuple[str, str, str]] = set()  # the kinds of request that have a label
        self._values: dict[Series, float] = {}

    def read(self) -> list[Point]:
        """Return the current value of each series. Once a series has appeared, it stays, unless it is one of _AGES."""
        rows = self._read_rows()
        with self._lock:
            sums = dict.fromkeys(self._values, 0.0)
            ages: dict[Series, float] = {}
            # If a reading finds more names than there are free labels, those with most memory and traffic come first.
            for row in _by_importance(rows):
                if _is_idle(row) and len(self._labelled) >= NAMES_MAX // 2:
                    continue
                cache, function = self._labels_of(row)
                for metric, cause, value, *kind in (*_values_of(row), *_ages_of(row)):
                    series = metric, cache, function, cause, self._label_of_kind(cache, function, *kind) if kind else ""
                    if metric in _AGES:
                        ages[series] = max(ages.get(series, 0.0), value)
                    else:
                        sums[series] = sums.get(series, 0.0) + value
            # Threads count without a lock, so a count can fall slightly. That must not look like a restart.
            for series, value in sums.items():
                if METRICS[series[0]].is_counter:
                    self._values[series] = max(value, self._values.get(series, 0.0))
                else:
                    self._values[series] = value
            return [Point(*series[:4], value, series[4]) for series, value in (self._values | ages).items()]

    def _label_of_kind(self, cache: str, function: str, kind: str) -> str:
        if len(self._kinds) < KINDS_MAX:
            self._kinds.add((cache, function, kind))
        return kind if kind and (cache, function, kind) in self._kinds else OTHER[0]

    def _labels_of(self, row: WorkerRow) -> tuple[str, str]:
        """Return the labels `cache` and `function` of a row, and reserve them if there is room."""
        labels = row["cache"], row["name"]
        if row["kind"] != "other" and len(self._labelled) < NAMES_MAX:
            self._labelled.add(labels)
        return labels if labels in self._labelled else OTHER


def _is_idle(row: WorkerRow) -> bool:
    return not any(value for _, _, value, *_ in _values_of(row))


def _by_importance(rows: list[WorkerRow]) -> list[WorkerRow]:
    """Sort the rows by their share of the worker's memory plus their share of its requests, the greatest first."""
    size = sum(row["bytes"] for row in rows) or 1
    requests = sum(row["requests"] for row in rows) or 1
    return sorted(rows, key=lambda row: -row["bytes"] / size - row["requests"] / requests)


def _values_of(row: WorkerRow) -> Iterable[tuple[Any, ...]]:
    """Return (metric, cause, value) for each series of a row."""
    causes = () if row["cache"].startswith(OWN_CACHES) else CAUSES
    return [
        ("hits", "", row["hits"]),
        ("runs", "", row["runs"]),
        ("run_seconds", "", row["seconds"]),
        ("entries", "", row["entries"]),
        ("bytes", "", row["bytes"]),
        *(("misses", cause, row["misses"][cause]) for cause in causes),
        *(_of_origin(row) if row["kind"] == "origin" else ()),
    ]


def _of_origin(row: WorkerRow) -> Iterable[tuple[Any, ...]]:
    """Return (metric, cause, value) for each series that only an origin has.

    A reason's series begins with its first request, because most origins have only one or two of the many reasons. So
    do the series of a kind, unless the upstream has declined all its requests, as for a model that does not exist.
    """
    requests = row["traffic"]
    unstored = origins.count_unstored(row)
    outcomes = traffic.count_by(requests, "outcome")
    fates = [(kinds.name_of(each), traffic.fates_of(each)) for each in requests]
    fates = [(name, counts) for name, counts in fates if sum(counts.values()) > counts["declined"]]
    return [
        *(("unstored", reason, unstored.get(reason, 0)) for reason in origins.UNSTORED),
        ("requests", "hit", row["hits"]),
        ("requests", "waited", row["waited"]),
        *(("requests", outcome, outcomes.get(outcome, 0)) for outcome in traffic.OUTCOMES),
        *(("uncached", reason, count) for reason, count in origins.count_uncached(row).items()),
        ("broken_streams", "", sum(each["broken"] for each in requests)),
        ("silent_seconds", "", kinds.verdict_on(requests).silent_s),
        *(("fetches", fate, count, name) for name, counts in fates for fate, count in counts.items()),
    ]


def _ages_of(row: WorkerRow) -> Iterable[tuple[Any, ...]]:
    """Yield (metric, cause, value), with the kind if there is one, for each ongoing failure or hang of a row."""
    if (failure := row["failure"]) and failure["stale_seconds"]:
        yield "stale_age_seconds", failure["exception"], failure["stale_seconds"]
    for each in row["traffic"]:
        found = kinds.verdict_on([each])
        if found.hang and found.hang["is_total"]:
            yield "hang_seconds", "", found.hang["seconds"], kinds.name_of(each)
        if found.failing and not found.is_refusal and found.failing["ago_seconds"] <= failures.RECENT_S:
            yield "failure_age_seconds", found.cause, found.failing["ago_seconds"], kinds.name_of(each)
