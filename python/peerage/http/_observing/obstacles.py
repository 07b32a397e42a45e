"""Finds what would keep a request from being a hit under the default options. It keeps no value of a header."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import NamedTuple

from ..._adapters.http.headers import Headers, value_of
from ..._native import directives, encode_headers, keyed_headers
from .._model import cookies
from .._options.options import Options

REMEMBERED = 1024
RANGE = "range"

_DEFAULTS = Options()
_NAME = re.compile(rb"[a-z][a-z0-9_-]{0,39}")
_OF_AWS_SIGNATURE = b"authorization", b"x-amz-date", b"date", b"user-agent"  # the key has the signer in their place


class Asked(NamedTuple):
    """What the headers of a request mean to a cache."""

    hashes: dict[bytes, int]  # a hash of each header that is part of the key
    obstacles: list[str]


_asked: dict[int, Asked] = {}  # by the hash of all headers


def of_request(headers: tuple[tuple[object, object], ...]) -> Asked:
    key = hash(headers)
    asked = _asked.get(key)
    if asked is None:
        if len(_asked) >= REMEMBERED:
            _asked.clear()
        asked = _read_request(encode_headers(headers))
        _asked[key] = asked
    return asked


def _read_request(headers: Headers) -> Asked:
    hashes = {name: hash(value) for name, value in keyed_headers(_DEFAULTS.ignored, headers)}
    if value_of(headers, b"authorization").startswith(b"AWS4-"):
        for name in _OF_AWS_SIGNATURE:
            hashes.pop(name, None)
    said = directives(headers)
    found = [f"asks {word}" for word in ("no-cache", "no-store") if word.encode() in said]
    return Asked(hashes, [*found, RANGE] if value_of(headers, b"range") else found)


def of_difference(former: Asked, present: Asked) -> list[str]:
    """Return an obstacle for each header in which two otherwise equal requests differ."""
    names = {name for name, _ in former.hashes.items() ^ present.hashes.items()}
    return [f"differs in {name.decode() if _NAME.fullmatch(name) else '*'}" for name in sorted(names)]


def of_response(headers: Iterable[tuple[bytes, bytes]]) -> list[str]:
    found = []
    for name, value in headers:
        name = name.lower()
        if name == b"cache-control":
            value = value.lower()
            found += [word.decode() for word in (b"no-cache", b"no-store", b"private") if word in value]
        elif name == b"set-cookie":
            found += [
                f"set-cookie {each}".strip() for each in cookies.blocking([(name, value)], _DEFAULTS.ignores_cookie)
            ]
    return found
