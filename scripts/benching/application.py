"""Rows about a whole application at full load: FastAPI under four uvicorn workers, with one cache or another.

The applications take turns. In a turn, each first gets its pages, and is then measured for as long as a page
lives. So each page ends once meanwhile."""

from __future__ import annotations

import contextlib
import statistics
from collections.abc import Iterator

from . import rivals
from .measure import Row, Size, best_of
from .nodes import KB56, defaults
from .web_server import PAGES, WebServer

TTL, WARM_UP_S = 10, 3


def application(size: Size, label: str) -> Iterator[Row]:
    """All caches in one run. `ours` is the plain decorator. `ours early` adds early= and at_owner=True.
    `ours third` has a third of the memory that the pages take in a worker with a dict."""
    import cashews, fastapi, redis, uvicorn  # noqa: E401, F401 (what is missing is said before anything starts)

    rivals.program("wrk")
    caches = ("redis.asyncio", "cashews", "dict")
    workers = size.calls(4, 2)
    command = f"uvicorn benching.pages:app --workers {workers} --port {{port}} --no-access-log"
    with contextlib.ExitStack() as stack:
        def site(cache: str, **more: str) -> WebServer:
            server = None
            if cache in ("redis.asyncio", "cashews"):
                server = stack.enter_context(contextlib.closing(rivals.Redis()))
                more["REDIS"] = f"redis://127.0.0.1:{server.port}"
            environment = {**more, "CACHE": cache, "VALUE": label, "TTL": str(TTL)}
            return stack.enter_context(contextlib.closing(WebServer(command, environment, server)))

        sites = {"ours": site("peerage", **defaults()), "ours early": site("peerage early", **defaults())}
        if label == "56k":
            sites["ours third"] = site("peerage", **defaults(), PEER_CACHE_BYTES=str(PAGES * KB56 // 3))
        sites |= {cache: site(cache) for cache in (*caches, "nothing")}
        for each in sites.values():
            each.await_start(workers)
        assert len({each.page("/7") for each in sites.values()}) == 1
        turns: dict[str, list[dict[str, float]]] = {who: [] for who in sites}
        for _ in range(size.calls(3, 1)):
            for who, each in sites.items():
                if not size.quick:
                    each.turn(WARM_UP_S)
                turns[who].append(each.turn(size.calls(TTL, 1)))

    def row(name: str, what: str, unit: str, against: str = "", goal: float | None = None, of: str = "ours") -> Row:
        found = {who: statistics.median(turn[what] for turn in turns[who]) for who in sites}
        ours = found.pop(of)
        if of != "ours":
            found["ours plain"] = found.pop("ours")
        against = against or best_of({who: found[who] for who in caches})
        return Row(f"application_{label}{name}", unit, ours, found, against, goal, note="the same run")

    # The framework takes most of the time (see `nothing`), so nobody can be much faster than this.
    against_redis = {"56k": 0.5, "1k": 0.6}[label]
    for name, against, goal, of in (
        ("", "redis.asyncio", 0.7, "ours"), ("_dict", "dict", 1.05, "ours"),
        ("_early", "redis.asyncio", against_redis, "ours early"), ("_early_cashews", "cashews", 0.45, "ours early"),
    ):  # fmt: skip
        rate = row(name, "requests", "requests/s", against, goal, of)
        rate.ratio_is = rate.others[against] / rate.ours
        rate.note = f"the ratio is of the time for a request; {rivals.versions()}"
        yield rate
    yield row("_p99", "p99", "ms")
    yield row("_early_p99", "p99", "ms", goal=0.2, of="ours early")
    yield row("_loads", "loads", f"loads in {TTL} s")
    yield row("_memory", "memory", "MB")
    if label == "56k":
        yield row("_third", "loads", f"loads in {TTL} s", "dict", 1.0, "ours third")
