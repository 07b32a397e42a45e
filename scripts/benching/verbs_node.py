"""A worker that calls Django's cache for the rows of verbs.py. CACHES in its environment is Django's setting, as
JSON."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import json
import os
import secrets
import sys
import time
from collections.abc import Callable
from functools import partial
from typing import Any

import django
from django.conf import settings
from django.core.cache import BaseCache, caches

import peerage

from .nodes import owners
from .write_floor import WRITES, write_floor

VALUE = {"user": 7, "text": secrets.token_hex(480)}  # about 1 KB
BATCH, BATCHES = 100, 4
# `touch` has its own keys, because their receipts would send the sets of later rows the longer way.
KEYS, ABSENT, COUNTERS, TOUCHED = (
    [f"{prefix}{n}" for n in range(BATCH)] for prefix in ("key", "absent", "counter", "touched")
)
unused_keys = (f"new-{os.getpid()}-{n}" for n in itertools.count())

Calls = list[tuple[Any, ...]]


def new_keys() -> list[str]:
    return list(itertools.islice(unused_keys, BATCH))


def stored(cache: BaseCache, keys: list[str]) -> list[str]:
    cache.set_many(dict.fromkeys(keys, VALUE))
    return keys


# The arguments of the calls of one round. The name of the method is that of the verb, without `_miss` or `_existing`.
ROUNDS: dict[str, Callable[[BaseCache], Calls]] = {
    "get": lambda _: [(key,) for key in KEYS],
    "get_miss": lambda _: [(key,) for key in ABSENT],
    "set": lambda _: [(key, VALUE) for key in KEYS],
    "add": lambda _: [(key, 0) for key in new_keys()],
    "add_existing": lambda _: [(key, 0) for key in COUNTERS],
    "incr": lambda _: [(key,) for key in COUNTERS],
    "touch": lambda _: [(key,) for key in TOUCHED],
    "delete": lambda cache: [(key,) for key in stored(cache, new_keys())],
    "delete_miss": lambda _: [(key,) for key in ABSENT],
    "get_many": lambda _: [(KEYS,)] * BATCHES,
    "get_many_miss": lambda _: [(ABSENT,)] * BATCHES,
    "set_many": lambda _: [(dict.fromkeys(KEYS, VALUE),)] * BATCHES,
    "delete_many": lambda cache: [(stored(cache, new_keys()),) for _ in range(BATCHES)],
    "delete_many_miss": lambda _: [(ABSENT,)] * BATCHES,
}


def mean_us(method: Callable[..., object], calls: Calls) -> float:
    began = time.perf_counter()
    for arguments in calls:
        method(*arguments)
    return (time.perf_counter() - began) * 1e6 / len(calls)


async def amean_us(method: Callable[..., Any], calls: Calls) -> float:
    began = time.perf_counter()
    for arguments in calls:
        await method(*arguments)
    return (time.perf_counter() - began) * 1e6 / len(calls)


def time_verb(
    loop: asyncio.AbstractEventLoop, verb: str, is_async: bool, rounds: int, floor_command: list[str] | None = None
) -> dict[str, list[float]]:
    """For each backend, the mean microseconds of a call in each round. The backends take turns."""

    def turn(cache: BaseCache) -> float:
        method, calls = verb.removesuffix("_miss").removesuffix("_existing"), ROUNDS[verb](cache)
        if is_async:
            return loop.run_until_complete(amean_us(getattr(cache, "a" + method), calls))
        return mean_us(getattr(cache, method), calls)

    backends = [who for who in caches if not (is_async and who == "diskcache")]  # it has no async methods
    turns = {who: partial(turn, caches[who]) for who in backends}
    for who in backends:
        caches[who].set_many({**dict.fromkeys(KEYS + TOUCHED, VALUE), **dict.fromkeys(COUNTERS, 0)})
    with contextlib.ExitStack() as stack:
        if floor_command and verb in WRITES:
            floor = stack.enter_context(write_floor(floor_command))
            turns["floor"] = partial(floor, *WRITES[verb], BATCHES if "_many" in verb else BATCH)
        timed = [{who: run() for who, run in turns.items()} for _ in range(rounds)]
    for who in backends:
        if caches[who].get_many(KEYS) != dict.fromkeys(KEYS, VALUE):
            raise RuntimeError(f"{who} has lost values during {verb}")
    return {who: [times[who] for times in timed] for who in turns}


def write_new_keys(seconds: float) -> float:
    """As fast as it can. Returns the writes per second."""
    cache, count, began = caches["ours"], 0, time.monotonic()
    while time.monotonic() < began + seconds:
        for key in new_keys():
            cache.set(key, VALUE, 3600)
        count += BATCH
        if cache.get(key) != VALUE:
            raise RuntimeError("a value that was just set is missing")
    return count / (time.monotonic() - began)


def main() -> None:
    settings.configure(CACHES=json.loads(os.environ["CACHES"]))
    django.setup()
    peers = peerage.get_peers()
    commands: dict[str, Callable[..., object]] = {
        "start": lambda: peers.start().address,
        "ready": lambda: len(owners(peers)),
        "stats": peers.stats,
        "time_verb": partial(time_verb, asyncio.new_event_loop()),
        "write_new_keys": write_new_keys,
    }
    for line in sys.stdin:
        do, *arguments = json.loads(line)
        print(json.dumps(commands[do](*arguments)), flush=True)
    peers.close(0)
