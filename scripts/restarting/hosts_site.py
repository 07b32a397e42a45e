"""An application whose sessions and pages fill its cache, for `host_restarts.py`. It adds actions to `site.py`."""

from __future__ import annotations

import os
import time

import peerage

from . import site
from .session_site import workers_at_rest
from .site import asgi as asgi
from .site import wsgi as wsgi

time.sleep(float(os.environ["IMPORT_S"]))
sessions = peerage.cache("visitors", ttl="1h", copies=False)


@peerage.cache("catalog", ttl="1h").cached
def page(number: int) -> str:
    return f"{number:20000}"


def log_in(first: int, end: int) -> None:
    sessions.set_many({str(number): f"{number:2000}" for number in range(first, end)})


def log_out(number: int) -> None:
    sessions.delete(str(number))


def find(first: int, end: int) -> list[int]:
    return [int(value) for value in sessions.get_many(map(str, range(first, end))).values()]


def visit(number: int, page_number: int) -> bool:
    """Render a page, and return whether the visitor is logged in."""
    page(page_number)
    return sessions.get(str(number)) is not None


def browse(count: int) -> None:
    for number in range(count):
        page(number)


site.ACTIONS.update(log_in=log_in, log_out=log_out, find=find, visit=visit, browse=browse, rest=workers_at_rest)
