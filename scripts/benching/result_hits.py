"""The rows `result_hit_*` and `table_route`: local hits with the results that applications have, in CPU time.

The rivals are used as their manuals show. cachetools returns the same object to every caller. So does cachebox, apart
from a shallow copy of a dict or list. So the faster of the two is the baseline of `readonly=True` and of immutable
results. By default each of our callers gets its own, and the baseline is unpickling, as in Django's local-memory cache.
"""

from __future__ import annotations

import asyncio
import dataclasses
import pickle
from collections.abc import Callable, Iterator
from datetime import datetime, timezone
from decimal import Decimal
from typing import Any, NamedTuple

import cachebox
import cachetools
import pydantic

import peerage

from .measure import Row, Size, best_of, row_of, tight, time_cpu

Function = Callable[..., Any]
WARM_HITS = 100  # by then a result is kept


@dataclasses.dataclass
class Offer:
    id: int
    name: str
    price: Decimal
    made: datetime
    labels: list[str]


class OfferModel(pydantic.BaseModel):
    id: int
    name: str
    price: Decimal
    made: datetime
    labels: list[str]


class ResultCase(NamedTuple):
    result: Any
    copy_goal: float | None = None  # against unpickling; None: it is immutable


OFFERS: list[dict[str, Any]] = [
    {
        "id": n,
        "name": f"offer {n}",
        "price": Decimal(n) / 4,
        "made": datetime(2026, 1, 1, 0, n, tzinfo=timezone.utc),
        "labels": [f"a{n}", f"b{n}"],
    }
    for n in range(50)
]
REDIRECTS = {f"/old/{n}": f"/new/{n}" for n in range(10_000)}
CASES = {
    "dicts": ResultCase(OFFERS, 0.2),
    "dataclasses": ResultCase([Offer(**offer) for offer in OFFERS], 0.25),
    "models": ResultCase([OfferModel(**offer) for offer in OFFERS], 0.3),
    "table": ResultCase(REDIRECTS, 0.12),
    "frozenset": ResultCase(frozenset(f"10.0.{n}" for n in range(10_000))),
    "tuples": ResultCase(tuple((offer["id"], offer["name"], offer["price"], offer["made"]) for offer in OFFERS)),
    "text": ResultCase("<p>Grüße – hello world</p>" * 1900),
}


def _once(result: Any, is_async: bool = False) -> Function:
    """It fails at its second run, so that only hits are measured."""
    left = [result]

    def function(argument: int) -> list[Offer | OfferModel]:
        return left.pop()

    async def coroutine(argument: int) -> Any:
        return left.pop()

    return coroutine if is_async else function


def _boxed(function: Function) -> Function:
    return cachebox.cached(cachebox.TTLCache(100, 3600))(function)


def _tooled(function: Function) -> Function:
    return cachetools.cached(cachetools.TTLCache(100, 3600))(function)


def _row(name: str, functions: dict[str, Function], goal: float, loops: int, size: Size) -> Row:
    subjects = {who: tight("function(7)", function=function) for who, function in functions.items()}
    subjects["ours"](size.calls(WARM_HITS, 2))
    row = row_of(name, "ns", time_cpu(subjects, size.calls(loops, 2), size), "", goal)
    row.against = "unpickling" if "unpickling" in functions else best_of(row.others)
    return row


def _rows_of(name: str, case: ResultCase, cache: peerage.Cache, size: Size) -> Iterator[Row]:
    own = cache.cached(name=name)(_once(case.result))
    rivals = {"cachebox": _boxed(_once(case.result)), "cachetools": _tooled(_once(case.result))}
    if case.copy_goal is None:
        yield _row(name, {"ours": own, **rivals}, 0.6, 300, size)
        return
    pickled = pickle.dumps(case.result)
    yield _row(name, {"ours": own, "unpickling": lambda _: pickle.loads(pickled), **rivals}, case.copy_goal, 10, size)
    shared = cache.cached(name=f"{name} readonly", readonly=True)(_once(case.result))
    yield _row(f"{name}_readonly", {"ours": shared, **rivals}, 0.5, 300, size)


def _fill(peers: peerage.Peers) -> None:
    filler = peers.cache("filler")
    for number in range(int(peers.stats()["cache_bytes_max"]) // 2000):
        for _ in range(2):
            filler.get_or_load(str(number), lambda: bytes(4000))


def rows(size: Size) -> Iterator[Row]:
    for prefix in "result_hit", "result_hit_full":
        peers = peerage.Peers(enable_peers=False, cache_bytes=size.calls(64, 8) << 20)
        try:
            if prefix.endswith("full"):
                _fill(peers)
            for name, case in CASES.items():
                yield from _rows_of(f"{prefix}_{name}", case, peers.cache("hits", ttl=3600), size)
        finally:
            peers.close()


def _application(table: Function, is_async: bool) -> Callable[[int], Any]:
    """Returns a coroutine function that sends so many requests to a new application."""
    import fastapi

    app = fastapi.FastAPI()

    @app.get("/old/{number}")
    async def redirect(number: int) -> dict[str, str]:
        redirects = await table(7) if is_async else table(7)
        return {"to": redirects[f"/old/{number}"]}

    async def receive() -> dict[str, Any]:
        return {"type": "http.request"}

    async def send(message: Any) -> None:
        assert message.get("status") == 200 or message["body"] == b'{"to":"/new/42"}', message

    async def ask(requests: int) -> None:
        for _ in range(requests):
            scope = {"type": "http", "method": "GET", "path": "/old/42", "query_string": b"", "headers": []}
            await app(scope, receive, send)

    return ask


def table_route(size: Size) -> Iterator[Row]:
    peers = peerage.Peers(enable_peers=False)
    cache = peers.cache("routes", ttl=3600)
    applications = {
        "ours": _application(cache.cached(name="shared", readonly=True)(_once(REDIRECTS, True)), True),
        "ours default": _application(cache.cached(name="own")(_once(REDIRECTS, True)), True),
        "cachebox": _application(_boxed(_once(REDIRECTS, True)), True),
        "cachetools": _application(_tooled(_once(REDIRECTS)), False),  # it can't decorate a coroutine
        "a constant": _application(lambda _: REDIRECTS, False),
    }
    try:
        with asyncio.Runner() as loop:
            subjects = {
                who: tight("run(ask(requests))", run=loop.run, ask=ask, requests=size.calls(50, 2))
                for who, ask in applications.items()
            }
            timed = time_cpu(subjects, 1, size)
    finally:
        peers.close()
    each = {who: [ns / size.calls(50, 2) / 1000 for ns in rounds] for who, rounds in timed.items()}
    yield row_of("table_route", "us", each, "cachetools", 1.1)
