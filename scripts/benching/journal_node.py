"""A worker for the rows of journal.py: it fills a cache, or reads from one while the others write."""

from __future__ import annotations

import itertools
import json
import os
import sys
import time
from collections.abc import Callable

import peerage

from .nodes import owners

VALUE_BYTES = 4096
READ_KEYS = 1000
READ_PAUSE_S = 0.001
READS_PER_SAMPLE = 20


def sessions(peers: peerage.Peers) -> peerage.Cache:
    """Without copies, so that each read asks the key's owner."""
    return peers.cache("sessions", ttl="1h", copies=False)


def fill(peers: peerage.Peers, entries: int) -> None:
    cache, value = sessions(peers), os.urandom(VALUE_BYTES)
    for number in range(entries):
        cache.set(str(number), value)


def read(peers: peerage.Peers, seconds: float) -> dict[str, float]:
    """The longest read, and the worst that the journal's statistics showed meanwhile."""
    cache, until = sessions(peers), time.monotonic() + seconds
    keys = itertools.cycle(map(str, range(READ_KEYS)))
    longest_s, fullest, reads, misses = 0.0, peers.stats(), 0, 0
    while time.monotonic() < until:
        for key in itertools.islice(keys, READS_PER_SAMPLE):
            began = time.perf_counter()
            misses += cache.get(key) is None
            longest_s = max(longest_s, time.perf_counter() - began)
            time.sleep(READ_PAUSE_S)
        reads += READS_PER_SAMPLE
        stats = peers.stats()
        if stats["journal_state"] != 1:
            raise RuntimeError(f"journal_state has become {stats['journal_state']}")
        fullest = max(fullest, stats, key=lambda numbers: numbers["journal_bytes"])
    return {
        "longest_ms": longest_s * 1000,
        "reads": reads,
        "misses": misses,
        "bytes": fullest["journal_bytes"],
        "cap_bytes": fullest["journal_cap_bytes"],
    }


def main() -> None:
    peers = peerage.Peers.from_env()
    commands: dict[str, Callable[..., object]] = {
        "start": lambda: peers.start().address,
        "ready": lambda: len(owners(peers)),
        "stats": peers.stats,
        "fill": lambda entries: fill(peers, entries),
        "read": lambda seconds: read(peers, seconds),
    }
    for line in sys.stdin:
        do, *arguments = json.loads(line)
        print(json.dumps(commands[do](*arguments)), flush=True)
    peers.close(0)
