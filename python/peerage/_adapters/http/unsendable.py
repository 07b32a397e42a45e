"""Makes the copy of a request raise when it is sent, for as long as it lacks a part of the original request.

A copy has only the method and the redacted URL. If the original had more, the copy gets the names of those *parts*, and
a subclass in which one attribute raises until an exception handler has added them again. The adapter names an attribute
that its client reads before it sends anything, and that handlers don't need.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterable
from typing import Any
from urllib.parse import urlsplit

from ..._base.log_lines import redact, without_query_values
from ..._base.moved import portable
from ..._native import UnsupportedError

REFUSAL = (
    "this request is a copy from another caller's exception. It lacks the original's {parts}, so it can't be sent. "
    "Call the cached function again, or retry inside it"
)
DEFAULT_AGENTS = "python-httpx/", "python-httpx2/", "python-requests/", "Python-urllib/"
# These are the names of the body and the query. Every other part is a header, and has that header's name.
BODY = ":body"
QUERY = ":query"
LOST = "_peerage_lost"  # the attribute of a copy that lists the original's parts

PartsOf = Callable[[Any], set[str]]


class Unsendable:
    """The first base class of an unsendable copy of a request. The second base is the client's own class."""

    _guard: tuple[str, PartsOf]

    def __reduce_ex__(self, _protocol: object) -> tuple[Any, ...]:
        state = object.__reduce_ex__(self, 2)[2:]  # pickle would not find this class by its name
        attribute, parts_of = self._guard
        return _blank, (client_class(self), attribute, parts_of), *state


def client_class(value: object) -> type:
    """Return the class of a value. For an unsendable copy, return the class of the original request."""
    cls = type(value)
    return cls.__bases__[1] if issubclass(cls, Unsendable) else cls


def parts(url: object, headers: Iterable[tuple[Any, Any]], *, has_body: bool) -> set[str]:
    """Return the parts of a request: its body, its query, and each header beyond the defaults of its client."""
    lowered = [(str(name).lower(), str(value)) for name, value in headers]
    found = {name for name, value in lowered if not _is_default(name, value, str(url))}
    without_values = without_query_values(str(url))
    if without_values != str(url):
        found.add(QUERY)
    if redact(without_values) != without_values:  # the URL has credentials, which the client sends as a header
        found.add("authorization")
    if has_body:
        found.add(BODY)
    return found


def lost_by_a_copy(request: object, parts_of: PartsOf) -> list[str]:
    """Return the parts that the copy of a request lacks. That request may be a copy itself."""
    return sorted({*parts_of(request), *vars(request).get(LOST, ())})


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


def guard(request: Any, lost: list[str], attribute: str, parts_of: PartsOf) -> Any:
    """Return an equal request that raises when this attribute is read, while it lacks one of the `lost` parts."""
    if not lost:
        return request
    guarded = _blank(type(request), attribute, parts_of)
    vars(guarded).update(vars(request))
    vars(guarded)[LOST] = lost
    return guarded


def _in_words(part: str) -> str:
    return part.removeprefix(":") if part in (BODY, QUERY) else f"header {part!r}"


@portable
def _blank(base: type, attribute: str, parts_of: PartsOf) -> Any:
    return object.__new__(_subclass(base, attribute, parts_of))


@functools.cache
def _subclass(base: type, attribute: str, parts_of: PartsOf) -> type:
    def missing_in(request: object) -> list[str]:
        return sorted(set(vars(request)[LOST]) - parts_of(request))

    def read(request: object) -> object:
        if missing := missing_in(request):
            raise UnsupportedError(REFUSAL.format(parts=" and ".join(map(_in_words, missing))))
        return vars(request)[attribute]

    def store(request: object, value: object) -> None:
        vars(request)[attribute] = value

    def copy(request: object) -> Any:
        plain: Any = object.__new__(base)
        vars(plain).update(vars(request))
        if not missing_in(request):  # at a redirect, the client removes parts of its copy on purpose
            return plain.copy()
        return guard(plain.copy(), vars(request)[LOST], attribute, parts_of)

    namespace: dict[str, Any] = {"_guard": (attribute, parts_of), attribute: property(read, store)}
    if hasattr(base, "copy"):
        namespace["copy"] = copy
    return type(base.__name__, (Unsendable, base), namespace)
