"""Rows about values in pieces. To write and read 60 MB must take about ten times the time and memory of 6 MB, which fit
into a frame. A repeated hit must take about as long as with diskcache."""

from __future__ import annotations

import re
import statistics
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from peerage import Peers, testing

from .measure import Row, Size, elsewhere, row_of, tight, time_tight

MB = 1_000_000


def large_value(size: Size) -> Iterator[Row]:
    rounds, note = size.calls(9, 1), "60 MB, set at one of three nodes and read at another"
    small_ms, large_ms = (elsewhere(_time_ms, mb, rounds) for mb in (6, 60))
    yield Row("large_value", "ms", large_ms, {"6 MB": small_ms}, "6 MB", 15, note=note)
    small_mb, large_mb = (elsewhere(_memory_mb, mb) for mb in (6, 60))
    yield Row("large_value_memory", "MB", large_mb, {"6 MB": small_mb}, "6 MB", 15, note=note)


def large_hit(size: Size) -> Iterator[Row]:
    with (
        testing.fleet(3, cache_bytes="256MiB", timeout=5) as nodes,
        Peers(enable_peers=False, cache_bytes="256MiB") as alone,
    ):
        for mb in (9, 40)[: size.calls(2, 1)]:
            yield from _hits(size, mb, nodes[0], alone)


def _hits(size: Size, mb: int, member: Peers, alone: Peers) -> Iterator[Row]:
    import diskcache
    import numpy
    import pandas

    def table() -> pandas.DataFrame:
        return pandas.DataFrame(numpy.random.default_rng(1).random((mb * MB // 80, 10)))

    for kind, peers, readonly in (("", member, False), ("_readonly", member, True), ("_alone", alone, False)):
        name = f"large_hit_{mb}{kind}"
        cache = peers.cache(name, ttl="1h", pickle=True, readonly=readonly)
        with tempfile.TemporaryDirectory(prefix="peerage-bench-") as folder, diskcache.Cache(folder) as disk:
            functions = {"ours": cache.cached(name="table")(table), "diskcache": disk.memoize()(table)}
            for function in [*functions.values()] * 2:
                assert function().equals(table())
            subjects = {who: tight("call()", call=call) for who, call in functions.items()}
            timed = time_tight(subjects, 1, size, size.calls(3, 1))
        cache.clear()
        in_ms = {who: [ns / 1e6 for ns in times] for who, times in timed.items()}
        yield row_of(name, "ms", in_ms, "diskcache", 1.2, f"a DataFrame of {mb} MB, in a cache that has room")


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
    return statistics.mean(_round_trips(mb, rounds)[0]) * 1000  # a mean, because owners vary


def _memory_mb(mb: int) -> float:
    """Three rounds, so that each node has written and read."""
    return _round_trips(mb, 3)[1]


def _peak_mb() -> float:
    return int(re.findall(r"VmHWM:\s+(\d+)", Path("/proc/self/status").read_text())[0]) * 1024 / MB
