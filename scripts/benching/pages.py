"""The FastAPI application of the rows `application_...`. CACHE says where it keeps what it has loaded. Each cache
is used as its own documentation shows it. "peerage early" and cashews also renew popular pages before they expire."""

from __future__ import annotations

import asyncio
import json
import os
import time
from collections.abc import Awaitable, Callable
from typing import Any

import fastapi

TTL = int(os.environ["TTL"])                # seconds
EARLY = 1                                   # popular pages are renewed so long before their end
LOADS = os.open(os.environ["LOADS"], os.O_WRONLY | os.O_APPEND)
IS_JSON = os.environ["VALUE"] == "1k"

Page = Callable[[int], Awaitable[Any]]
app = fastapi.FastAPI()


async def load(number: int) -> Any:
    await asyncio.sleep(0.1)                # some queries
    os.write(LOADS, b".")                   # the file's length is the number of loads
    if IS_JSON:
        return {"id": number, "title": f"Post {number}", "text": f"{number} " * (940 // (len(str(number)) + 1))}
    return (f"<p>Page {number}</p>\n" * 4096)[: 56 * 1024].encode()


def with_peerage() -> Page:
    import peerage
    from peerage.integrations.asgi import Lifespan

    app.router.lifespan_context = Lifespan
    if os.environ["CACHE"] == "peerage":
        return peerage.cache(ttl=TTL).cached(load)
    return peerage.cache(ttl=TTL, early=EARLY).cached(at_owner=True)(load)


def with_cashews() -> Page:
    from cashews import cache

    cache.setup(os.environ["REDIS"])
    return cache.early(ttl=TTL, early_ttl=TTL - EARLY, key="page:{number}")(load)


def with_redis() -> Page:
    import redis.asyncio

    client = redis.asyncio.from_url(os.environ["REDIS"])

    async def page(number: int) -> Any:
        key = f"page:{number}"
        kept = await client.get(key)
        if kept is not None:
            return json.loads(kept) if IS_JSON else kept
        made = await load(number)
        await client.set(key, json.dumps(made) if IS_JSON else made, ex=TTL)
        return made

    return page


def with_dict() -> Page:
    kept: dict[int, tuple[float, Any]] = {}

    async def page(number: int) -> Any:
        until, made = kept.get(number, (0.0, None))
        if until < time.monotonic():
            made = await load(number)
            kept[number] = time.monotonic() + TTL, made
        return made

    return page


def with_nothing() -> Page:
    """The first page for everybody, to show what the framework and the server take."""
    made: list[Any] = []

    async def page(number: int) -> Any:
        if not made:
            made.append(await load(number))
        return made[0]

    return page


page = {"peerage": with_peerage, "peerage early": with_peerage, "cashews": with_cashews, "redis.asyncio": with_redis,
        "dict": with_dict, "nothing": with_nothing}[os.environ["CACHE"]]()  # fmt: skip

if IS_JSON:

    @app.get("/{number}")
    async def show(number: int) -> dict[str, Any]:
        return await page(number)
else:

    @app.get("/{number}")
    async def show(number: int) -> fastapi.Response:
        return fastapi.responses.HTMLResponse(await page(number))
