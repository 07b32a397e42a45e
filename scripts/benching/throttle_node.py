"""A worker of the benchmarks of throttles and quotas. It also runs on earlier releases."""

from __future__ import annotations

import concurrent.futures
import functools
import http.client
import json
import logging
import os
import random
import sys
import time
from collections.abc import Callable
from typing import Any

import peerage

from .nodes import owners

THREADS = 8
VAST_QUOTA = "1000000000/s"  # no caller waits for it


def visit(throttle: peerage.Throttle) -> None:
    with throttle:
        pass


def pay(throttle: peerage.Throttle, real_cost: int) -> None:
    with throttle.turn(100) as turn:
        turn.cost = real_cost


class Worker:
    """The commands are the public methods."""

    def __init__(self) -> None:
        self._peers = peerage.Peers.from_env()
        self._calls: dict[str, Callable[[], object]] = {}

    def start(self) -> str | None:
        return self._peers.start().address

    def ready(self) -> int:
        return len(owners(self._peers))

    def stats(self) -> object:
        return self._peers.stats()

    def decides(self) -> bool:
        return str(self._peers.owner("peerage:throttles")) == self._peers.address

    def origin(self) -> str:
        return peerage.__file__

    def mark(self) -> None:
        """Make the call at which callgrind writes its counts."""
        os.getppid()

    def leave(self) -> None:
        self._peers.close(0)

    def pause_others(self, count: int) -> None:
        for number in range(count):
            self._peers.throttle(f"other-{number}").pause("1h")

    def prepare(self) -> None:
        """Add the calls that 0.11.0 has too."""
        cache = self._peers.cache("notes", ttl="1h")
        paused = self._peers.throttle("paused")
        self._calls["slot"] = functools.partial(visit, self._peers.throttle("slot", concurrency=8))
        self._calls["rate"] = functools.partial(visit, self._peers.throttle("rate", rate="1000000/s", burst=1000))
        self._calls["pause"] = lambda: paused.pause("1h")
        self._calls["set"] = lambda: cache.set("note", 1)

    def prepare_costs(self, redis_port: int) -> None:
        """Add the calls with a cost: ours, and those of the package `limits`."""
        import limits

        throttle = self._peers.throttle("costs", quota=VAST_QUOTA)
        self._calls["estimate"] = functools.partial(pay, throttle, 100)
        self._calls["settled"] = functools.partial(pay, throttle, 60)
        storage = limits.storage.storage_from_string(f"redis://127.0.0.1:{redis_port}")
        limit = limits.RateLimitItemPerSecond(10**9)
        for name in "fixed-window", "sliding-window-counter":
            strategy = limits.strategies.STRATEGIES[name](storage)
            self._calls[name] = functools.partial(strategy.hit, limit, name, cost=100)

    def repeat(self, name: str, count: int) -> float:
        """Make a prepared call so many times, and return the mean microseconds of one."""
        call = self._calls[name]
        began = time.perf_counter()
        for _ in range(count):
            call()
        return (time.perf_counter() - began) * 1e6 / count

    def count_round_trips(self, count: int) -> float:
        """Return how many requests this worker sends for one entry with a cost, before its block begins."""
        throttle = self._peers.throttle("costs", quota=VAST_QUOTA)
        sent = 0
        for _ in range(count):
            time.sleep(0.002)  # the last exit has been answered by then
            before = self._peers.stats()["throttles_calls"]
            with throttle.turn(100):
                sent += self._peers.stats()["throttles_calls"] - before
        return sent / count

    def ask_model(self, port: int, seconds: float, limits: dict[str, Any]) -> None:
        """Call the mock model from several threads, as often as a throttle with these limits allows."""
        throttle = self._peers.throttle(f"model-{port}", wait=None, **limits)
        until = time.monotonic() + seconds
        with concurrent.futures.ThreadPoolExecutor(THREADS) as pool:
            for running in [pool.submit(keep_asking, throttle, port, until, "quota" in limits) for _ in range(THREADS)]:
                running.result()


def keep_asking(throttle: peerage.Throttle, port: int, until: float, has_quota: bool) -> None:
    """Send requests of 50 to 5,000 tokens, of which 30 to 100% are used."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=10)
    connection.connect()

    def ask(reserved: int) -> int:
        used = round(reserved * random.uniform(0.3, 1))
        connection.request("GET", f"/{reserved}/{used}")
        response = connection.getresponse()
        response.read()
        if response.status != 429:
            return used
        throttle.pause(float(response.headers["Retry-After"]))
        return 0

    while time.monotonic() < until:
        reserved = round(50 * 100 ** random.random())
        if has_quota:
            with throttle.turn(reserved) as turn:
                turn.cost = ask(reserved)
        else:
            with throttle:
                ask(reserved)
    connection.close()


def main() -> None:
    logging.getLogger("peerage").setLevel(logging.ERROR)  # each pause is a warning
    worker = Worker()
    for line in sys.stdin:
        do, *arguments = json.loads(line)
        print(json.dumps(getattr(worker, do)(*arguments)), flush=True)
    worker.leave()
