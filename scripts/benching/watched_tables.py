"""What `tables=True` costs and saves in Django: a hit beside django-cachalot on Redis and beside no cache, a watched
statement, and the invalidation of a commit in a fleet. Each contender is a process with SQLite in memory."""

from __future__ import annotations

import contextlib
import functools
import importlib.util
from collections.abc import Iterator

import rig

from . import nodes
from .measure import Row, Size, row_of
from .rivals import Missing, Redis

NODE = "watched_tables_node"
WORKERS = 4, 40


def _rounds(contenders: dict[str, tuple[nodes.Process, str]], calls: int, size: Size) -> dict[str, list[float]]:
    """Return the mean microseconds of each contender's subject in each round. A first round fills the caches."""
    rounds = [
        {who: process("time", subject, calls) for who, (process, subject) in contenders.items()}
        for _ in range(3 * size.rounds + 1)
    ]
    return {who: [each[who] for each in rounds[1:]] for who in contenders}


def _with_limit(row: Row, more_us: float) -> Row:
    """Give a row the goal of taking at most so much longer than its baseline."""
    row.goal = 1 + more_us / row.others[row.against]
    return row


def tables_hit(size: Size) -> Iterator[Row]:
    if importlib.util.find_spec("cachalot") is None:
        raise Missing("django-cachalot is not installed")
    with contextlib.ExitStack() as stack:
        redis = stack.enter_context(contextlib.closing(Redis()))
        ours, cachalot = (
            stack.enter_context(contextlib.closing(nodes.Process({"ENABLE_PEERS": "0", **variables}, NODE)))
            for variables in ({}, {"BENCH_CACHALOT": f"redis://127.0.0.1:{redis.port}"})
        )
        contenders = {
            "ours": (ours, "followed"),
            "django-cachalot": (cachalot, "queries"),
            "no cache": (ours, "queries"),
        }
        yield row_of("tables_hit", "us", _rounds(contenders, size.calls(20, 2), size), "django-cachalot", 0.2)
        timed = _rounds({"ours": (ours, "followed"), "without the option": (ours, "plain")}, size.calls(2000, 2), size)
        yield _with_limit(row_of("tables_hit_option", "us", timed, "without the option", None), 2)
        for name in "select", "update":
            contenders = {"ours": (ours, name), "not watched": (ours, f"{name}_unwatched")}
            timed = _rounds(contenders, size.calls(300, 2), size)
            yield _with_limit(row_of(f"tables_{name}", "us", timed, "not watched", None), 10)


def tables_commit(size: Size, workers: int) -> Iterator[Row]:
    count = 2 if size.quick else workers
    environment = {**nodes.defaults(count), "PEER_ROLE": "worker"}
    fleet = nodes.join([nodes.Process(environment, NODE) for _ in range(count)])
    try:
        for tables in 1, 5:
            subject = f"commit_{tables}"
            contenders = {"ours": (fleet[0], subject), "not watched": (fleet[0], f"{subject}_unwatched")}
            timed = _rounds(contenders, size.calls(20, 2), size)
            yield row_of(f"tables_commit_{workers}_{tables}", "us", timed, "not watched", None)
    finally:
        nodes.close_all(fleet)


def tables_locked(size: Size) -> Iterator[Row]:
    """Measure the first hit after a write in a guest, which asks a worker, and in a worker, which asks nobody.

    The baseline is the second hit, for which a guest does not ask either."""
    environment = nodes.defaults(3)
    fleet = nodes.join([nodes.Process(environment | {"PEER_ROLE": "worker"}, NODE) for _ in range(2)])
    try:
        fleet.append(nodes.Process(environment | {"PEER_ROLE": "guest"}, NODE))
        contenders = {"worker": fleet[0], "guest": fleet[-1]}
        for process in contenders.values():
            process("time", "followed", 1)  # this makes its tables
        for role, process in contenders.items():
            # The new tables are in doubt for ten seconds.
            rig.until(functools.partial(process, "hits after writes", 1), what="a writer gets no hit", pause_s=4)
            rounds = [process("hits after writes", size.calls(300, 20)) for _ in range(3 * size.rounds)]
            if not all(rounds):
                raise RuntimeError(f"a {role} has lost a hit of a quiet table")
            timed = {who: [each[at] for each in rounds] for at, who in enumerate(["ours", "the next hit"])}
            yield row_of(f"tables_locked_{role}", "us", timed, "the next hit", None)
    finally:
        nodes.close_all(fleet)


def _commit_of_misses(name: str, process: nodes.Process, size: Size) -> Row:
    rounds = [
        {
            who: process("commit of misses", tables, size.calls(1000, 10))
            for who, tables in (("ours", True), ("plain functions", False))
        }
        for _ in range(size.rounds + 1)
    ]
    return row_of(name, "ms", {who: [each[who] for each in rounds[1:]] for who in rounds[0]}, "plain functions", 2)


def tables_unfollowed(size: Size) -> Iterator[Row]:
    """Measure Django's `get` with and without its check for a run around it, and a commit that shares results.

    That check serves the warning that a function with `tables=True` reads values from another cache.
    """
    with contextlib.closing(nodes.Process({"ENABLE_PEERS": "0"}, NODE)) as process:
        rounds = [
            {who: process("get", who == "ours", size.calls(10_000, 2)) for who in ("ours", "without the check")}
            for _ in range(3 * size.rounds)
        ]
        timed = {who: [each[who] for each in rounds] for who in rounds[0]}
        yield _with_limit(row_of("tables_get", "us", timed, "without the check", None), 0.2)
        yield _commit_of_misses("tables_misses_commit", process, size)
    count = 2 if size.quick else WORKERS[0]
    environment = {**nodes.defaults(count), "PEER_ROLE": "worker"}
    fleet = nodes.join([nodes.Process(environment, NODE) for _ in range(count)])
    try:
        yield _commit_of_misses("tables_misses_commit_fleet", fleet[0], size)
    finally:
        nodes.close_all(fleet)
