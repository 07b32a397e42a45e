"""Reads the arbiter's URL as releases up to 0.3.0 did: by redis-py, which has no length limits and takes more forms."""

from __future__ import annotations

import re
from typing import Any, NamedTuple
from urllib.parse import unquote, urlsplit

_SENTINEL_PORT = 26379
_SENTINEL_URL = re.compile(r"(rediss?)\+sentinel://([^/?#]*@)?([^/?#@]+)/([^/?#@]+)(/\d*)?(\?.*)?")


class Reading(NamedTuple):
    options: dict[str, Any]
    sentinels: list[tuple[str, int]]
    service: str
    sentinel_login: dict[str, Any]


def former_reading(url: str, redis: Any) -> Reading | None:
    """Return the URL as releases up to 0.3.0 read it, or None if they refused it."""
    try:
        read = _read(re.sub("^valkey", "redis", url), redis)
        redis.ConnectionPool(**read.options).make_connection()  # connects to nothing
    except (ValueError, TypeError, AttributeError, redis.RedisError):
        return None
    return read


def _read(url: str, redis: Any) -> Reading:
    if sentinel := _SENTINEL_URL.fullmatch(url):
        scheme, user, hosts, service, database, query = sentinel.groups("")
        options = _read(f"{scheme}://{user}primary{database}{query}", redis).options
        login = {name: options.pop(f"sentinel_{name}", None) for name in ("username", "password")}
        places = [urlsplit(f"//{host}") for host in hosts.split(",")]
        sentinels = [(place.hostname or "", place.port or _SENTINEL_PORT) for place in places]
        return Reading(options, sentinels, unquote(service), login)
    parts = urlsplit(url)
    if parts.scheme != "unix" and "@" in parts.path + parts.fragment + parts.query.partition("=")[0]:
        raise ValueError("a piece of the password would be taken for the address; percent-encode the password")
    return Reading(redis.connection.parse_url(url), [], "", {})
