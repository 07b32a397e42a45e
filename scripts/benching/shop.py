"""Compares following rows with whole tables, tags and two caches of Django's ORM, in a shop on PostgreSQL.

Each contender is a process that gets the same requests on the same rows. `shop_import` measures what a large import
costs in memory and in lost results.
"""

from __future__ import annotations

import contextlib
import importlib.util
import operator
import statistics
from collections.abc import Iterator

from rig import Ports, postgres

from . import nodes
from .measure import Row, Size
from .rivals import Missing, Redis

NODE = "shop_node"
CONTENDERS = {"ours": "rows", "tables": "tables", "tags": "tags", "django-cacheops": "cacheops",
              "django-cachalot": "cachalot", "no cache": "nothing"}
HITS_MIN, SHARE_OF_TAGS_MIN = 90, 0.95
IMPORTERS, GROWTH_MIB_MAX = 4, 32


def _database(stack: contextlib.ExitStack) -> dict[str, str]:
    if postgres.PROGRAM is None:
        raise Missing("PostgreSQL is not installed")
    ports = stack.enter_context(contextlib.closing(Ports()))
    return {"BENCH_PORT": str(stack.enter_context(contextlib.closing(postgres.Postgres(ports.base))).port)}


def shop(size: Size) -> Iterator[Row]:
    if not all(map(importlib.util.find_spec, ("cachalot", "cacheops"))):
        raise Missing("django-cachalot or django-cacheops is not installed")
    requests = size.calls(5000, 100)
    with contextlib.ExitStack() as stack:
        redis = stack.enter_context(contextlib.closing(Redis()))
        environment = _database(stack) | {"ENABLE_PEERS": "0", "BENCH_REDIS": f"redis://127.0.0.1:{redis.port}"}
        processes = {who: nodes.Process(environment | {"BENCH_CACHE": cache}, NODE)
                     for who, cache in CONTENDERS.items()}
        stack.callback(nodes.close_all, list(processes.values()))
        served = {who: process("serve", requests, size.calls(200, 5)) for who, process in processes.items()}
        rounds = [{who: processes[who]("time_hit", size.calls(2000, 2)) for who in ("ours", "tables")}
                  for _ in range(size.rounds)]
    right = served["no cache"]["answers"]
    hits = {who: 100 * each["hits"] / len(right) for who, each in served.items()}
    ours = hits.pop("ours")
    least = max(HITS_MIN, SHARE_OF_TAGS_MIN * hits["tags"])
    yield Row("shop_hits", "% hits", ours, hits, "tags", 1, ratio_is=least / max(ours, 1))
    for name, counts in [
        ("statements", {who: each["statements"] for who, each in served.items()}),
        ("wrong", {who: sum(map(operator.ne, each["answers"], right)) for who, each in served.items()}),
    ]:
        ours = counts.pop("ours")
        yield Row(f"shop_{name}", "", ours, counts, "no cache", ratio_is=ours / max(counts["no cache"], 1))
    ours, tables = (statistics.median(each[who] for each in rounds) for who in ("ours", "tables"))
    yield Row("shop_hit", "us", ours, {"tables": tables}, "tables", 1.1)


def shop_import(size: Size) -> Iterator[Row]:
    with contextlib.ExitStack() as stack:
        environment = _database(stack) | nodes.defaults(IMPORTERS) | {"PEER_ROLE": "worker", "BENCH_CACHE": "rows"}
        fleet = nodes.start_fleet(2 if size.quick else IMPORTERS, environment, NODE)
        stack.callback(nodes.close_all, fleet)
        fleet[0]("serve", 0, 200)
        for process in fleet * 2:
            process("count_quiet_runs")
        before = [process("memory") for process in fleet]
        for process in fleet:
            process.begin("import_orders", size.calls(100_000 // IMPORTERS, 100))
        for process in fleet:
            process.answer()
        growth = max(process("memory") - earlier for process, earlier in zip(fleet, before, strict=True))
        lost = sum(process("count_quiet_runs") for process in fleet)
    yield Row("shop_import_memory", "MiB", growth, {"limit": GROWTH_MIB_MAX}, "limit", 1)
    yield Row("shop_import_lost", "", lost, {"limit": 0}, "limit", 0, ratio_is=lost)
