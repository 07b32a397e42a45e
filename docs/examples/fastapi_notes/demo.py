"""Adds what you need to try app.py: a way to get a user, and a header that names the worker."""

import os
from collections.abc import Awaitable, Callable

from app import Db, User, app
from fastapi import Request, Response


@app.post("/signup")
def sign_up(db: Db, request: Request, name: str) -> None:
    user = User(name=name)
    db.add(user)
    db.flush()
    request.session["user"] = user.id


@app.middleware("http")
async def name_worker(request: Request, call_next: Callable[[Request], Awaitable[Response]]) -> Response:
    response = await call_next(request)
    response.headers["Worker"] = str(os.getpid())
    return response
