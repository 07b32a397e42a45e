"""An application with many sessions, for `large.py`. It adds its actions to those of `site.py`."""

from __future__ import annotations

import hashlib

import peerage
from peerage.health import health

from . import site
from .site import asgi as asgi
from .site import wsgi as wsgi

TTL_S = 86_400
sessions = peerage.cache("logins", ttl=TTL_S, copies=False)


def key_of(number: int) -> str:
    """Return a key as long as that of a Django session."""
    return f"django.contrib.sessions.cache{number:032}"


def value_of(number: int) -> dict[str, object]:
    return {"user": number, "hash": hashlib.sha512(str(number).encode()).hexdigest()}


def fill(first: int, end: int) -> None:
    sessions.set_many({key_of(number): value_of(number) for number in range(first, end)})


def check(first: int, end: int) -> list[int]:
    """Return how many of these sessions are missing, and 0 for the deleted ones that are present."""
    return [end - first - len(sessions.get_many(map(key_of, range(first, end)))), 0]


def is_logged_in(number: int) -> bool:
    return bool(sessions.get(key_of(number)) == value_of(number))


def workers_at_rest() -> int:
    """Return the number of workers, or 0 while this one joins, recovers or hands off."""
    peers = peerage.get_peers()
    found = health(peers)
    is_busy = not found["settled"] or found["joining"] or found.get("recovery") is not None
    return 0 if is_busy or peers.stats()["rebalancing"] else found["members"]


site.ACTIONS.update(fill=fill, check=check, session=is_logged_in, rest=workers_at_rest)
