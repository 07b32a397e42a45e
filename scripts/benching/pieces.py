"""Rows about values in pieces: 60 MB must take about ten times the time and memory of 6 MB, which fit into a frame."""

from __future__ import annotations

import re
import statistics
import time
from collections.abc import Iterator
from pathlib import Path

from peerage import testing

from .measure import Row, Size, elsewhere

MB = 1_000_000


def large_value(size: Size) -> Iterator[Row]:
    rounds, note = size.calls(9, 1), "60 MB, set at one of three nodes and read at another"
    small_ms, large_ms = (elsewhere(_time_ms, mb, rounds) for mb in (6, 60))
    yield Row("large_value", "ms", large_ms, {"6 MB": small_ms}, "6 MB", 15, note=note)
    small_mb, large_mb = (elsewhere(_memory_mb, mb) for mb in (6, 60))
    yield Row("large_value_memory", "MB", large_mb, {"6 MB": small_mb}, "6 MB", 15, note=note)


def _round_trips(mb: int, rounds: int) -> tuple[list[float], float]:
    """The seconds of each round, and the growth of the process at its peak in MB."""
    value, seconds = b"x" * (mb * MB), []
    with testing.fleet(3, cache_bytes="1GiB", timeout=5) as nodes:
        caches = [node.cache("results", copies=False) for node in nodes]
        before = _peak_mb()
        for number in range(rounds):
            began = time.perf_counter()
            caches[number % 3].set(f"query {number}", value)
            found = caches[(number + 1) % 3].get(f"query {number}")
            seconds.append(time.perf_counter() - began)
            assert found == value
            del found
        return seconds, _peak_mb() - before


def _time_ms(mb: int, rounds: int) -> float:
    return statistics.mean(_round_trips(mb, rounds)[0]) * 1000      # a mean, because owners vary


def _memory_mb(mb: int) -> float:
    """Three rounds, so that each node has written and read."""
    return _round_trips(mb, 3)[1]


def _peak_mb() -> float:
    return int(re.findall(r"VmHWM:\s+(\d+)", Path("/proc/self/status").read_text())[0]) * 1024 / MB
