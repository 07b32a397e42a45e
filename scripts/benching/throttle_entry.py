"""Measures a throttle's entry and exit without waiting, beside `cache.incr`. `main` is a worker of that benchmark."""

from __future__ import annotations

import contextlib
import json
import sys
from collections.abc import Callable, Iterator

import peerage

from .measure import Row, Size, row_of, time_calls
from .nodes import owners
from .verbs import fleet


def throttle_entry(size: Size) -> Iterator[Row]:
    """Time both in one of four workers that does not decide, and in a process without peers."""
    with fleet(size, ["throttle_entry"] * 4, 4) as workers:
        caller = next(worker for worker in workers if not worker("decides"))
        yield row_of("throttle_entry", "us", caller("time_entries", size.quick), "cache.incr", 2.0)
    with peerage.Peers() as alone:
        yield row_of("throttle_entry_alone", "us", time_entries(alone, size), "cache.incr", 2.0)


def visit(throttle: peerage.Throttle) -> None:
    with throttle:
        pass


def time_entries(peers: peerage.Peers, size: Size) -> dict[str, list[float]]:
    """Return the microseconds of each call. The large throttle has only one free slot."""
    cache = peers.cache("counts", ttl="1h")
    keys = [f"key-{number}" for number in range(size.calls(300, 10))]
    cache.set_many(dict.fromkeys(keys, 0))
    small = peers.throttle("small", concurrency=8)
    large = peers.throttle("large", concurrency=8000)
    with contextlib.ExitStack() as held:
        for _ in range(size.calls(7999, 10)):
            held.enter_context(large)
        return time_calls(
            {
                "ours": (visit, lambda: [small] * len(keys)),
                "concurrency=8000": (visit, lambda: [large] * len(keys)),
                "cache.incr": (cache.incr, lambda: keys),
            },
            size,
        )


def main() -> None:
    peers = peerage.Peers.from_env()
    commands: dict[str, Callable[..., object]] = {
        "start": lambda: peers.start().address,
        "ready": lambda: len(owners(peers)),
        "stats": peers.stats,
        "decides": lambda: str(peers.owner("peerage:throttles")) == peers.address,
        "time_entries": lambda is_quick: time_entries(peers, Size(quick=is_quick)),
    }
    for line in sys.stdin:
        do, *arguments = json.loads(line)
        print(json.dumps(commands[do](*arguments)), flush=True)
    peers.close(0)
