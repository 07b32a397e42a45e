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
from typing import Any

from rig import Ports, postgres

from . import nodes
from .measure import Row, Size, cpu_us
from .rivals import Missing, Redis
from .shop_requests import schema

ORMS = {"django": "Django", "sqlalchemy": "SQLAlchemy"}
VISITS = "visits"  # in place of an ORM: Django's shop in whole requests (shop_visits.py)
CONTENDERS = {"ours": "rows", "tables": "tables", "tags": "tags", "no cache": "nothing"}
DJANGO_RIVALS = {"django-cacheops": "cacheops", "django-cachalot": "cachalot"}
USERS, SHARE_OF_TAGS_MIN = 200, 0.95
IMPORTERS, GROWTH_MIB_MAX = 4, 32


def start_database(stack: contextlib.ExitStack) -> postgres.Postgres:
    if postgres.PROGRAM is None:
        raise Missing("PostgreSQL is not installed")
    ports = stack.enter_context(contextlib.closing(Ports()))
    return stack.enter_context(contextlib.closing(postgres.Postgres(ports.base)))


def _serve(size: Size, program: str, cache: str, server: postgres.Postgres, redis: Redis) -> dict[str, Any]:
    """Let one contender fill its cache and serve the requests. Return its hits, answers and CPU time per request."""
    requests, users = size.calls(5000, 100), size.calls(USERS, 5)
    if program == VISITS:
        users = requests // 2  # a visit has at least two requests
    server.execute(schema(users))
    environment = {
        "ENABLE_PEERS": "0",
        "BENCH_CACHE": cache,
        "BENCH_PORT": str(server.port),
        "BENCH_REDIS": f"redis://127.0.0.1:{redis.port}",
    }
    with contextlib.closing(nodes.Process(environment, f"shop_{program}")) as process:
        process("fill", users)
        pids = [process.pid, process("backend"), *([redis.pid] if cache in DJANGO_RIVALS.values() else [])]
        before = sum(map(cpu_us, pids))
        return {**process("serve", requests, users), "cpu": (sum(map(cpu_us, pids)) - before) / requests}


def shop(size: Size, orm: str) -> Iterator[Row]:
    rivals = DJANGO_RIVALS if orm == "django" else {}
    if not all(map(importlib.util.find_spec, rivals.values())):
        raise Missing("django-cachalot or django-cacheops is not installed")
    with contextlib.ExitStack() as stack:
        server, redis = start_database(stack), stack.enter_context(contextlib.closing(Redis()))
        served = {who: _serve(size, orm, cache, server, redis) for who, cache in (CONTENDERS | rivals).items()}
    right, uncached_us = served["no cache"]["answers"], served["no cache"]["cpu"]
    hits = {who: 100 * each["hits"] / len(right) for who, each in served.items()}
    ours = hits.pop("ours")
    yield Row(
        f"shop_{orm}_hits", "% hits", ours, hits, "tags", 1, ratio_is=SHARE_OF_TAGS_MIN * hits["tags"] / max(ours, 1)
    )
    wrong = {who: sum(map(operator.ne, each["answers"], right)) for who, each in served.items()}
    ours = wrong.pop("ours")
    yield Row(f"shop_{orm}_wrong", "", ours, wrong, "no cache", 0, ratio_is=ours)
    cpu = {who: round(100 * each["cpu"] / uncached_us) for who, each in served.items()}
    yield Row(
        f"shop_{orm}_cpu",
        "% CPU",
        cpu.pop("ours"),
        dict(cpu),
        "no cache",
        note=f"a request takes {uncached_us:.0f} us without a cache",
    )


def shop_hit(size: Size) -> Iterator[Row]:
    with contextlib.ExitStack() as stack:
        (server := start_database(stack)).execute(schema(USERS))
        rows, tables = (
            nodes.Process({"ENABLE_PEERS": "0", "BENCH_CACHE": cache, "BENCH_PORT": str(server.port)}, "shop_django")
            for cache in ("rows", "tables")
        )
        stack.callback(nodes.close_all, [rows, tables])
        subjects = {"ours": (rows, 2000), "30 rows": (rows, 30), "tables": (tables, 30)}
        rounds = [
            {who: process("time_hit", count, size.calls(2000, 2)) for who, (process, count) in subjects.items()}
            for _ in range(3 * size.rounds)
        ]
    times = {who: statistics.median(each[who] for each in rounds) for who in subjects}
    yield Row("shop_hit", "us", times.pop("ours"), times, "30 rows", 1.1)


def shop_import(size: Size) -> Iterator[Row]:
    with contextlib.ExitStack() as stack:
        (server := start_database(stack)).execute(schema(USERS))
        environment = nodes.defaults(IMPORTERS) | {
            "PEER_ROLE": "worker",
            "BENCH_CACHE": "rows",
            "BENCH_PORT": str(server.port),
        }
        fleet = nodes.start_fleet(2 if size.quick else IMPORTERS, environment, "shop_django")
        stack.callback(nodes.close_all, fleet)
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
