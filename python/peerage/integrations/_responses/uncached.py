"""Provides a fast path for the routes that are not cached, which are most of an application.

Looking up the cache and watching which headers the application reads take longer than a small route does. So a worker
does neither for a URL that has answered UNCACHED times in a row without asking to be stored. It only looks at the
`Cache-Control` of each response. If one asks to be stored after all, the URL leaves the fast path permanently.

Nobody knows which headers that one response depends on. So it is not stored, and gets `Vary: *`, which keeps proxies
from serving it to others.
"""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Callable

from ..._adapters.http.headers import Headers
from ..._base.bounded import BoundedDict
from ..._cache import integration_api as _integration_api
from ..._cache.cache import Cache
from ..._native import Error
from .._http_caching import stated_lifetime
from ..asgi import Message, Scope, Send
from .stored import key_of

UNCACHED = 8  # after this many uncached responses in a row, a URL takes the fast path
URLS_MAX = 16384
FOR_GOOD = -1


def url_of(scope: Scope) -> int:
    """Return a hash of the request's URL. A collision costs one extra rendering at most."""
    return hash((scope["path"], scope["query_string"], dict(scope["headers"]).get(b"host")))


def asks_to_be_stored(headers: Headers) -> bool:
    for name, value in headers:
        if name.lower() == b"cache-control" and _has_lifetime(bytes(value)):
            return True
    return False


@functools.lru_cache(maxsize=256)
def _has_lifetime(cache_control: bytes) -> bool:
    return stated_lifetime([(b"cache-control", cache_control)]) > 0


class UncachedUrls:
    """Holds the URLs that one `ResponseCache` has found uncached in this worker. `is_personal` says whether a request
    bypasses the cache anyway."""

    def __init__(self, cache: Cache, is_personal: Callable[[Scope], bool]) -> None:
        self.cache = cache
        self.is_personal = is_personal
        self.streaks: dict[int, int] = BoundedDict(URLS_MAX)  # keyed by the result of `url_of`

    def note(self, url: int, is_uncached: bool) -> None:
        """Record whether a URL's response on the slow path was uncached."""
        if url not in self.streaks and not is_uncached:
            return
        if (streak := self.streaks.get(url, 0)) != FOR_GOOD:
            if is_uncached:
                self.streaks[url] = min(streak + 1, UNCACHED)
            else:
                self.streaks[url] = FOR_GOOD


class ShortWay:
    """Handles one request on the fast path. The object is truthy if others could get its response, which is computed
    only on demand."""

    __slots__ = ("_asked", "_of", "_send")

    def __init__(self, of: UncachedUrls, scope: Scope, send: Send) -> None:
        self._of = of
        self._asked = dict(scope)
        self._send = send

    def __bool__(self) -> bool:
        return not self._of.is_personal(self._asked)

    async def send(self, message: Message) -> None:
        if message["type"] == "http.response.start":
            headers = message.get("headers", ())
            if type(headers) is not list:  # any iterable is allowed
                message = {**message, "headers": (headers := list(headers))}
            if asks_to_be_stored(headers) and self:
                message = {**message, "headers": [*headers, (b"vary", b"*")]}
                await self._leave()
        await self._send(message)

    async def _leave(self) -> None:
        """Send the URL's next request through the slow path, so that its response is stored."""
        cache = self._of.cache
        self._of.note(url_of(self._asked), is_uncached=False)
        with contextlib.suppress(Error):
            await _integration_api.ashare_again(cache, key_of(cache, self._asked, []), None, dependent=False)
