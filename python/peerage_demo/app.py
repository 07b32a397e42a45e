"""The reader as a web application. Only this file knows about caching.

Each cached function names its channel, so all keys of a channel have one owner. When a page is loaded,
everything that is made from it is stored with it (`also`), so that no other node has to render it again. It
expires together with its page.

The functions run at the owner, so only that worker fetches and renders. With DEMO_AT_CALLER=true they run where
they were called.

Three settings are off by default. With DEMO_LIMIT, a client may read so many pages in DEMO_LIMIT_WINDOW seconds,
from all workers together. With DEMO_EARLY, older posts that somebody reads are loaded again so many seconds before
they expire, so nobody waits for them. With DEMO_REFRESH, the coordinator does that for the pages and feeds of so many of
the most popular channels.

Run it with `python -m peerage_demo`, or with `uvicorn --workers 4 peerage_demo.app:app`.
"""
from __future__ import annotations

import asyncio
import contextlib
import json
import logging
import os
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import Any

from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.middleware import Middleware
from starlette.requests import Request
from starlette.responses import HTMLResponse, JSONResponse, Response
from starlette.routing import Mount, Route
from starlette.staticfiles import StaticFiles

import peerage
from peerage import metrics
from peerage.health import health

from . import expiries, reader, recorded, render
from .limit import Limit
from .refresher import Refresher

TTL_S = float(os.environ.get("DEMO_TTL", "10"))
WORKER = os.environ.get("DEMO_WORKER") or str(os.getpid())
LIMIT = int(os.environ.get("DEMO_LIMIT", "0"))
LIMIT_WINDOW_S = float(os.environ.get("DEMO_LIMIT_WINDOW", "60"))
AT_OWNER = os.environ.get("DEMO_AT_CALLER", "false") != "true"
EARLY_S = float(os.environ.get("DEMO_EARLY", "0"))
REFRESH = int(os.environ.get("DEMO_REFRESH", "0"))

# peerage leaves it to the application to configure logging. Its messages start at INFO.
logging.basicConfig(format="%(asctime)s [%(process)d] %(levelname)s %(message)s")
logging.getLogger("peerage").setLevel("INFO")

peers = peerage.Peers.from_env()
pages = peers.cache("pages", ttl=TTL_S)
visits = peers.counter("visits", window=LIMIT_WINDOW_S)
popularity = peers.counter("popularity", window=60)
counts = {"demo_limit_passed": 0, "demo_limit_refused": 0, "demo_refreshing": 0, "demo_refreshed": 0}
_upstream: reader.Upstream


@pages.cached("{channel}", channel="{channel}", at_owner=AT_OWNER)
async def page(channel: str) -> peerage.Loaded:
    read = await _upstream.page(channel)
    expiries.note(read["stamp"], TTL_S)
    return peerage.Loaded(read, also={
        body.key(channel): render.body(read),
        preview.key(channel): render.preview(read),
        feed.key(channel): render.feed(read),
    })


@pages.cached("{channel}", channel="{channel}", at_owner=AT_OWNER)
async def body(channel: str) -> peerage.Loaded:
    return await _from_page(channel, render.body)


@pages.cached("{channel}", channel="{channel}", at_owner=AT_OWNER)
async def preview(channel: str) -> peerage.Loaded:
    return await _from_page(channel, render.preview)


@pages.cached("{channel}", channel="{channel}", at_owner=AT_OWNER)
async def feed(channel: str) -> peerage.Loaded:
    return await _from_page(channel, render.feed)


@pages.cached("{channel}/{before}", channel="{channel}", at_owner=AT_OWNER, early=EARLY_S)
async def more(channel: str, before: int) -> str:
    read = await _upstream.before(channel, before)
    expiries.note(read["stamp"], TTL_S)
    return render.more(read)


@pages.cached("{channel}/{number}", channel="{channel}", at_owner=AT_OWNER, early=EARLY_S)
async def post(channel: str, number: int) -> str:
    read = await _upstream.post(channel, number)
    expiries.note(read["stamp"], TTL_S)
    return render.post(read)


async def _from_page(channel: str, make: Callable[[dict[str, Any]], str]) -> peerage.Loaded:
    found = await page.lookup(channel)
    ttl_s = max(0.0, TTL_S - found.age_ms / 1000)
    expiries.note(found.value["stamp"], ttl_s)
    return peerage.Loaded(make(found.value), ttl=ttl_s)


def _answer(found: peerage.Hit, kind: str) -> Response:
    content = found.value
    if not isinstance(content, str):
        content = json.dumps(content, ensure_ascii=False, separators=(",", ":"))
    return Response(content, media_type=kind, headers={
        "peerage-tier": found.tier, "peerage-age-ms": str(round(found.age_ms))})


def _channel(request: Request) -> str:
    name = request.path_params["channel"]
    if not reader.is_channel_name(name):
        raise HTTPException(404, "no such channel")
    return name


