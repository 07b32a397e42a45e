"""Exports a node's statistics to OpenTelemetry as `peerage.*`, and its functions' series as `peerage.function.*`."""

from __future__ import annotations

import functools
import weakref
from collections import defaultdict
from typing import Any, Protocol

from ... import _native
from ..help_texts import GAUGES, TEXTS
from .series import METRICS, Point


class SeriesSource(Protocol):
    """The part of a node's Figures that the metrics need."""

    def read_series(self) -> list[Point]: ...


_sources: weakref.WeakKeyDictionary[SeriesSource, _native.Node] = weakref.WeakKeyDictionary()


def export(api: Any, source: SeriesSource, native: _native.Node) -> None:
    """Add a node to the metrics. `api` is the module `opentelemetry.metrics`."""
    is_first = not _sources
    _sources[source] = native
    if not is_first:
        return
    meter = api.get_meter("peerage", _native.VERSION)
    for name in native.stats():
        make = meter.create_observable_gauge if name in GAUGES else meter.create_observable_counter
        make(f"peerage.{name}", [functools.partial(_observe_statistic, api, name)], description=TEXTS[name])
    collected = _Collected(api)
    for name, metric in METRICS.items():
        make = meter.create_observable_counter if metric.is_counter else meter.create_observable_gauge
        make(f"peerage.function.{name}", [functools.partial(collected.observe, name)], description=metric.help)


def _observe_statistic(api: Any, name: str, _options: object) -> list[Any]:
    found: dict[str, float] = defaultdict(float)
    for native in list(_sources.values()):  # with the peer layer off, no node has an address
        found[native.address()] += native.stats()[name]
    return [api.Observation(value, {"peerage.address": address}) for address, value in found.items()]


class _Collected:
    """Shares one reading of all nodes among all metrics of a collection, because a reading visits every function."""

    def __init__(self, api: Any) -> None:
        self._api = api
        self._unread: dict[str, dict[tuple[str, ...], float]] = {}

    def observe(self, metric: str, _options: object) -> list[Any]:
        """Return the observations of one metric. A metric that is asked for again begins a new reading."""
        values = self._unread.pop(metric, None)
        if values is None:
            unread = _read_all()
            values = unread.pop(metric)
            self._unread = unread
        label = METRICS[metric].label
        return [self._api.Observation(value, _attributes(label, *labels)) for labels, value in values.items()]


def _read_all() -> dict[str, dict[tuple[str, ...], float]]:
    """Return each metric's values by address and labels. Nodes without an address are added up."""
    values: dict[str, dict[tuple[str, ...], float]] = {metric: defaultdict(float) for metric in METRICS}
    for source, native in list(_sources.items()):
        address = native.address()
        for point in source.read_series():
            values[point.metric][address, point.cache, point.function, point.cause, point.kind] += point.value
    return values


def _attributes(label: str, address: str, cache: str, function: str, cause: str, kind: str) -> dict[str, str]:
    """Return the attributes of a series. The cache and the function have the same attribute names as in spans."""
    attributes = {"peerage.address": address, "peerage.cache": cache, "code.function.name": function}
    return attributes | {f"peerage.{name}": value for name, value in ((label, cause), ("kind", kind)) if value}
