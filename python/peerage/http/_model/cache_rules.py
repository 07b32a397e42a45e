"""The rules of HTTP caching, without I/O: which response may be stored, for how long, and which request it answers.

The cited sections are those of RFC 9111, and the two stale windows are those of RFC 5861.
_adapters/http/caching.py has the rules that `ResponseCache` shares. We deviate in two further ways:

- The key has all request headers. So credentials don't prevent storing, and `Vary` selects nothing.
- No lifetime is guessed. The upstream states one, or the option `ttl` gives it.

A stored response passes these ages. Both windows begin when it expires:

    0               fresh_s            loading_s           failing_s
    |---- a hit ------|--- served while --->|                   |
                      |    it is revalidated                    |
                      |--- served after a failure ------------->|--- kept only for its validator --->
"""

from __future__ import annotations

import enum
import functools
import math
import re
from collections.abc import Callable
from typing import NamedTuple

from ..._adapters.http import caching
from ..._adapters.http.caching import Directives
from ..._adapters.http.headers import (
    HOP_BY_HOP,
    NUMBER_MAX,
    Headers,
    directives_in,
    length_of,
    names_in,
    number,
    time_in,
    value_of,
)
from ..._native import encode_headers, headers_without
from ..._node.writes import new_tuple

TTL_STATUSES = {200, 203, 204, 301, 308, 404, 410}  # the option `ttl` applies to these
UNDERSTOOD_STATUSES = TTL_STATUSES | {300, 302, 303, 307, 400, 405, 414}  # for `must-understand` (5.2.2.3)
MISSING_S_MAX = 10.0  # the most that `ttl` gives a 404, because what is missing now may be on its way
CONFLICT_STATUSES = {409, 412}  # a write with one of these shows that the stored response is outdated
VALIDATED_STATUSES = {200, 203, 204}  # a server ignores the conditions of a request that would get another
# A request with one of these headers bypasses the cache.
PASSING_HEADERS = {b"range", b"if-range", b"if-match", b"if-unmodified-since", b"upgrade"}
# A 304 does not change these headers, since they describe the stored bytes (3.2).
BODY_HEADERS = {b"content-length", b"content-encoding", b"content-range", b"content-md5", b"etag"}
VALUES_REMEMBERED = 64  # an upstream sends the same `Cache-Control` again and again, and each `Date` for a second

_OF_CALLER = HOP_BY_HOP | {b"set-cookie", b"age"}
_SENDABLE = re.compile(rb"[^\x00-\x1f\x7f]+")  # a client refuses to send a control character
_DATE = re.compile(
    rb"\w{3}, \d\d \w{3} \d{4} \d\d:\d\d:\d\d GMT"
    rb"|\w{6,9}, \d\d-\w{3}-\d\d \d\d:\d\d:\d\d GMT"
    rb"|\w{3} \w{3} [ \d]\d \d\d:\d\d:\d\d \d{4}",
    re.IGNORECASE,
)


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
    """The age of a response, and the ages in the diagram above. All are 0 if the response has no lifetime."""

    age_s: float = 0.0
    fresh_s: float = 0.0
    loading_s: float = 0.0
    failing_s: float = 0.0


class Control(NamedTuple):
    """The `Cache-Control` of a response, parsed."""

    said: Directives
    states_lifetime: bool  # if so, `Expires` does not count
    lifetime_s: float | None
    must_revalidate: bool
    while_loading_s: int
    after_failure_s: int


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
    """What the caller of a read does next. `next_step` chooses it."""

    HIT = enum.auto()  # it gets the stored response
    FETCH = enum.auto()  # it fetches, or waits for the one caller in the fleet who does
    SERVE_STALE = enum.auto()  # it gets the stale response if somebody else revalidates it
    REVALIDATE = enum.auto()  # it revalidates, or waits for the one caller who does
    FETCH_ALONE = enum.auto()  # it fetches without waiting for anybody
    REFRESH = enum.auto()  # it accepts no fetch that has begun before it, and replaces the entry


