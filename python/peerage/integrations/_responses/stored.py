"""Defines a stored response, its key, and the ASGI messages that replay it."""

from __future__ import annotations

from typing import NamedTuple
from urllib.parse import quote, unquote

from ..._adapters.http.headers import CONDITIONS, Headers, value_of
from ..._cache.cache import Cache
from ..._keys.keys import Key
from ..._native import content_length, is_storable, is_unmodified, stated_age
from .._http_caching import with_age
from ..asgi import Message, Scope

KEY_STARTS = b"http\n", b"https\n"
ALL_PAGES = "all pages"  # every response has this tag; its other tags are paths
# A 304 repeats all headers but these, so that the client's copy gets those of the latest rendering (RFC 9111, 3.2).
OF_BODY = {b"content-length", b"content-type", b"content-encoding", b"transfer-encoding"}
# No request has this header, so in all releases a request goes on to the key that matches its own headers.
SIGNPOST = b":signpost"


class Response(NamedTuple):
    """A stored response. `varied` has the names and values of the request's headers that it depends on."""

    status: int
    headers: Headers
    body: bytes
    varied: Headers

    @property
    def is_usable(self) -> bool:
        """Whether the body is complete and the status is storable. Earlier releases have stored other responses."""
        length = len(self.body)
        is_whole = (b"content-length", b"%d" % length) in self.headers or content_length(self.headers) in (None, length)
        return is_whole and is_storable(self.status)

    def signpost(self) -> Response:
        """Return an entry that only says what the responses of its URL vary on."""
        return Response(200, [], b"", sorted([*self.varied, (SIGNPOST, b"yes")]))

    def messages(self, asked: Headers, stored_s: int = 0) -> tuple[Message, Message]:
        """Return the ASGI messages of the response, or of a 304 if the client has it. `stored_s` is how long the
        response has been in the cache."""
        status, headers, body, _ = self
        age = stored_s + (stated_age(headers) if b"age" in dict(headers) else 0)
        if status == 200 and not CONDITIONS.isdisjoint(dict(asked)) and is_unmodified(asked, headers):
            status = 304
            headers = [header for header in headers if header[0] not in OF_BODY]
            body = b""
        return (
            {"type": "http.response.start", "status": status, "headers": with_age(headers, age)},
            {"type": "http.response.body", "body": body},
        )


def key_of(cache: Cache, scope: Scope, varied: Headers) -> Key:
    return cache.key(raw_key(scope, varied))


def raw_key(scope: Scope, varied: Headers) -> bytes:
    path = scope.get("raw_path") or _quoted(scope["path"])
    # None of these parts can have a line break, so a host can't be mistaken for the beginning of a path.
    key = b"%s\n%s\n%s?%s" % (
        scope.get("scheme", "http").encode(),
        value_of(scope["headers"], b"host"),
        path,
        scope["query_string"],
    )
    for pair in varied:
        key += b"\n%s: %s" % pair
    if b"%" in path:
        unquoted = unquote(path)
    else:
        unquoted = path.decode(errors="replace")
    if scope.get("root_path") or unquoted != scope["path"]:  # mounted, or rewritten by middleware
        key += b"\n%s %s" % (_quoted(scope.get("root_path", "")), _quoted(scope["path"]))
    return key


def _quoted(path: str) -> bytes:
    return quote(path, errors="surrogatepass").encode()


def path_of(scope: Scope) -> str:
    path: str = scope["path"]
    return path or "/"


def paths_of(scope: Scope) -> tuple[str, str]:
    """Return the whole path, and the route below the application's root."""
    route = scope["path"].removeprefix(scope.get("root_path", "").rstrip("/"))
    return path_of(scope), route or "/"


def tags_of(scope: Scope) -> tuple[str, ...]:
    return *paths_of(scope), ALL_PAGES
