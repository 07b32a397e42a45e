"""Measures the CPU time that a miss adds to a Django function with one query, summed over all processes.

One worker calls, and the others are idle. The baseline is what a site writes by hand: `cache.get` and `cache.set` on
django-redis over TCP. All contenders take turns, and each figure is the median over the rounds of the difference to the
bare query. The rows are named `miss_cost_*`. Those that end in `_pays` have the hit ratio at which caching takes as
much CPU time as it saves.
"""

from __future__ import annotations

import contextlib
import random
import statistics
import time
from collections.abc import Iterator

from rig import postgres

from . import nodes
from .measure import Row, Size
from .rivals import Missing, Redis, free_port

WORKERS = 4, 40
GOALS = {"plain": 1.0, "tables": 1.25, "row": 1.55}
BARE, RIVAL = "no cache", "django-redis"


def _rounds(workers: int, kinds: list[str], variables: dict[str, str], size: Size) -> dict[str, list[list[float]]]:
    """Return the microseconds of a miss and of a hit, for each contender and round."""
    count = 2 if size.quick else workers
    with contextlib.closing(Redis()) as redis:
        environment = {
            **nodes.defaults(count),
            "PEER_ROLE": "worker",
            **variables,
            "BENCH_REDIS": f"redis://127.0.0.1:{redis.port}",
        }
        fleet = nodes.join([nodes.Process(environment, "misses_node") for _ in range(count)])
        try:
            time.sleep(size.calls(nodes.SETTLED_S, 0))
            fleet[0]("prepare", [redis.pid, *(other.pid for other in fleet[1:])], size.calls(200, 2))
            timed: dict[str, list[list[float]]] = {who: [] for who in (BARE, RIVAL, *kinds)}
            for _ in range(size.calls(201, 3)):
                for who in random.sample(list(timed), len(timed)):
                    timed[who].append(fleet[0]("time", who))
            return timed
        finally:
            nodes.close_all(fleet)


def _rows(name: str, kind: str, timed: dict[str, list[list[float]]], goal: float | None) -> Iterator[Row]:
    query = statistics.median(miss for miss, _ in timed[BARE])
    added, pays = {}, {}
    for who in kind, RIVAL:
        pairs = list(zip(timed[who], timed[BARE], strict=True))
        added[who] = statistics.median(miss - bare for (miss, _), (bare, _) in pairs)
        saved = statistics.median(bare - hit for (_, hit), (_, bare) in pairs)
        pays[who] = 100 * added[who] / (added[who] + saved)
    note = f"the query takes {query:.0f} us"
    yield Row(name, "us CPU", added[kind], {RIVAL: added[RIVAL]}, RIVAL, goal, note=note)
    yield Row(f"{name}_pays", "% of calls", pays[kind], {RIVAL: pays[RIVAL]}, RIVAL, note=note)


def miss_cost(size: Size, workers: int) -> Iterator[Row]:
    timed = _rounds(workers, list(GOALS), {}, size)
    for kind, goal in GOALS.items():
        yield from _rows(f"miss_cost_{workers}_{kind}", kind, timed, goal if workers == WORKERS[0] else None)


def rows_followed(size: Size) -> Iterator[Row]:
    if postgres.PROGRAM is None:
        raise Missing("PostgreSQL is not installed")
    with contextlib.closing(postgres.Postgres(free_port())) as server:
        timed = _rounds(WORKERS[0], ["tables"], {"BENCH_POSTGRES_PORT": str(server.port)}, size)
    yield from _rows("miss_cost_rows_followed", "tables", timed, None)