def next_step(stored: Lifetime | None, asked: Directives) -> Step:
    """Return the step for a request with these directives, whose key has an entry with this lifetime, or none."""
    if stored is None:
        return Step.REFRESH if b"no-cache" in asked else Step.FETCH
    if asked and not accepts(asked, Lifetime(fresh_s=math.inf)):
        return Step.REFRESH
    if not stored.loading_s:
        return Step.FETCH_ALONE
    if stored.age_s >= stored.loading_s or (asked and not accepts(asked, stored)):
        return Step.REVALIDATE
    return Step.HIT if stored.age_s < stored.fresh_s else Step.SERVE_STALE


lowered = encode_headers  # returns headers with their names in lower case, as all functions here take them


@functools.lru_cache(VALUES_REMEMBERED)
def _control_in(header: bytes) -> Control:
    said = directives_in(header)
    return Control(
        said,
        caching.stated_lifetime_s(said, expires_in_s=math.inf) != math.inf,
        caching.stated_lifetime_s(said),
        caching.must_revalidate(said),
        caching.while_revalidating_s(said),
        caching.after_error_s(said),
    )


@functools.lru_cache(VALUES_REMEMBERED)
def _date_in(header: bytes) -> int | None:
    """Return the time in a header, if it has one of the three forms of HTTP. Any other `Expires` is past (5.3)."""
    return time_in(header) if _DATE.fullmatch(header) else None


def has_body(method: str, status: int) -> bool:
    return method != "HEAD" and status not in (204, 304)


def stated_length(headers: Headers) -> int | None:
    """Return the length that a body must have, or None if the headers don't tell."""
    if value_of(headers, b"transfer-encoding"):
        return None
    return length_of(headers)


def is_event_stream(headers: Headers) -> bool:
    return b"event-stream" in value_of(headers, b"content-type").lower()


def has_validator(headers: Headers) -> bool:
    """Return whether a response has a validator. Without one, its upstream may take a condition for a filter."""
    return not {b"etag", b"last-modified"}.isdisjoint(dict(headers))


def why_unstored(status: int, headers: Headers, terms: PathTerms, *, has_authorization: bool) -> Unstored | None:
    """Return why the status or `Cache-Control` of a response forbids storing it (3), or None."""
    if not caching.is_storable(status, stores_refusals=False):
        return Unstored.STATUS
    said = _control_in(value_of(headers, b"cache-control")).said
    is_forced = terms.force and _ttl_applies(status, terms)
    if b"must-understand" in said:
        if status not in UNDERSTOOD_STATUSES:
            return Unstored.STATUS
    elif b"no-store" in said and not is_forced:
        return Unstored.NO_STORE
    if b"private" in said and not has_authorization and not (is_forced and terms.is_named):
        return Unstored.PRIVATE
    return None


def why_personal(
    headers: Headers, is_unkeyed: Callable[[bytes], object], ignores_cookie: Callable[[bytes], object]
) -> Unstored | None:
    """Return why a response may not fit another request with the same key, or None."""
    if b"set-cookie" in dict(headers):
        for name, value in headers:
            if name == b"set-cookie" and not ignores_cookie(value.partition(b"=")[0].strip()):
                return Unstored.SET_COOKIE
    return Unstored.VARY if varies_beyond_key(headers, is_unkeyed) else None


def varies_beyond_key(headers: Headers, is_unkeyed: Callable[[bytes], object]) -> bool:
    names = names_in(headers, b"vary")
    return bool(names) and (b"*" in names or any(map(is_unkeyed, names)))


