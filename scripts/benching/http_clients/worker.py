"""Runs the workers, each with a client of every contender. `site` starts them, and `main` is their program."""

from __future__ import annotations

import contextlib
import json
import logging
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, NamedTuple

import peerage

from .. import rivals
from ..measure import Size
from ..nodes import Process, owners
from ..verbs import fleet
from .contenders import OPTIONS, make_clients
from .upstream import Upstream, serving

WORKERS = 4
TIMEOUT_S = 1.5


class Visit(NamedTuple):
    contender: str
    url: str
    at: float  # by time.monotonic, which all processes of a host share
    headers: dict[str, str]


class Outcome(NamedTuple):
    status: int  # 0 after an exception
    took_s: float
    beginning: str  # the first characters of the body


class Site(NamedTuple):
    workers: list[Process]
    upstream: Upstream
    redis_pid: int


@contextlib.contextmanager
def site(size: Size, options: str) -> Iterator[Site]:
    """Start Redis, the upstream and the workers. `options` is a key of `OPTIONS`."""
    import aiohttp_client_cache  # noqa: F401 (if a rival is missing, nothing starts)
    import cachecontrol  # noqa: F401
    import hishel  # noqa: F401
    import requests_cache  # noqa: F401

    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="peerage-bench-"))
        redis = stack.enter_context(contextlib.closing(rivals.Redis()))
        upstream = stack.enter_context(serving())
        workers = stack.enter_context(fleet(size, ["http_clients"] * WORKERS, WORKERS))
        for worker in workers:  # in turn, because the first creates the tables of SQLite
            worker("open", options, redis.port, folder)
        yield Site(workers, upstream, redis.pid)


class Clients:
    def __init__(self, peers: peerage.Peers) -> None:
        self._peers = peers
        self._by_contender: dict[str, Any] = {}

    def open(self, options: str, redis_port: int, folder: str) -> None:
        self._by_contender = make_clients(self._peers, OPTIONS[options], redis_port, Path(folder))

    def send_in_turn(self, contender: str, method: str, urls: list[str]) -> None:
        client = self._by_contender[contender]
        for url in urls:
            client.request(method, url, timeout=60).raise_for_status()

    def visit_on_time(self, visits: list[list[Any]]) -> list[Outcome]:
        """Begin each visit at its time, whether or not the earlier ones have ended."""
        running = []
        with ThreadPoolExecutor(len(visits) + 1) as threads:
            for visit in map(Visit._make, visits):
                time.sleep(max(visit.at - time.monotonic(), 0))
                running.append(threads.submit(self._visit, visit))
        return [each.result() for each in running]

    def _visit(self, visit: Visit) -> Outcome:
        began = time.monotonic()
        try:
            response = self._by_contender[visit.contender].get(visit.url, headers=visit.headers, timeout=TIMEOUT_S)
        except Exception:
            return Outcome(0, time.monotonic() - began, "")
        return Outcome(response.status_code, time.monotonic() - began, response.text[:16])


def main() -> None:
    logging.disable(logging.ERROR)  # the caches log each failure of the upstream
    threading.excepthook = lambda _: None  # silences the threads in which requests-cache revalidates
    peers = peerage.Peers.from_env()
    clients = Clients(peers)
    commands: dict[str, Callable[..., object]] = {
        "start": lambda: peers.start().address,
        "ready": lambda: len(owners(peers)),
        "stats": peers.stats,
        "open": clients.open,
        "send_in_turn": clients.send_in_turn,
        "visit_on_time": clients.visit_on_time,
    }
    for line in sys.stdin:
        do, *arguments = json.loads(line)
        print(json.dumps(commands[do](*arguments)), flush=True)
    peers.close(0)
