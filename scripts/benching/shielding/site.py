"""The contender with peerage: a Starlette site that fetches with aiohttp, in a cached function with a throttle."""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import AsyncIterator

import aiohttp
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

import peerage

from .scenarios import CONCURRENCY, FAILURES, FETCH_TIMEOUT_S, REST_S

origin = peerage.throttle(
    "origin", concurrency=CONCURRENCY, rate=os.environ.get("RATE"), failures=FAILURES, rest=REST_S
)
cache = peerage.cache("pages", ttl=int(os.environ["TTL"]), stale="1h")


@cache.cached(at_owner=True)
async def page(number: int) -> tuple[str, bytes]:
    previous = await page.peek(number)
    headers = {"If-None-Match": previous.value[0]} if previous else {}
    async with origin, app.state.client.get(f"/{number}", headers=headers) as response:
        if response.status == 429:
            await origin.apause(response.headers.get("Retry-After"))
        response.raise_for_status()
        if previous and response.status == 304:
            return previous.value
        return response.headers["ETag"], await response.read()


async def show(request: Request) -> Response:
    try:
        _, content = await page(request.path_params["number"])
    except (peerage.ThrottledError, aiohttp.ClientError, asyncio.TimeoutError):
        return Response(status_code=503)
    return Response(content)


@contextlib.asynccontextmanager
async def lifespan(app: Starlette) -> AsyncIterator[None]:
    timeout = aiohttp.ClientTimeout(sock_read=FETCH_TIMEOUT_S)
    app.state.client = aiohttp.ClientSession(os.environ["UPSTREAM"], timeout=timeout)
    async with app.state.client, peerage.get_peers():
        yield


app: Starlette = Starlette(routes=[Route("/{number:int}", show)], lifespan=lifespan)
