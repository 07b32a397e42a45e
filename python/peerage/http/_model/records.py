"""The records that Python passes to the exchange in native/core/http."""

from __future__ import annotations

from typing import NamedTuple

from ..._adapters.http.headers import Headers
from ..._native import encode_headers

lowered = encode_headers  # returns headers with their names in lower case


class Reply(NamedTuple):
    """A response of any library. Its header names have their original case, and its body is still compressed."""

    status: int
    reason: bytes
    version: bytes
    headers: Headers
    body: bytes = b""


class PathTerms(NamedTuple):
    """What the options say about one path. `is_named`: a pattern of `ttl` other than "*" fits it."""

    ttl_s: float | None
    stale_s: float
    force: bool
    is_named: bool
