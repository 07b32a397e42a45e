"""Parses the HTTP headers that concern caches, for `peerage.http` and for the caches of pages and responses.

The cited sections are those of RFC 9111. No function here raises an exception for a malformed header.
"""

from __future__ import annotations

import re
from email.utils import mktime_tz, parsedate_tz

from ..._native import header_value

Headers = list[tuple[bytes, bytes]]  # the functions here need the names in lower case

NUMBER_MAX = 2**31  # the largest number of seconds in a header (1.2.2)
# The headers that concern one connection or proxy, and are never stored (3.1).
HOP_BY_HOP = {
    b"connection",
    b"keep-alive",
    b"proxy-connection",
    b"te",
    b"transfer-encoding",
    b"upgrade",
    b"proxy-authenticate",
    b"proxy-authentication-info",
    b"proxy-authorization",
}
CONDITIONS = {b"if-none-match", b"if-modified-since"}
# Some servers separate directives with semicolons, and their `private` must count as their `max-age` does.
_DIRECTIVE = re.compile(rb'([^\s,;=]+)(?:=("(?:[^"\\]|\\.)*"|[^\s,;]*))?')

value_of = header_value  # returns all values of a header, joined into one


def names_in(headers: Headers, name: bytes) -> list[bytes]:
    """Return the sorted, lower-case words of a header that is a list, such as `Vary`."""
    value = value_of(headers, name)
    return sorted(set(map(bytes.strip, value.lower().split(b","))) - {b""}) if value else []


def end_to_end(headers: Headers) -> Headers:
    """Return the headers without the hop-by-hop ones."""
    dropped = HOP_BY_HOP.union(names_in(headers, b"connection"))
    return [header for header in headers if header[0] not in dropped]


def directives(headers: Headers) -> dict[bytes, bytes]:
    """Return the directives of `Cache-Control` with their arguments. Of a repeated one, the first counts (4.2.1)."""
    return directives_in(value_of(headers, b"cache-control"))


def directives_in(control: bytes) -> dict[bytes, bytes]:
    found = _DIRECTIVE.findall(control.lower())
    return {name: argument.strip(b'"') for name, argument in reversed(found)}


def number(text: bytes) -> int | None:
    """Return the number of a header or directive, or None if the text has anything but digits."""
    if not text.strip().isdigit():
        return None
    return int(min(float(text), NUMBER_MAX))


def length_of(headers: Headers) -> int | None:
    return number(value_of(headers, b"content-length"))


def time_of(headers: Headers, name: bytes) -> int | None:
    return time_in(value_of(headers, name))


def time_in(date: bytes) -> int | None:
    try:
        parts = parsedate_tz(date.decode("latin-1"))
        return None if parts is None else mktime_tz(parts)
    except (ValueError, OverflowError):
        return None


def stated_age(headers: Headers) -> int:
    age = value_of(headers, b"age")
    return (age and number(age.partition(b",")[0])) or 0


def is_unmodified(request: Headers, response: Headers) -> bool:
    """Return whether the request's conditions show that the client has this response already (4.3.2)."""
    if etags := value_of(request, b"if-none-match"):
        known = {etag.strip().removeprefix(b"W/") for etag in etags.split(b",")}
        return bool(known & {b"*", value_of(response, b"etag").removeprefix(b"W/")})
    since = time_of(request, b"if-modified-since")
    return since is not None and (modified := time_of(response, b"last-modified")) is not None and modified <= since
