"""Rows about `delete_pattern`: its time for each key and its memory must not grow with the number of keys."""

from __future__ import annotations

import statistics
import time
import tracemalloc
from collections.abc import Iterator

from peerage import Cache, testing

from .measure import Row, Size

BATCH = 1000


def delete_pattern(size: Size) -> Iterator[Row]:
    few = size.calls(100_000, 100)
    (few_us, few_kb), (many_us, many_kb) = (_measure(count, size.calls(3, 1)) for count in (few, 10 * few))
    against, note = f"{few:,} keys", f"{10 * few:,} keys on three nodes"
    yield Row("delete_pattern", "us", many_us, {against: few_us}, against, 1.5, note=note)
    yield Row("delete_pattern_memory", "KB", many_kb, {against: few_kb}, against, 1.5, note=note)


def _measure(count: int, rounds: int) -> tuple[float, float]:
    """Microseconds for each key, and the peak of the caller's Python heap."""
    with testing.fleet(3, cache_bytes="512MiB", timeout=5) as nodes:
        cache = nodes[0].cache("sessions", copies=False)
        seconds = []
        for _ in range(rounds):
            _fill(cache, count)
            began = time.perf_counter()
            assert cache.delete_pattern("user:*") == count
            seconds.append(time.perf_counter() - began)
        _fill(cache, count)
        tracemalloc.start()
        cache.delete_pattern("user:*")
        _, peak = tracemalloc.get_traced_memory()
        tracemalloc.stop()
        assert not cache.keys()
    return statistics.median(seconds) / count * 1e6, peak / 1000


def _fill(cache: Cache, count: int) -> None:
    for first in range(0, count, BATCH):
        cache.set_many({f"user:{number:07}": number for number in range(first, min(first + BATCH, count))})