def lifetime_of(status: int, headers: Headers, terms: PathTerms, *, sent_at: float, now: float) -> Lifetime:
    """Return the lifetime of a response that may be stored (4.2). The times are those of `time.time`."""
    control = _control_in(value_of(headers, b"cache-control"))
    if terms.ttl_s is not None and _ttl_applies(status, terms):
        if status != 404:
            return _with_windows(0.0, terms.ttl_s, control, terms)
        missing = _with_windows(0.0, min(terms.ttl_s, MISSING_S_MAX), control, terms)
        return missing._replace(loading_s=min(missing.loading_s, MISSING_S_MAX))
    date = _date_in(value_of(headers, b"date"))
    fresh_s = control.lifetime_s if control.states_lifetime else _expires_in_s(headers, now if date is None else date)
    if fresh_s is None:
        return Lifetime()
    latest = None if date is None else date + 1  # a date is rounded down to a second
    age_s = caching.initial_age_s(headers, latest, now=now, delay_s=now - sent_at)
    if control.must_revalidate:
        return Lifetime(age_s, fresh_s, fresh_s, fresh_s) if fresh_s else Lifetime()
    if not fresh_s:  # it may be a new token, so only the upstream's own word lets it hide a failure
        return Lifetime(age_s, failing_s=control.after_failure_s) if control.after_failure_s else Lifetime()
    return _with_windows(age_s, fresh_s, control, terms)


def _ttl_applies(status: int, terms: PathTerms) -> bool:
    return terms.ttl_s is not None and status in TTL_STATUSES


def _expires_in_s(headers: Headers, date: float) -> float | None:
    expires = _date_in(value_of(headers, b"expires"))
    return None if expires is None else min(max(expires - date, 0), NUMBER_MAX)


def _with_windows(age_s: float, fresh_s: float, control: Control, terms: PathTerms) -> Lifetime:
    loading_s = fresh_s + max(terms.stale_s, control.while_loading_s)
    failing_s = fresh_s + max(terms.stale_s, control.after_failure_s)
    return new_tuple(Lifetime, (age_s, fresh_s, loading_s, failing_s))


def for_others(reply: Reply, headers: Headers) -> Reply:
    """Return a response without the headers that concern only its caller (3.1). `headers` are its own, lowered."""
    status, reason, version, given, body = reply
    kept = headers_without(given, _OF_CALLER.union(names_in(headers, b"connection")))
    return new_tuple(Reply, (status, reason, version, kept, body))


def conditions_for(stored: Reply) -> Headers:
    """Return the request headers that revalidate a stored response (4.3.1)."""
    if stored.status not in VALIDATED_STATUSES:
        return []
    headers = lowered(stored.headers)
    etag = value_of(headers, b"etag").strip()
    conditions = [(b"If-None-Match", etag)] if _SENDABLE.fullmatch(etag) else []
    modified = value_of(headers, b"last-modified").strip()
    if _SENDABLE.fullmatch(modified) and modified != value_of(headers, b"date"):  # that second may have later changes
        conditions.append((b"If-Modified-Since", modified))
    return conditions


def confirms(not_modified: Headers, stored: Reply) -> bool:
    """Return whether a 304 has no other validators than a stored response (4.3.4).

    The ETag of S3 does not cover an object's metadata, so only `Last-Modified` shows a change of those."""
    headers = lowered(stored.headers)
    for name in b"etag", b"last-modified":
        new = value_of(not_modified, name).strip().removeprefix(b"W/")
        old = value_of(headers, name).strip().removeprefix(b"W/")
        if new and old and new != old:
            return False
    return True


def revalidated(stored: Reply, not_modified: Reply) -> Reply:
    """Return a stored response with the headers of the 304 that has confirmed it (4.3.4)."""
    news = headers_without(not_modified.headers, BODY_HEADERS)
    kept = headers_without(stored.headers, {b"date", *dict(lowered(news))})
    return new_tuple(Reply, (*stored[:3], kept + news, stored.body))


def accepts(asked: Directives, lifetime: Lifetime) -> bool:
    """Return whether the `Cache-Control` of a request accepts a stored response without a revalidation (5.2.1)."""
    if b"no-cache" in asked:
        return False
    max_age = number(asked.get(b"max-age", b""))
    if max_age is not None and lifetime.age_s >= max_age:
        return False
    min_fresh = number(asked.get(b"min-fresh", b""))
    return not min_fresh or lifetime.age_s + min_fresh < lifetime.fresh_s


def may_have_written(status: int) -> bool:
    """Return whether a write with this answer invalidates (4.4). After a 5xx, nobody knows whether it was applied."""
    return status in CONFLICT_STATUSES or not 400 <= status < 500
