"""Makes the copy of a request raise when it is sent, if it would ask the upstream another question than the original.

A copy has only the method and the URL. If the original had more, the copy gets a subclass in which one attribute
raises. The adapter names an attribute that its client reads before it sends anything, and that handlers don't need.
"""

from __future__ import annotations

import functools
from collections.abc import Iterable
from typing import Any, NoReturn
from urllib.parse import urlsplit

from .._log_lines import redact
from .._native import UnsupportedError

REFUSAL = (
    "this request is a copy from another caller's exception. It lacks the original's headers and body, so it can't be "
    "sent. Call the cached function again, or retry inside it"
)
DEFAULT_AGENTS = "python-httpx/", "python-httpx2/", "python-requests/", "Python-urllib/"


class Unsendable:
    """Is the first base of such a copy's class. The second base is the client's class."""

    _guarded: str

    def __reduce_ex__(self, _protocol: object) -> tuple[Any, ...]:
        state = object.__reduce_ex__(self, 2)[2:]  # pickle would not find this class by its name
        return _blank, (client_class(self), self._guarded), *state


def client_class(value: object) -> type:
    """Return the class of a value, which for an unsendable copy is that of its original."""
    cls = type(value)
    return cls.__bases__[1] if issubclass(cls, Unsendable) else cls


def loses_parts(request: object, url: object, headers: Iterable[tuple[Any, Any]], *, has_body: bool) -> bool:
    """Return whether a request has a body, a login in its URL, or a header beyond the defaults of its client."""
    if has_body or isinstance(request, Unsendable) or redact(str(url)) != str(url):
        return True
    return not all(_is_default(str(name).lower(), str(value), str(url)) for name, value in headers)


def _is_default(name: str, value: str, url: str) -> bool:
    match name:
        case "accept-encoding" | "connection":  # they concern only the transport
            return True
        case "accept":
            return value == "*/*"
        case "content-length":
            return value == "0"
        case "host":
            return value == urlsplit(url).netloc
        case "user-agent":
            return value.startswith(DEFAULT_AGENTS)
    return False


def guard(request: Any, attribute: str) -> Any:
    """Return an equal request that raises when this attribute is read."""
    guarded = _blank(type(request), attribute)
    vars(guarded).update(vars(request))
    return guarded


def _blank(base: type, attribute: str) -> Any:
    return object.__new__(_subclass(base, attribute))


@functools.cache
def _subclass(base: type, attribute: str) -> type:
    def refuse(_request: object) -> NoReturn:
        raise UnsupportedError(REFUSAL)

    def store(request: object, value: object) -> None:
        vars(request)[attribute] = value

    def copy(request: object) -> Any:
        plain: Any = object.__new__(base)
        vars(plain).update(vars(request))
        return guard(plain.copy(), attribute)

    namespace: dict[str, Any] = {"_guarded": attribute, attribute: property(refuse, store)}
    if hasattr(base, "copy"):
        namespace["copy"] = copy
    return type(base.__name__, (Unsendable, base), namespace)
