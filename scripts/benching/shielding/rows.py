"""The figures of each scenario, and the rows that they make."""

from __future__ import annotations

import asyncio
import statistics
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, NamedTuple

from ..measure import Row, Size, best_of
from .scenarios import SCENARIOS, TROUBLE_ENDS_S

if TYPE_CHECKING:
    from .visits import Outcome


class Figure(NamedTuple):
    label: str
    unit: str
    of: Callable[[Outcome], float]


def _median_ms(seconds: list[float]) -> float:
    return 1000 * statistics.median(seconds or [0])


def _failures(run: Outcome) -> int:
    return sum(visit.has_failed for visit in run.visits)


def _cached_failures(run: Outcome) -> int:
    return sum(visit.has_failed and visit.was_cached for visit in run.visits)


def _failure_ms(run: Outcome) -> float:
    return _median_ms([visit.took_s for visit in run.visits if visit.has_failed])


def _cached_ms(run: Outcome) -> float:
    return _median_ms([visit.took_s for visit in run.visits if visit.was_cached])


def _new_ms(run: Outcome) -> float:
    return _median_ms([visit.took_s for visit in run.visits if not (visit.was_cached or visit.has_failed)])


def _recovery_s(run: Outcome) -> float:
    return max([0, *(visit.at_s - TROUBLE_ENDS_S for visit in run.visits if visit.has_failed)])


FIGURES = {
    "at_once": Figure("most fetches at once", "requests", lambda run: run.upstream.most_at_once),
    "refused": Figure("fetches beyond it", "requests", lambda run: run.upstream.over_quota),
    "requests": Figure("requests to the upstream", "requests", lambda run: run.upstream.requests_in_trouble),
    "bytes": Figure("unchanged bodies sent again", "KB", lambda run: run.upstream.sent_bytes / 1000),
    "failures": Figure("failed visits", "visits", _failures),
    "cached_failures": Figure("failed visits of cached pages", "visits", _cached_failures),
    "failure_time": Figure("time until a visitor gets an error", "ms", _failure_ms),
    "cached_time": Figure("time for a cached page", "ms", _cached_ms),
    "new_time": Figure("time for a new page", "ms", _new_ms),
    "recovery": Figure("last failed visit after its end", "s", _recovery_s),
    "memory": Figure("memory", "MB", lambda run: run.memory_bytes / 1e6),
}
# The label of each scenario, and its figures.
SHOWN = {
    "cold": ("cold start", ["at_once", "failures", "new_time"]),
    "quota": ("quota", ["refused", "failures"]),
    "hang": ("hang", ["at_once", "cached_failures", "failure_time"]),
    "reload": ("reload during a hang", ["at_once", "cached_failures"]),
    "outage": ("outage", ["requests", "cached_failures", "recovery"]),
    "ban": ("`Retry-After`", ["requests", "cached_failures"]),
    "healthy": ("healthy", ["bytes", "cached_time", "memory"]),
}


def lines(*only: str) -> dict[str, str]:
    """Return the lines of a table: those named like "cold_failures", or else all."""
    return {
        f"{label}: {FIGURES[figure].label}": f"shielding_{scenario}_{figure}"
        for scenario, (label, figures) in SHOWN.items()
        for figure in figures
        if not only or f"{scenario}_{figure}" in only
    }


def shielding(_size: Size, scenario: str) -> Iterator[Row]:
    import uvicorn_worker  # noqa: F401 (if it is missing, nothing starts)

    from .visits import play

    outcomes = asyncio.run(play(SCENARIOS[scenario]))
    for name in SHOWN[scenario][1]:
        figure = FIGURES[name]
        others = {who: figure.of(outcome) for who, outcome in outcomes.items()}
        ours = others.pop("ours")
        best = best_of(others)
        ratio = None if others[best] else ours + 1  # a baseline of zero must still order the runs
        yield Row(f"shielding_{scenario}_{name}", figure.unit, ours, others, best, ratio_is=ratio)
