"""Splits a URL into the origin and the path by which shielded clients and the commands identify it."""

from __future__ import annotations

import functools
from typing import NamedTuple
from urllib.parse import unquote, urlsplit

from ..._native import plain_target

_DEFAULT_PORTS = {"http": ":80", "https": ":443"}
_REMEMBERED = 256


class Target(NamedTuple):
    """The origin of a URL, without a user or password, and its path. Both are normalized, so equal ones match."""

    origin: str
    path: str


@functools.lru_cache(_REMEMBERED)
def target_of(url: str) -> Target:
    """Return the origin and path of a URL. A malformed URL has an empty origin."""
    if plain := plain_target(url):
        return Target(*plain)
    try:
        parts = urlsplit(url)
    except ValueError:
        return Target("://", "/")
    host = parts.netloc.rpartition("@")[2].lower().removesuffix(_DEFAULT_PORTS.get(parts.scheme, ""))
    return Target(f"{parts.scheme}://{host}", unquote(parts.path) or "/")


@functools.lru_cache(_REMEMBERED)
def origin_of(scheme: str, host: str, port: int | None) -> str:
    """Return an origin as `target_of` spells it. An IPv6 address may come with or without its brackets."""
    name = f"[{host}]" if ":" in host and not host.startswith("[") else host
    end = "" if port is None or f":{port}" == _DEFAULT_PORTS.get(scheme) else f":{port}"
    return f"{scheme}://{name.lower()}{end}"


def path_of(target: str) -> str:
    """Return the path of a request's target, such as "/feeds?page=2", as `target_of` spells it."""
    path = target.partition("?")[0]
    return (unquote(path) if "%" in path else path) or "/"


def split_url(url: str) -> tuple[str, str, int | None, str]:
    """Return the scheme, the host, the port and the target of a URL. A malformed one has an empty host."""
    try:
        parts = urlsplit(url)
        return parts.scheme, parts.hostname or "", parts.port, parts.path + ("?" + parts.query if parts.query else "")
    except ValueError:
        return "", "", None, url
