"""Removes the credentials of the caller who ran a function from what other callers get of its exception."""

from __future__ import annotations

import re
from collections.abc import Iterable

COOKIE_HEADERS = "set-cookie", "set-cookie2"
_USER_INFO = re.compile(r'://[^/?#\s"<>]*@')
# The `repr` of aiohttp's exceptions shows all headers, and the login for a proxy.
_AIOHTTP_REPR = re.compile(r"(<CIMultiDictProxy\(|proxy_auth=BasicAuth\().*")


def redact(text: str) -> str:
    """Return a text without the user names and passwords of its URLs, and without aiohttp's listing of headers."""
    return _AIOHTTP_REPR.sub(r"\1...", _USER_INFO.sub("://", text))


def without_cookies(headers: Iterable[tuple[str, str]]) -> list[tuple[str, str]]:
    """Return the headers of a response that other callers may see."""
    return [(str(name), str(value)) for name, value in headers if name.lower() not in COOKIE_HEADERS]
