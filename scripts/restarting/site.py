"""An application that uses no hook of peerage. A path such as /check/0/100 names an action and a range of keys.

Every tenth key is deleted after it was set. Odd keys are in a cache without copies. AT_IMPORT is code to run first.
"""

from __future__ import annotations

import asyncio
import json
import os
from collections.abc import Callable
from typing import Any

import peerage

CACHES = peerage.cache("pages", ttl="1h"), peerage.cache("sessions", ttl="1h", copies=False)
exec(os.environ.get("AT_IMPORT", ""))


def fill(first: int, end: int) -> None:
    for number in range(first, end):
        CACHES[number % 2].set(str(number), number)
        if is_deleted(number):
            CACHES[number % 2].delete(str(number))


def is_deleted(number: int) -> bool:
    return number % 20 < 2


def check(first: int, end: int) -> list[int]:
    """Return how many values in this range of keys are missing, and how many deleted ones are present."""
    found = {number: CACHES[number % 2].get(str(number)) for number in range(first, end)}
    return [
        sum(value != number for number, value in found.items() if not is_deleted(number)),
        sum(value is not None for number, value in found.items() if is_deleted(number)),
    ]


def role() -> str:
    CACHES[1].get("starts the node")
    return "guest" if any(member.self and member.guest for member in peerage.get_peers().members()) else "worker"


def role_of_child() -> str:
    pid = os.fork()
    if pid == 0:
        os._exit(role() == "guest")
    return "guest" if os.waitpid(pid, 0)[1] else "worker"


ACTIONS: dict[str, Callable[..., object]] = {
    "fill": fill,
    "check": check,
    "role": role,
    "child": role_of_child,
    "stats": lambda: peerage.get_peers().stats(),
}


def respond(path: str) -> bytes:
    _, action, *numbers = path.split("/")
    return json.dumps([os.getpid(), ACTIONS[action](*map(int, numbers))]).encode()


def wsgi(environ: dict[str, Any], start_response: Callable[..., Any]) -> list[bytes]:
    body = respond(environ["PATH_INFO"])
    start_response("200 OK", [("Content-Length", str(len(body)))])
    return [body]


async def asgi(scope: dict[str, Any], receive: Callable[..., Any], send: Callable[..., Any]) -> None:
    if scope["type"] != "http":
        raise NotImplementedError(scope["type"])
    body = await asyncio.to_thread(respond, scope["path"])
    await send({"type": "http.response.start", "status": 200, "headers": []})
    await send({"type": "http.response.body", "body": body})
