"""Rows about glibc's arenas: the memory and speed of eight threads with MALLOC_ARENA_MAX=1, which deploy/ sets, and
without it. glibc reads the variable when a process starts, so each run is a new one."""

from __future__ import annotations

import contextlib
import logging
import os
import random
import re
import sqlite3
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest import mock

from peerage import Peers, testing

from .measure import Row, Size, elsewhere, row_of

THREADS = 8
SETTINGS = {"ours": {"MALLOC_ARENA_MAX": "1"}, "default": {}}


def arenas(size: Size) -> Iterator[Row]:
    calls, note = size.calls(2000, 200), f"{THREADS} threads, values of 128 bytes to 256 KiB"
    for mib in (16, 64):
        growth = _compare(size.calls(3, 1), _growth_mib, mib, calls)
        yield row_of(f"arenas_memory_{mib}", "MiB", growth, "default", 1, note)
    runs = size.calls(5, 1)
    yield row_of("arenas_miss", "us", _compare(runs, _miss_us, calls // 2), "default", 1.1, note)
    yield row_of("arenas_requests", "us", _compare(runs, _requests_us, calls // 8), "default", 1.1, note)
    yield row_of(
        "arenas_queries",
        "us",
        _compare(runs, _query_us, calls // 50),
        "default",
        1.1,
        f"{THREADS} threads that allocate without the GIL",
    )


def _compare(runs: int, function: Callable[..., float], *given: int) -> dict[str, list[float]]:
    found: dict[str, list[float]] = {who: [] for who in SETTINGS}
    others = {name: value for name, value in os.environ.items() if name != "MALLOC_ARENA_MAX"}
    for _ in range(runs):
        for who, setting in SETTINGS.items():
            with mock.patch.dict(os.environ, {**others, **setting}, clear=True):
                found[who].append(elsewhere(function, *given))
    return found


def _in_threads(calls: int, call: Callable[[str, int], object]) -> float:
    """Each thread makes so many calls, with new keys and mixed sizes. Returns the microseconds for one."""

    def run(thread: int) -> None:
        chance = random.Random(thread)
        for number in range(calls):
            call(f"{thread} {number}", int(2 ** chance.uniform(7, 18)))

    began = time.perf_counter()
    with ThreadPoolExecutor(THREADS) as threads:
        list(threads.map(run, range(THREADS)))
    return (time.perf_counter() - began) * 1e6 / calls / THREADS


def _misses(mib: int, calls: int) -> tuple[float, float]:
    """The microseconds of a miss, and the growth of the process at its peak in MiB."""
    logging.disable(logging.WARNING)  # that the function never hits
    with Peers(enable_peers=False, cache_bytes=mib << 20) as peers:
        function = peers.cache("results", ttl="1h").cached(name="result")(lambda key, size: b"x" * size)
        function("first", 1)
        before = _status_mib("VmRSS")
        return _in_threads(calls, function), _status_mib("VmHWM") - before


def _growth_mib(mib: int, calls: int) -> float:
    return _misses(mib, calls)[1]


def _miss_us(calls: int) -> float:
    return _misses(16, calls)[0]


def _requests_us(calls: int) -> float:
    logging.disable(logging.WARNING)  # that set values are evicted
    with testing.fleet(3, cache_bytes="16MiB", timeout=5) as nodes:
        writer, reader = (node.cache("values", copies=False) for node in nodes[:2])
        return _in_threads(calls, lambda key, size: (writer.set(key, b"x" * size), reader.get(key)))


def _query_us(calls: int) -> float:
    """The setting also applies to the application's libraries."""

    def query(key: str, size: int) -> None:
        with contextlib.closing(sqlite3.connect(":memory:")) as database:
            database.execute(
                "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 500) "
                "SELECT count(DISTINCT hex(randomblob(i * 4))) FROM n"
            ).fetchone()

    return _in_threads(calls, query)


def _status_mib(field: str) -> float:
    return int(re.findall(rf"{field}:\s+(\d+)", Path("/proc/self/status").read_text())[0]) / 1024
