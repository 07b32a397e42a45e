"""The records of HTTP caching, and the rules of native/core/http/rules.h for them."""

from __future__ import annotations

import enum
from typing import NamedTuple

from ... import _native
from ..._adapters.http.headers import Headers
from ..._node.writes import new_tuple

# A request with one of these headers bypasses the cache.
PASSING_HEADERS = {b"range", b"if-range", b"if-match", b"if-unmodified-since", b"upgrade"}

lowered = _native.encode_headers  # returns headers with their names in lower case
has_body = _native.has_body
has_validator = _native.has_validator
is_event_stream = _native.is_event_stream
stated_length = _native.stated_length
varies_beyond_key = _native.varies_beyond_key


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


class Lifetime(NamedTuple):
    """The age of a response, and the ages in the diagram of rules.h. All are 0 if the response has no lifetime."""

    age_s: float = 0.0
    fresh_s: float = 0.0
    loading_s: float = 0.0
    failing_s: float = 0.0


class Unstored(enum.Enum):
    """Why a response stays with its caller. The value is the `detail` of its `Cache-Status`."""

    STATUS = "status"
    FAILED = "failed"
    NO_STORE = "no-store"
    PRIVATE = "private"
    SET_COOKIE = "set-cookie"
    VARY = "vary"
    NO_LIFETIME = "no-lifetime"
    EXPIRED = "expired"
    SIGNING_KEYS = "signing-keys"
    TOO_LARGE = "too-large"
    STREAM = "stream"
    INCOMPLETE = "incomplete"
    CHANGED_REQUEST = "changed-request"
    CONDITIONAL = "conditional"


class Step(enum.Enum):
    """What the caller of a read does next, as `enum http_plan` says."""

    HIT = 0
    FETCH = 1
    SERVE_STALE = 2
    REVALIDATE = 3
    FETCH_ALONE = 4
    REFRESH = 5


_STEPS = list(Step)


def next_step(stored: Lifetime | None, cache_control: bytes) -> Step:
    return _STEPS[_native.plan_for(stored, cache_control)[0]]


def accepts(cache_control: bytes, lifetime: Lifetime) -> bool:
    return _native.plan_for(lifetime, cache_control)[1]


def why_unstored(status: int, headers: Headers, terms: PathTerms, *, has_authorization: bool) -> Unstored | None:
    why = _native.why_unstored(status, headers, terms, has_authorization)
    return Unstored(why) if why else None


def why_personal(headers: Headers, ignored: tuple[bytes, bytes]) -> Unstored | None:
    why = _native.why_personal(headers, ignored)
    return Unstored(why) if why else None


def lifetime_of(status: int, headers: Headers, terms: PathTerms, *, sent_at: float, now: float) -> Lifetime:
    return new_tuple(Lifetime, _native.lifetime_of(status, headers, terms, sent_at, now))


def for_others(reply: Reply) -> Reply:
    return new_tuple(Reply, (*reply[:3], _native.headers_for_others(reply.headers), reply.body))


def conditions_for(stored: Reply) -> Headers:
    return _native.conditions_for(stored.status, stored.headers)


def revalidated(stored: Reply, not_modified: Reply) -> Reply | None:
    """Return a stored response with the headers of a 304, or None if that has other validators."""
    headers = _native.revalidated(stored.headers, not_modified.headers)
    return None if headers is None else new_tuple(Reply, (*stored[:3], headers, stored.body))


def is_failure(status: int) -> bool:
    return _native.status_kind(status)[0]


def may_have_written(status: int) -> bool:
    return _native.status_kind(status)[1]
