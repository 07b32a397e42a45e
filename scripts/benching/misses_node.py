"""A worker for misses.py.

Its database is SQLite in memory. If BENCH_POSTGRES_PORT is set, it uses that PostgreSQL server, and follows rows.
"""

from __future__ import annotations

import ctypes
import itertools
import json
import os
import sys
import time
from collections.abc import Callable
from typing import Any

import peerage

from .nodes import owners

CALLS = 8  # how many calls of a contender are timed together
PRODUCTS = 100


def _configure() -> None:
    import django
    from django.conf import settings

    database = {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}
    if port := os.environ.get("BENCH_POSTGRES_PORT"):
        database = {
            "ENGINE": "django.db.backends.postgresql",
            "NAME": "postgres",
            "USER": "postgres",
            "HOST": "127.0.0.1",
            "PORT": port,
        }
    settings.configure(
        DATABASES={"default": database},
        INSTALLED_APPS=["peerage.integrations.django"],
        PEERAGE_WATCH_TABLES=True,
        PEERAGE_WATCH_ROWS=bool(port),
        CACHES={
            "default": {"BACKEND": "peerage.integrations.django.PeerageCache"},
            "redis": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": os.environ["BENCH_REDIS"]},
        },
    )
    django.setup()


def _contenders() -> dict[str, Callable[[int], object]]:
    from django.core.cache import caches
    from django.db import connection, models

    from peerage.integrations.django import cached

    product: Any = type(
        "Product",
        (models.Model,),
        {
            "__module__": __name__,
            "Meta": type("Meta", (), {"app_label": "bench"}),
            "name": models.CharField(max_length=20),
            "price": models.IntegerField(),
        },
    )
    with connection.schema_editor() as editor:
        editor.create_model(product)
    product.objects.bulk_create(product(pk=number, name="tea", price=3) for number in range(1, PRODUCTS + 1))
    row = product.objects.get(pk=1)

    def query(number: int) -> list[Any]:
        return list(product.objects.filter(pk=1 + number % PRODUCTS).values("name", "price"))

    def by_hand(number: int) -> object:
        if (found := caches["redis"].get(f"query:{number}")) is None:
            caches["redis"].set(f"query:{number}", found := query(number), 3600)
        return found

    @cached(ttl="1h", name="row", tables=True)
    def of_row(given: object, number: int) -> list[Any]:
        return query(number)

    return {
        "no cache": query,
        "django-redis": by_hand,
        "plain": cached(ttl="1h", name="plain")(query),
        "tables": cached(ttl="1h", name="tables", tables=True)(query),
        "row": lambda number: of_row(row, number),
    }


def _cpu_clock(pid: int) -> int:
    clock = ctypes.c_int()
    if error := ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)):
        raise OSError(error, os.strerror(error))
    return clock.value


class Caller:
    """Calls the contenders, each time with new arguments, so that the first calls miss."""

    def prepare(self, others: list[int], warm_calls: int) -> None:
        """Set up Django, and warm up the contenders. `others` are the further processes whose CPU time counts.

        The warm-up gives each function hits. Otherwise the diagnosis of functions that never hit would add its time.
        """
        _configure()
        from django.db import connection

        self._contenders, self._numbers = _contenders(), itertools.count()
        if connection.vendor == "postgresql":
            others = [*others, connection.connection.info.backend_pid]
        self._clocks = list(map(_cpu_clock, others))
        for call in self._contenders.values():
            for number in itertools.islice(self._numbers, warm_calls):
                call(number)
                call(number)

    def time(self, who: str) -> tuple[float, float]:
        """Return the mean microseconds of a miss, and of a hit."""
        call = self._contenders[who]
        call(next(self._numbers))
        numbers = list(itertools.islice(self._numbers, CALLS))
        return self._spent(call, numbers), self._spent(call, numbers)

    def _elsewhere(self) -> float:
        return time.process_time() - time.thread_time() + sum(map(time.clock_gettime, self._clocks))

    def _spent(self, call: Callable[[int], object], numbers: list[int]) -> float:
        before, began = self._elsewhere(), time.thread_time()
        for number in numbers:
            call(number)
        here = time.thread_time() - began
        time.sleep(0.002)  # let the owners and backups finish their work
        return (here + self._elsewhere() - before) / len(numbers) * 1e6


def main() -> None:
    peers, caller = peerage.get_peers(), Caller()
    # This makes each worker keep a ledger, even a worker that never loads Django.
    peers.cache("bench", dependent=True)
    commands: dict[str, Callable[..., object]] = {
        "start": lambda: peers.start() and None,
        "ready": lambda: len(owners(peers)),
        "prepare": caller.prepare,
        "time": caller.time,
    }
    for line in sys.stdin:
        do, *arguments = json.loads(line)
        print(json.dumps(commands[do](*arguments)), flush=True)
