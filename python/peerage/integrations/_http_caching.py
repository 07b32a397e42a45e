"""Reads from ASGI headers what a shared cache may store, and for how long.

The rules and the cited sections are those of RFC 9111. native/core/http/rules.h has the rules that `peerage.http` uses
too. Unlike `peerage.http`, this cache ignores `Expires`: an application opts in with `max-age` or `s-maxage`.
"""

from __future__ import annotations

import hashlib
import re
import time

from .. import _native
from .._adapters.http.headers import Headers, names_in, value_of
from .._native import content_length, directives, end_to_end, is_storable
from .asgi import Message

BODY_BYTES_MAX = 8_000_000  # a body is buffered, and stored from the event loop in one frame with its headers
# Browsers keep the stored value of the headers with these prefixes, whatever a 304 says.
FIXED_HEADERS = b"content-", b"x-content-", b"x-frame-options", b"x-xss-protection"
_NONCE = re.compile(rb"""<(?:script|style|link)\b[^<>]*\snonce=["']?[\w+/-]""", re.IGNORECASE)


def initial_age(headers: Headers) -> int:
    """Return the age in seconds of a response that the application has just sent, perhaps from a cache (4.2.3)."""
    return _native.initial_age(headers, int(time.time()))


def with_age(headers: Headers, age: int) -> Headers:
    others = [header for header in headers if header[0] != b"age"]
    return [*others, (b"age", b"%d" % age)] if age else others


def is_for_one_visitor(headers: Headers, body: bytes = b"") -> bool:
    """Return whether the response sets a cookie, or has a nonce of a Content Security Policy."""
    return _NONCE.search(body) is not None or any(
        name == b"set-cookie" or (name.startswith(b"content-security-policy") and b"'nonce-" in value.lower())
        for name, value in headers
    )


def lifetime(start: Message) -> tuple[int, int] | None:
    """Return for how many seconds a response is fresh, and for how many more it may be served stale.

    Return None if the response may not be stored. Its headers must have their names in lower case.
    """
    headers = start["headers"]
    length = content_length(headers)
    # Middleware that compresses a page in chunks removes its Content-Length.
    is_stream = length is None and not value_of(headers, b"content-encoding")
    if (
        not is_storable(start["status"])
        or start.get("trailers")
        or is_stream
        or (length or 0) > BODY_BYTES_MAX
        or is_for_one_visitor(headers)
        or b"*" in names_in(headers, b"vary")
    ):
        return None
    ttl = stated_lifetime(headers) - initial_age(headers)
    return (ttl, stale_s(headers)) if ttl > 0 else None


def stated_lifetime(headers: Headers) -> int:
    """Return the seconds for which `Cache-Control` lets a shared cache keep the response, or 0."""
    said = directives(headers)
    if b"private" in said or b"no-store" in said:
        return 0
    return _native.stated_lifetime(headers)[0]


def stale_s(headers: Headers) -> int:
    """Return the seconds for which `Cache-Control` allows a stale response while a new one is made."""
    return _native.stated_lifetime(headers)[1]


def etag_of(headers: Headers, body: bytes) -> bytes:
    """Compute an ETag from all that a 304 can't update: the body, the headers' names, and the fixed headers' values."""
    parts = sorted(
        (name, value if name.startswith(FIXED_HEADERS) else b"")
        for name, value in end_to_end(headers)
        if name != b"age"
    )
    digest = hashlib.sha256(repr(parts).encode())
    digest.update(body)
    return b'"%s"' % digest.hexdigest()[:32].encode()
