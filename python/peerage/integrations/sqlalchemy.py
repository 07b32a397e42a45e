"""For SQLAlchemy 2, plain and async: cached functions that follow its transactions.

    cache = peerage.cache("shop", transactions=True)

That is all for Flask, Celery and scripts. An ASGI application also needs the middleware `Transactions`.
"""

from __future__ import annotations

import contextlib
from typing import Any

import sqlalchemy  # noqa: F401

import peerage._release  # noqa: F401

from .._ages import requests
from .._transactions import libraries, transaction

__all__ = ["Transactions"]

libraries.watch()


class Transactions:
    """ASGI middleware that ties a request's sessions to its cached calls and invalidations. FastAPI runs dependencies
    and routes in different threads, so without it they don't know of each other."""

    def __init__(self, app: Any) -> None:
        self.app = app

    async def __call__(self, scope: Any, receive: Any, send: Any) -> None:
        if scope["type"] == "lifespan":
            await self.app(scope, receive, send)
            return
        # A WebSocket may be open for hours, so what its handler is given is not as old as the connection.
        age = requests.RequestAge() if scope["type"] == "http" else contextlib.nullcontext()
        with transaction.request(), age:
            await self.app(scope, receive, send)
