"""Measures what an invalidation costs without the journal, and what `invalidate_all` costs for many results."""

from __future__ import annotations

import random
import time
from collections.abc import Iterator

from .measure import Row, Size, row_of
from .verbs import fleet

BATCH = 1000


def invalidation(size: Size) -> Iterator[Row]:
    """Time invalidations in two fleets of four workers, one with the journal and one without.

    The fleets take turns in random order. Each worker has a copy of each result.
    """
    workers = ["invalidation_node"] * 4
    with fleet(size, workers, 4, PEER_JOURNAL="false") as off, fleet(size, workers, 4) as on:
        fleets = {"ours": off, "journal": on}
        for verb in "invalidate", "invalidate_tag":
            timed: dict[str, list[float]] = {who: [] for who in fleets}
            for _ in range(size.calls(31, 1)):
                for who in random.sample(list(fleets), len(fleets)):
                    for worker in fleets[who]:
                        worker("call_all")
                    timed[who].append(fleets[who][0]("time_verb", verb))
            yield row_of(f"invalidation_{verb}", "us", timed, "journal", None)


def times_of_run(numbers: list[int]) -> dict[int, float]:
    return dict.fromkeys(numbers, time.perf_counter())


def invalidate_all(size: Size) -> Iterator[Row]:
    """Each sample is the first call on a full store. A function of lists fills it fastest."""
    import peerage

    timed: dict[str, list[float]] = {"ours": [], "1,000 results": []}
    counts = {"ours": size.calls(1_000_000, 2000), "1,000 results": 1000}
    for turn in range(3):
        nodes = {who: peerage.Peers(enable_peers=False, cache_bytes="1GiB") for who in counts}
        functions = {who: node.cache().cached_many(name="f")(times_of_run) for who, node in nodes.items()}
        for who, count in counts.items():
            for first in (0, *range(0, count, BATCH)):  # without any hit, it would be reported
                functions[who](list(range(first, first + BATCH)))
            assert nodes[who].stats()["entries"] == count
        for who in sorted(counts, reverse=turn % 2 == 1):
            empty = nodes[who].cache().cached_many(name="empty")(times_of_run)
            for _ in range(100):  # warms the code up
                empty.invalidate_all()
            begun = time.perf_counter()
            functions[who].invalidate_all()
            timed[who].append((time.perf_counter() - begun) * 1e6)
            assert functions[who]([0])[0] > begun
        for node in nodes.values():
            node.close()
    yield row_of("invalidate_all", "us", timed, "1,000 results", 1.1)
