"""Finds out which request headers an ASGI application looks up, since few applications name them in `Vary`.

Starlette, and with it FastAPI's `Header()` and security schemes, copy the list of headers and compare each name with
the wanted one. So the name objects record each comparison, which also reveals a lookup of an absent header. `items()`
compares nothing, so the value objects record when they are decoded. An application that lists the names may depend on
an absent one, so its page varies on which headers a request has. The client's address is treated like a header.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping
from contextvars import ContextVar
from fnmatch import fnmatchcase
from typing import Any

from .._adapters.http.headers import Headers, names_in, value_of
from .._base.greenlets import restore
from .asgi import Application, Message, Receive, Scope, Send

# These headers are read for logs and traces. They differ for each request, and change no page.
TRACING = (
    "x-request-id",
    "x-correlation-id",
    "traceparent",
    "tracestate",
    "baggage",
    "sentry-trace",
    "x-amzn-trace-id",
)
# These pseudo-headers stand for the list of a request's header names, and for the client's address.
ALL_NAMES = b":names"
CLIENT = b":client"

NESTED_MAX = 8  # bounds the length of `_inside`, because a server may hand one request's context on to the next

# This holds the ids of the `_Reads` whose application is running.
_inside: ContextVar[tuple[int, ...]] = ContextVar("inside", default=())


class _Reads(set[bytes]):
    """Collects the header names that the application has read. Once the response has begun, the server and outer
    middleware read headers too, and the context tells their reads apart. A read on another thread always counts,
    because that thread may lack the context."""

    has_begun = False

    def add(self, name: bytes) -> None:
        if not self.has_begun or id(self) in _inside.get() or asyncio._get_running_loop() is None:
            super().add(name)


class _Name(bytes):
    """A header's name that records each name it is compared with, which is how an application looks a header up."""

    compared_with: set[bytes]

    def __eq__(self, other: object) -> bool:
        if type(other) is bytes:
            self.compared_with.add(other)
        return bytes.__eq__(self, other)

    def __hash__(self) -> int:  # for `dict(scope["headers"])`
        self.compared_with.add(ALL_NAMES)
        return bytes.__hash__(self)

    def decode(self, encoding: str = "utf-8", errors: str = "strict") -> str:
        self.compared_with.add(ALL_NAMES)
        return super().decode(encoding, errors)

    def lower(self) -> bytes:
        """Return `self` if it is lower case, so that it keeps recording when middleware lowercases all names."""
        return self if self.islower() else super().lower()


class _Value(bytes):
    """A header's value that records the header's name when it is decoded."""

    name: bytes
    decoded: set[bytes]

    def decode(self, encoding: str = "utf-8", errors: str = "strict") -> str:
        self.decoded.add(self.name)
        return super().decode(encoding, errors)


class _Client(tuple[Any, ...]):
    """The client's address and port, which record that they are read."""

    read: set[bytes]

    def __iter__(self) -> Iterator[Any]:
        self.read.add(CLIENT)
        return super().__iter__()

    def __getitem__(self, at: Any) -> Any:
        self.read.add(CLIENT)
        return super().__getitem__(at)


async def _within(reads: tuple[int, ...], function: Callable[..., Awaitable[None]], *arguments: Any) -> None:
    """Await a call, during which `reads` are the ids of the `_Reads` whose application is running."""
    token = _inside.set(reads[-NESTED_MAX:])
    try:
        await function(*arguments)
    finally:
        restore(token)


def values_for(scope: Mapping[str, Any], names: list[bytes], ignored: Iterable[str]) -> Headers:
    """Return the values that a request has for these headers, which may include CLIENT and ALL_NAMES.

    An absent header gets NUL, unlike an empty one (RFC 9111, 4.1)."""
    headers = scope["headers"]
    if (CLIENT in names or ALL_NAMES in names) and (client := scope.get("client")):
        headers = [*headers, (CLIENT, str(client[0]).encode())]
    if ALL_NAMES in names:
        present = sorted({name for name, _ in headers if not _is_among(name, ignored)})
        headers = [*headers, (ALL_NAMES, b",".join(present))]
    given = dict(headers)
    if len(given) < len(headers):
        given = {name: value_of(headers, name) for name in given}
    return [(name, given.get(name, b"\0")) for name in names]


def _is_among(name: bytes, patterns: Iterable[str]) -> bool:
    return any(fnmatchcase(name.decode("latin-1"), pattern) for pattern in patterns)


class ReadHeaders:
    """Records which headers the application looks up during one request.

    `ignored` has lower-case patterns of the names that do not count.
    """

    def __init__(self, ignored: tuple[str, ...]) -> None:
        self._ignored = ignored
        self._names = _Reads()

    def in_application(self, app: Application, scope: Scope, receive: Receive, send: Send) -> Awaitable[None]:
        """Run the application, whose reads count."""
        return _within((*_inside.get(), id(self._names)), app, scope, receive, send)

    def in_server(self, send: Send, message: Message) -> Awaitable[None]:
        """Send a part of the response to the server, whose reads do not count."""
        self._names.has_begun = True
        return _within(tuple(reads for reads in _inside.get() if reads != id(self._names)), send, message)

    def watched(self, headers: Headers, without: set[bytes]) -> Headers:
        """Return the headers for the application, with names and values that record reads."""
        made: Headers = []
        of_names = {"compared_with": self._names}
        for name, value in headers:
            if name not in without:
                watched_name = _Name(name)
                watched_value = _Value(value)
                watched_name.__dict__ = of_names
                watched_value.__dict__ = {"name": name, "decoded": self._names}
                made.append((watched_name, watched_value))
        return made

    def watch_client(self, client: Iterable[Any]) -> tuple[Any, ...]:
        watched = _Client(client)
        watched.read = self._names
        return watched

    def with_vary(self, headers: Headers) -> Headers:
        """Return a response's headers, with each request header that was looked up added to `Vary`."""
        stated = list(names_in(headers, b"vary"))
        unstated = self._names.difference(stated, [ALL_NAMES, CLIENT])
        further = sorted(name for name in unstated if not _is_among(name, self._ignored))
        if not further:
            return headers
        return [*(header for header in headers if header[0] != b"vary"), (b"vary", b", ".join(stated + further))]

    def varied(self, scope: Mapping[str, Any], names: Iterable[bytes]) -> Headers:
        """Return a request's values for these headers, and for CLIENT and ALL_NAMES if those were read."""
        pseudo_headers = self._names & {ALL_NAMES, CLIENT}
        if CLIENT in pseudo_headers and _is_among(CLIENT, self._ignored):
            pseudo_headers.remove(CLIENT)
        return values_for(scope, sorted({*names, *pseudo_headers}), self._ignored)