async def _visit(request: Request, function: Any, *arguments: int) -> peerage.Hit:
    """Look up a result of the request's channel. Only a visit that succeeds makes the channel popular."""
    name = _channel(request)
    found: peerage.Hit = await function.lookup(name, *arguments)
    if REFRESH:
        popularity.add(name)
    return found


async def get_page(request: Request) -> Response:
    return _answer(await _visit(request, page), "application/json")


async def get_body(request: Request) -> Response:
    return _answer(await _visit(request, body), "text/html")


async def get_preview(request: Request) -> Response:
    return _answer(await _visit(request, preview), "text/html")


async def get_feed(request: Request) -> Response:
    return _answer(await _visit(request, feed), "application/rss+xml")


async def get_more(request: Request) -> Response:
    before = request.query_params.get("before", "")
    if not (before.isascii() and before.isdigit() and len(before) < 10):
        raise HTTPException(400, "before is not valid; pass the number of a post")
    return _answer(await _visit(request, more, int(before)), "text/html")


async def get_post(request: Request) -> Response:
    number = request.path_params["number"]
    if number >= 10**9:
        raise HTTPException(404, "no such post")
    return _answer(await _visit(request, post, number), "text/html")


def _live() -> list[peerage.Member]:
    return [m for m in peers.members() if not m.observer]


async def get_index(request: Request) -> Response:
    channels = list(recorded.CHANNELS.values())
    return HTMLResponse(render.index(
        channels=channels, worker=WORKER, state=peers.stats()["state"],
        members=_live(), coordinator=peers.coordinator(), owners={c.name: peers.owner(c.name) for c in channels}))


async def get_ready(request: Request) -> Response:
    """For a load balancer: is this worker ready? Also says how many members it sees, and whether it has
    joined."""
    said = health(peers)
    return JSONResponse({**said, "worker": WORKER}, 200 if said["ready"] else 503)


async def get_live(request: Request) -> Response:
    """For a liveness probe. It does not depend on other hosts."""
    is_live = health(peers)["live"]
    return JSONResponse({"live": is_live}, 200 if is_live else 503)


async def get_metrics(request: Request) -> Response:
    """Statistics of all workers of this host. Any of them can answer."""
    text = await asyncio.to_thread(metrics.text, peers)
    return Response(text, headers={"content-type": metrics.CONTENT_TYPE})


async def get_stats(request: Request) -> Response:
    return JSONResponse({**peers.stats(), **counts})


async def not_found(request: Request, error: Exception) -> Response:
    return JSONResponse({"error": f"not found: {error}"}, 404)


async def upstream_failed(request: Request, error: Exception) -> Response:
    return JSONResponse({"error": f"upstream: {error}"}, 502)


class SafeHeaders:
    """Headers that allow only this site's own scripts and styles, because pages contain text of the
    upstream."""

    HEADERS = [
        (b"content-security-policy", b"default-src 'none'; script-src 'self'; style-src 'self'; "
                                     b"connect-src 'self'; img-src 'self'; base-uri 'none'; "
                                     b"form-action 'none'; frame-ancestors 'none'"),
        (b"x-content-type-options", b"nosniff"),
        (b"demo-worker", WORKER.encode()),
    ]

    def __init__(self, app: Any) -> None:
        self.app = app

    async def __call__(self, scope: Any, receive: Any, send: Any) -> None:
        async def send_with_headers(message: Any) -> None:
            if message["type"] == "http.response.start":
                message["headers"] = [*message["headers"], *self.HEADERS]
            await send(message)

        await self.app(scope, receive, send_with_headers if scope["type"] == "http" else send)


async def _age_s(channel: str) -> float:
    return float((await page.lookup(channel)).age_ms / 1000)


@contextlib.asynccontextmanager
async def refreshing() -> AsyncIterator[None]:
    task = asyncio.create_task(Refresher(
        peers, popularity, ttl=TTL_S, most=REFRESH, age=_age_s,
        refresh=page.refresh, counts=counts).run())
    try:
        yield
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


@contextlib.asynccontextmanager
async def lifespan(app: Starlette) -> AsyncIterator[None]:
    global _upstream
    _upstream = reader.from_env()
    try:
        async with peers, refreshing() if REFRESH else contextlib.nullcontext():
            yield
    finally:
        await _upstream.close()


app = Starlette(
    lifespan=lifespan,
    middleware=[Middleware(SafeHeaders),
                *([Middleware(Limit, visits=visits, limit=LIMIT, counts=counts)] if LIMIT else [])],
    exception_handlers={reader.NotFound: not_found, reader.UpstreamFailed: upstream_failed},
    routes=[
        Route("/", get_index),
        Route("/readyz", get_ready),
        Route("/livez", get_live),
        Route("/stats", get_stats),
        Route("/metrics", get_metrics),
        Route("/c/{channel}", get_page),
        Route("/c/{channel}/body", get_body),
        Route("/c/{channel}/preview", get_preview),
        Route("/c/{channel}/more", get_more),
        Route("/c/{channel}/feed.xml", get_feed),
        Route("/c/{channel}/{number:int}", get_post),
        Mount("/static", StaticFiles(directory=Path(__file__).with_name("static"))),
    ],
)
