"""A FastAPI application behind `ResponseCache`, and requests to it within the process."""

import asyncio

import httpx
import pytest
from fastapi import Depends, FastAPI

from peerage.integrations.fastapi import shared
from peerage.integrations.responses import ResponseCache

SHARED = [Depends(shared("10m"))]


@pytest.fixture
def app(cache):
    made = FastAPI()
    made.add_middleware(ResponseCache, cache=cache, ignore_query=["utm_*", "gclid"])
    return made


async def aask(app, url, method="GET", **headers):
    transport = httpx.ASGITransport(app, raise_app_exceptions=False)
    return await httpx.AsyncClient(transport=transport, base_url="http://shop").request(method, url, headers=headers)


def ask(*args, **headers):
    return asyncio.run(aask(*args, **headers))


@pytest.fixture
def price(app):
    """The price that `/price` shows, and that a PUT raises."""
    held = [1]
    app.get("/price", dependencies=SHARED)(lambda: held[0])
    app.put("/price")(lambda: held.append(held.pop() + 1))
    return held
