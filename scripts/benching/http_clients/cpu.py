"""Measures the CPU time of a request, summed over all workers and Redis."""

from __future__ import annotations

import statistics
from collections.abc import Iterator
from typing import NamedTuple

from ..measure import Row, Size, cpu_us
from .contenders import CACHES, CANNED, OTHER_LIBRARIES, UNCACHED
from .worker import Site, site


class Case(NamedTuple):
    label: str
    method: str
    path: str  # {} stands for a name that is new in each request
    against: str
    goal: float
    baselines: tuple[str, ...] = UNCACHED


CASES = {
    "hit": Case("a hit", "GET", "page/popular", "canned httpx", 1.35, CANNED),
    "miss": Case("a miss", "GET", "page/{}", "hishel Redis", 0.85),
    "unstored": Case("an answer with `no-store`", "GET", "unstored/page", "httpx", 1.7),
    "post": Case("a POST", "POST", "unstored/{}", "httpx", 2.0),
}
LINES = {case.label: f"http_clients_cpu_{name}" for name, case in CASES.items()}


def http_clients_cpu(size: Size) -> Iterator[Row]:
    with site(size, "readme") as running:
        for name, case in CASES.items():
            others = _median_costs(running, case, size)
            ours = others.pop("ours")
            if name == "hit":  # the table shows these in the columns of the uncached clients
                others |= {library: others[f"canned {library}"] for library in UNCACHED}
            yield Row(f"http_clients_cpu_{name}", "us CPU", ours, others, case.against, case.goal)


def _median_costs(running: Site, case: Case, size: Size) -> dict[str, float]:
    """Return the microseconds of a request for each contender. They take turns, and the first round only warms up."""
    costs: dict[str, list[float]] = {contender: [] for contender in (*CACHES, *OTHER_LIBRARIES, *case.baselines)}
    for turn in range(size.rounds + 1):
        paths = [case.path.format(f"{turn}-{number}") for number in range(size.calls(50, 3))]
        for contender, found in costs.items():
            urls = [running.upstream.url(contender, path) for path in paths]
            before = _spent_us(running)
            running.workers[0]("send_in_turn", contender, case.method, urls)
            found.append((_spent_us(running) - before) / len(urls))
    return {contender: statistics.median(found[1:]) for contender, found in costs.items()}


def _spent_us(running: Site) -> float:
    return cpu_us(running.redis_pid) + sum(cpu_us(worker.pid) for worker in running.workers)
