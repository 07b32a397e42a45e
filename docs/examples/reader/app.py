"""A reader that shields a slow upstream. docs/SHIELDING.md explains it, and start.sh runs it."""

# --- setup
import asyncio
import contextlib
import html
import logging
import os
from collections.abc import AsyncIterator

import httpx
from fastapi import FastAPI
from fastapi.responses import HTMLResponse

import peerage

UPSTREAM = os.environ.get("UPSTREAM", "http://127.0.0.1:8100")
TTL = int(os.environ.get("TTL", "60"))  # seconds

client = httpx.AsyncClient(timeout=8)
cache = peerage.cache("feeds", ttl=TTL)


@cache.cached(channel="{feed}", at_owner=True)
async def page(feed: str) -> peerage.Loaded:
    response = await client.get(UPSTREAM, params={"feed": feed})
    posts = response.raise_for_status().json()
    return peerage.Loaded(posts, also={body.key(feed): render(posts)})


# --- body
def render(posts: list[str]) -> str:
    return "".join(f"<p>{html.escape(post)}</p>\n" for post in posts)


@cache.cached(channel="{feed}", at_owner=True)
async def body(feed: str) -> peerage.Loaded:
    found = await page.lookup(feed)  # the result, with its remaining lifetime
    return peerage.Loaded(render(found.value), ttl=(found.ttl_ms or 0) / 1000)


# --- refresher
peers = peerage.get_peers()
visits = peerage.counter("visits", window="1h")


def is_coordinator() -> bool:
    coordinator = peers.coordinator()
    return coordinator.self if coordinator else not peers.enabled


async def keep_warm() -> None:
    while True:
        await asyncio.sleep(TTL / 10)
        if is_coordinator():
            popular = await visits.atop(20)
            await asyncio.gather(*(refresh(feed) for feed, _ in popular))


async def refresh(feed: str) -> None:
    try:
        found = await page.lookup(feed)
        if found.age_ms / 1000 > TTL * 0.75:
            await page.refresh(feed)
    except Exception:
        logging.exception("could not refresh %r", feed)


# --- routes
@contextlib.asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    async with client, peers:  # joins the other workers
        refresher = asyncio.create_task(keep_warm())
        yield
        refresher.cancel()


app = FastAPI(lifespan=lifespan)


@app.get("/feeds/{feed}")
async def show(feed: str) -> HTMLResponse:
    text = await body(feed)
    visits.add(feed)
    return HTMLResponse(text, headers={"Worker": str(os.getpid())})
