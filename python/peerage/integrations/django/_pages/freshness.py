"""Decides how long the workers keep a page, and how long browsers and CDNs do, which no invalidation reaches."""

from __future__ import annotations

import secrets
import time
from typing import Any, NamedTuple

from django.utils.cache import get_conditional_response, get_max_age, patch_response_headers
from django.utils.http import http_date, parse_http_date_safe

from ...._native import directives
from .stored import attributes_of

OF_BODY = {"content-type", "content-length", "content-encoding"}


class Freshness(NamedTuple):
    """The lifetimes of a page in seconds: `timeout` in the workers, and `max_age` in browsers.

    Without a `max_age`, a page has the headers that Django's own `cache_page` gives it.
    """

    timeout: float
    max_age: float | None

    def ttl(self, response: Any) -> float:
        """Return for how many seconds the workers keep this response. Call this method before `add_headers`."""
        return min(self.timeout, proxies_only_s(response) or self.timeout)

    def add_headers(self, response: Any) -> None:
        if self.max_age is not None:
            patch_response_headers(response, int(self.max_age))
            # The ETag names this rendering, not its body: what middleware adds to a page must not outlive it
            # in a browser.
            response.setdefault("ETag", f'W/"{secrets.token_hex(12)}"')
        elif not proxies_only_s(response):
            patch_response_headers(response, int(self.timeout))

    def renew(self, hit: Any) -> None:
        """Restart the lifetime in the headers of a cache hit, so that `max_age` counts from this response.

        With its `Age`, an older page would be stale when it arrives.
        """
        if self.max_age and (seconds := get_max_age(hit)):
            del hit["Age"]
            hit["Expires"] = http_date(time.time() + seconds)

    def conditional(self, request: Any, response: Any, is_shared: bool) -> Any:
        """Return the response, or a 304 if the client has that version already."""
        etag = response.get("ETag")
        modified = response.get("Last-Modified")
        if not etag and not modified:
            return response
        since = parse_http_date_safe(modified) if modified else None
        answer: Any = get_conditional_response(request, etag, since, response)
        if (is_shared or self.max_age is not None) and answer is not response and answer.status_code == 304:
            # Copy the page's headers to the 304. Without them, a browser would keep the headers of an earlier
            # rendering, and take the default policies that middleware adds.
            vars(answer).update(attributes_of(response))
            for name, value in response.items():
                if name.lower() not in OF_BODY:
                    answer.setdefault(name, value)
        return answer


def proxies_only_s(response: Any) -> int:
    """Return N if the response says `max-age=0, s-maxage=N`, which lets only shared caches keep it; else 0."""
    if get_max_age(response) != 0:
        return 0
    return directives([(b"cache-control", response["Cache-Control"].encode())]).get(b"s-maxage") or 0
