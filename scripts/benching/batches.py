"""`cached_many` in one of four workers, beside dogpile.cache's `cache_multi_on_arguments` on a local Redis. The
function takes almost no time."""

from __future__ import annotations

import contextlib
import itertools
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import peerage

from . import nodes, rivals
from .measure import Row, Size, row_of, time_calls

WORKERS = 4
RIVAL = "dogpile.cache"


def rows(ids: Iterable[int]) -> dict[int, dict[str, Any]]:
    return {pk: {"id": pk, "name": "Ada Lovelace", "active": True} for pk in ids}


def _ours(stack: contextlib.ExitStack, size: Size) -> Any:
    environment = nodes.defaults()
    stack.callback(nodes.close_all, nodes.start_fleet(WORKERS - 1, environment))
    peers = peerage.Peers.from_env(environment)
    stack.callback(peers.close, 0)
    peers.start()
    until = time.monotonic() + 60
    while len(nodes.owners(peers)) < WORKERS:
        if time.monotonic() > until:
            raise RuntimeError("the nodes did not find each other")
        time.sleep(0.05)
    time.sleep(size.calls(nodes.SETTLED_S, 0))
    return peers.cache("bench", ttl=3600).cached_many(rows)


def _dogpile(stack: contextlib.ExitStack) -> Callable[[list[int]], object]:
    """With its default lock, which coalesces only within one process."""
    from dogpile.cache import make_region

    server = rivals.Redis()
    stack.callback(server.close)
    region: Any = make_region().configure(
        "dogpile.cache.redis", expiration_time=3600, arguments={"host": "127.0.0.1", "port": server.port}
    )
    cached = region.cache_multi_on_arguments(asdict=True)(lambda *ids: rows(ids))
    return lambda ids: cached(*ids)


def cached_many(size: Size) -> Iterator[Row]:
    unseen, calls = itertools.count(100), size.calls(30, 2)

    def known() -> list[list[int]]:
        return [list(range(100))] * calls

    def new(ids: int, lists: int) -> Callable[[], list[list[int]]]:
        return lambda: [list(itertools.islice(unseen, ids)) for _ in range(lists)]

    with contextlib.ExitStack() as stack:
        theirs, ours = _dogpile(stack), _ours(stack, size)
        hits = time_calls({"ours": (ours, known), RIVAL: (theirs, known)}, size)
        misses = time_calls({"ours": (ours, new(100, calls)), RIVAL: (theirs, new(100, calls))}, size)
        few = size.calls(1000, 50)
        growth = time_calls({"ours": (ours, new(10 * few, 1)), "a tenth": (ours, new(few, 3))}, size)
        if ours.cache_info().local != 100 * (calls * (size.rounds + 1) - 1):
            raise RuntimeError("this worker did not have exactly the ids that it had loaded")
    yield row_of("cached_many_hit", "us", hits, RIVAL, 0.25)
    yield row_of("cached_many_miss", "us", misses, RIVAL, 1.0)
    yield row_of("cached_many_tenfold", "us", growth, "a tenth", 12.0)
