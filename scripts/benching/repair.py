"""Rows about repair. Three workers hold small set values, and one is killed. Repair has ended when both others hold all
values. Meanwhile one of them reads random keys. Time and memory should grow no faster than the number of entries."""

from __future__ import annotations

import json
import random
import re
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

from .measure import Row, Size
from .nodes import close_all, owners, settings, start_fleet

BATCH = 200
REPAIR_S_MAX = 120


class Repair(NamedTuple):
    seconds: float
    grown_bytes: int  # the peak of both survivors above their size before, with their new replicas
    reads_ms: list[float]  # sorted


def _peak_bytes(pid: int) -> int:
    """The most memory that the process had since the last call."""
    (kib,) = re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())
    Path(f"/proc/{pid}/clear_refs").write_text("5")
    return int(kib) * 1024


def _repair(entries: int) -> Repair:
    processes = start_fleet(3, settings() | {"PEER_BACKUP": "1", "PEER_CACHE_BYTES": "1GiB"}, "repair")
    victim, *survivors = processes
    try:
        victim("fill", entries)
        for process in survivors:
            _peak_bytes(process.pid)
        before = sum(_peak_bytes(process.pid) for process in survivors)
        victim.process.kill()
        began = time.monotonic()
        reads_ms: list[float] = []
        while not reads_ms or any(process("stats")["entries"] < entries for process in survivors):
            if time.monotonic() - began > REPAIR_S_MAX:
                raise RuntimeError(f"the repair of {entries:,} entries did not end")
            reads_ms += survivors[0]("read", entries)
        seconds = time.monotonic() - began
        return Repair(seconds, sum(_peak_bytes(process.pid) for process in survivors) - before, sorted(reads_ms))
    finally:
        close_all(processes)


def repair(size: Size) -> Iterator[Row]:
    few = size.calls(100_000, 1_000)
    many, against = 10 * few, f"{few:,} entries"
    small, large = _repair(few), _repair(many)
    note = "; ".join(
        f"{entries:,} entries in {repair.seconds:.2f} s, meanwhile {len(repair.reads_ms)} reads without a miss, "
        f"median {repair.reads_ms[len(repair.reads_ms) // 2]:.2f} ms, slowest {repair.reads_ms[-1]:.1f} ms"
        for entries, repair in ((few, small), (many, large))
    )
    yield Row(
        "repair_time",
        "us per entry",
        large.seconds / many * 1e6,
        {against: small.seconds / few * 1e6},
        against,
        1.5,
        note=note,
    )
    yield Row(
        "repair_memory",
        "bytes per entry",
        large.grown_bytes / many,
        {against: max(small.grown_bytes, 1) / few},
        against,
        1.5,
        note=f"{many:,} entries; the survivors' peak growth, new replicas included",
    )


def main() -> None:
    import peerage

    peers = peerage.Peers.from_env()
    cache = peers.cache("repair", ttl=3600, copies=False)

    def fill(entries: int) -> None:
        for first in range(0, entries, BATCH):
            cache.set_many({f"k{n}": b"%032d" % n for n in range(first, first + BATCH)})

    def read_one(number: int) -> float:
        time.sleep(0.001)
        began = time.perf_counter()
        if cache.get(f"k{number}") != b"%032d" % number:
            raise RuntimeError(f"a read of k{number} missed during the repair")
        return (time.perf_counter() - began) * 1000

    commands: dict[str, Callable[..., Any]] = {
        "start": peers.start,
        "ready": lambda: len(owners(peers)),
        "stats": peers.stats,
        "fill": fill,
        "read": lambda entries: [read_one(random.randrange(entries)) for _ in range(5)],
    }
    for line in sys.stdin:
        do, *args = json.loads(line)
        print(json.dumps(commands[do](*args), default=str), flush=True)
    peers.close(0)
