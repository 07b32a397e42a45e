"""A worker for the benchmarks of invalidation.py. It caches results, and invalidates them."""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Callable

import peerage

from .nodes import owners

RESULTS = 100


def main() -> None:
    peers = peerage.Peers.from_env()
    cache = peers.cache("shop", ttl="1h")

    @cache.cached(tags=["product:{number}"])
    def price(number: int) -> int:
        return number

    def time_verb(verb: str) -> float:
        """Return the mean microseconds of an invalidation."""
        began = time.perf_counter()
        for number in range(RESULTS):
            if verb == "invalidate":
                price.invalidate(number)
            else:
                cache.invalidate_tag(f"product:{number}")
        return (time.perf_counter() - began) * 1e6 / RESULTS

    commands: dict[str, Callable[..., object]] = {
        "start": lambda: peers.start().address,
        "ready": lambda: len(owners(peers)),
        "stats": peers.stats,
        "call_all": lambda: sum(map(price, range(RESULTS))),
        "time_verb": time_verb,
    }
    for line in sys.stdin:
        do, *arguments = json.loads(line)
        print(json.dumps(commands[do](*arguments)), flush=True)
    peers.close(0)
