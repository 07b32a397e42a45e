"""Defines `shield`, which checks its arguments and makes a scope around the requests of one client."""

from __future__ import annotations

import functools
import sys
from collections.abc import Callable, Iterable, Mapping
from typing import Any, TypeVar

from .._adapters.http.adapters import imported
from .._base import checks
from .._base.durations import Seconds
from .._base.suggestions import suggests_keywords
from .._cache.cache import Cache
from .._throttles._throttle import Throttle
from ._model.views import RequestView, ResponseView
from ._options.options import MAX_BODY, Options, check_cache, check_throttle
from ._scopes import httpx, requests
from ._scopes.wrapping import SHIELDED
from ._shield_settings import Shield

ClientT = TypeVar("ClientT")


@suggests_keywords
def shield(
    client: ClientT,
    cache: Cache | None = None,
    *,
    ttl: Seconds | Mapping[str, Seconds | None] | Callable[[RequestView], Seconds | None] | None = None,
    stale: Seconds = 0,
    background: bool = False,
    throttle: Throttle | Callable[[str], Throttle | None] | None = None,
    force: bool = False,
    ignore_headers: Iterable[str] = (),
    ignore_cookies: Iterable[str] = (),
    max_body: int = MAX_BODY,
    identity: str | None = None,
    failed: Callable[[ResponseView], object] | None = None,
    cost: Callable[[RequestView], float | None] | None = None,
    used: Callable[[ResponseView], float | None] | None = None,
) -> ClientT:
    """Make an HTTP client cache and coalesce its requests across all workers, and return that client.

    | parameter | meaning |
    |---|---|
    | `client` | A `Client` or `AsyncClient` of httpx or httpx2, or a `requests.Session`. |
    | `cache` | Stores the responses. Its own `ttl` and `stale` don't apply. Without it, the client only throttles. |
    | `ttl` | A lifetime, a mapping from patterns to lifetimes, or a function of the request. |
    | `stale` | For how long an expired response may be served during its revalidation, or after a failure. |
    | `background` | Revalidate in the background, so that no caller of a stale response waits. |
    | `throttle` | Limits the requests to the upstream. A function gets the origin, and returns a throttle or `None`. |
    | `force` | Let `ttl` overrule `no-store`, and `private` on the paths that its patterns name. |
    | `ignore_headers` | Patterns of further request headers that change no response. |
    | `ignore_cookies` | Patterns of further cookies that change no response. |
    | `max_body` | The size of the largest body that is stored, in bytes. |
    | `identity` | Names the client's credentials if peerage can't see them, as in a custom transport. |
    | `failed` | A function that says whether a response is a failure, even if its status says otherwise. |
    | `cost` | A function that estimates what a request takes from the throttle's quota. |
    | `used` | A function that reads the real cost from the response. `None` keeps the estimate. |
    """
    attach = _adapter_for(client)
    if SHIELDED in vars(client):
        raise ValueError("this client is shielded already; pass all options to one call of shield()")
    options = Options(
        ttl=ttl,
        stale=stale,
        background=background,
        force=force,
        ignore_headers=ignore_headers,
        ignore_cookies=ignore_cookies,
        max_body=max_body,
        failed=failed,
        cost=cost,
        used=used,
        identity=identity,
    )
    check_throttle(throttle, options)
    check_cache(cache, options, has_throttle=throttle is not None)
    attach(Shield(cache, options, throttle))
    return client


def _adapter_for(client: Any) -> Callable[[Shield], None]:
    """Return the function that attaches a shield to this client. It imports no HTTP library."""
    for name in "httpx", "httpx2":
        if isinstance(client, (imported(f"{name}.Client") or (), imported(f"{name}.AsyncClient") or ())):
            return functools.partial(httpx.attach, sys.modules[name], client)
    if isinstance(client, imported("requests.Session") or ()):
        return functools.partial(requests.attach, sys.modules["requests"], client)
    if isinstance(client, type):
        given = f"the class {client.__name__} itself"
    else:
        given = checks.line(f"{type(client).__module__}.{type(client).__qualname__}")
    raise TypeError(
        f"shield() takes a Client or AsyncClient of httpx or httpx2, or a requests.Session, not {given}. "
        "For an SDK or any other client, name its origin in peerage.http.upstream()"
    )
