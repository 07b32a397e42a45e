"""A reader that shields a slow upstream. docs/SHIELDING.md explains it, and start.sh runs it."""

# --- setup
import asyncio
import contextlib
import html
import logging
import math
import os
from collections.abc import AsyncIterator

import httpx
from fastapi import FastAPI, HTTPException
from fastapi.responses import HTMLResponse

import peerage

UPSTREAM = os.environ.get("UPSTREAM", "http://127.0.0.1:8100")
TTL = int(os.environ.get("TTL", "60"))  # seconds


class NoSuchFeed(Exception):
    pass


client = httpx.AsyncClient(timeout=8)
cache = peerage.cache("feeds", ttl=TTL, stale="1h", expected=NoSuchFeed)


# --- page
@cache.cached(channel="{feed}", at_owner=True, negative_ttl="2s")
async def page(feed: str) -> peerage.Loaded[tuple[str, list[str]]]:
    previous = await page.peek(feed)  # the stored result, even a stale one
    etag, posts = previous.value if previous else ("", [])
    response = await fetch(feed, {"If-None-Match": etag} if etag else {})
    if response.status_code != 304:
        etag = response.headers.get("ETag", "")
        posts = response.json()
    return peerage.Loaded((etag, posts), also={body.key(feed): render(posts)})


# --- throttle
origin = peerage.throttle("origin", concurrency=8, rate="30/s", wait="1s", failures=10, expected=NoSuchFeed)


async def fetch(feed: str, headers: dict[str, str]) -> httpx.Response:
    async with origin:  # in sync code: with origin
        response = await client.get(UPSTREAM, params={"feed": feed}, headers=headers)
        if response.status_code == 404:
            raise NoSuchFeed(feed)
        if response.status_code == 429:
            await origin.apause(response.headers.get("Retry-After"))
        if response.status_code != 304:
            response.raise_for_status()
        return response


# --- body
def render(posts: list[str]) -> str:
    return "".join(f"<p>{html.escape(post)}</p>\n" for post in posts)


@cache.cached(channel="{feed}", at_owner=True)
async def body(feed: str) -> peerage.Loaded[str]:
    found = await page.lookup(feed)  # the result, with its remaining lifetime
    _, posts = found.value
    ttl = max((found.ttl_ms or 0) / 1000, 1)  # the body of a stale page lasts a second
    return peerage.Loaded(render(posts), ttl=ttl, stale=0)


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
            for feed, _ in await visits.atop(20):
                await refresh(feed)  # one at a time, which leaves slots for visitors


async def refresh(feed: str) -> None:
    try:
        found = await page.lookup(feed)
        if not found.stale and found.age_ms / 1000 > TTL * 0.75:
            await page.refresh(feed)
    except NoSuchFeed:
        pass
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
    try:
        text = await body(feed)
    except NoSuchFeed:
        raise HTTPException(404) from None
    except peerage.ThrottledError as error:
        raise HTTPException(503, headers={"Retry-After": str(math.ceil(error.retry_after))}) from None
    except httpx.HTTPError:
        raise HTTPException(502) from None
    visits.add(feed)
    return HTMLResponse(text, headers={"Worker": str(os.getpid())})
