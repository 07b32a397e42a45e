"""Removes the credentials of the caller who ran a function from the exception that other callers get."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from .._base import seams
from .._base.log_lines import quotes_header, redact, without_query_values

COOKIE_HEADERS = "set-cookie", "set-cookie2"
SECRET_HEADERS = *COOKIE_HEADERS, "cookie", "authorization", "proxy-authorization"


def quotes_credentials(error: BaseException) -> bool:
    """Return whether the arguments of an exception may quote a request's credentials.

    The text of a refused header counts in any exception class, because http.client raises a plain ValueError for it. So
    does a message that quotes a query. A URL by itself stays whole, since the application may redirect to it."""
    texts = [argument for argument in error.args if isinstance(argument, str)]
    if seams.errors.current.may_be_of_client(type(error)):
        return any(redact(text) != text for text in texts)
    return any(quotes_header(text) or (" " in text and without_query_values(text) != text) for text in texts)


def without_secret_headers(held: dict[Any, Any]) -> dict[Any, Any]:
    """Return a dict without response cookies. Nested dicts with "headers" in their key lose all credentials."""
    kept = _without(held, COOKIE_HEADERS)
    for name, value in kept.items():
        if type(value) is dict and isinstance(name, str) and "headers" in name.lower():
            kept[name] = _without(value, SECRET_HEADERS)
    return kept


def holds_secret_headers(plain: Any) -> bool:
    """Return whether `without_secret_headers` would change any dict in a plain value."""
    if type(plain) is dict:
        return without_secret_headers(plain) != plain or any(map(holds_secret_headers, plain.values()))
    return type(plain) in (list, tuple) and any(map(holds_secret_headers, plain))


def _without(headers: dict[Any, Any], names: tuple[str, ...]) -> dict[Any, Any]:
    return {
        name: value for name, value in list(headers.items()) if not (isinstance(name, str) and name.lower() in names)
    }


def without_cookies(headers: Iterable[tuple[str, str]]) -> list[tuple[str, str]]:
    """Return the headers of a response that other callers may see."""
    return [(str(name), str(value)) for name, value in headers if name.lower() not in COOKIE_HEADERS]
