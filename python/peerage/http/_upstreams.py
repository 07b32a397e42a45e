"""Defines `upstream`, which checks its arguments and names an origin for all clients of the process."""

from __future__ import annotations

import functools
import re
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from .._adapters.http.urls import origin_of, split_url
from .._base import checks
from .._base.durations import Seconds
from .._base.interruptions import expected, ignoring
from .._base.suggestions import suggests_keywords
from .._cache.cache import Cache
from .._cache.integration_api import node_of
from .._monitoring.diagnosis.upstreams import NamedUpstream
from .._node.throttle_names import shortened
from .._peers.default import get_peers
from .._throttles._throttle import Throttle
from . import _hooks, _registry
from ._hooks import tornado_workers
from ._model.views import RequestView, ResponseView
from ._options import throttle_patterns
from ._options.options import MAX_BODY, Options, check_cache, check_throttle
from ._paths.generations import DEFAULT_CACHE
from ._sending.turns import new_throttle, part_of
from ._shield_settings import Shield, ThrottleOption

SUBDOMAINS_REMEMBERED = 256
_ORIGIN = re.compile(r"https?://((\*\.)?[\w-]+(\.[\w-]+)*\.?|\[[\da-f:.]+\])(:\d+)?/?", re.IGNORECASE)


class Upstream:
    """`upstream` returns this handle, whose attribute `origin` names the origin.

    To stop caching and throttling that origin, call `close()`, or use the handle in a `with` statement."""

    def __init__(self, record: NamedUpstream) -> None:
        self._record = record

    @property
    def origin(self) -> str:
        """The origin, in lower case and without a default port."""
        return self._record.origin

    def close(self) -> None:
        """Send all later requests to this origin as without `upstream`. Its stored responses stay."""
        _registry.remove(self._record)

    def __enter__(self) -> Upstream:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"<peerage upstream {self.origin}>"


@suggests_keywords
def upstream(
    origin: str,
    cache: Cache | None = None,
    *,
    ttl: Seconds | Mapping[str, Seconds | None] | Callable[[RequestView], Seconds | None] | None = None,
    stale: Seconds = 0,
    timeout: Seconds | None = None,
    background: bool = False,
    throttle: Mapping[str, Any] | Throttle | Callable[[str], Throttle | None] | None = None,
    force: bool = False,
    ignore_headers: Iterable[str] = (),
    ignore_cookies: Iterable[str] = (),
    max_body: int = MAX_BODY,
    failed: Callable[[ResponseView], object] | None = None,
    cost: Callable[[RequestView], float | None] | None = None,
    used: Callable[[ResponseView], float | None] | None = None,
) -> Upstream:
    """Cache, coalesce and throttle the requests of this process to an origin.

    `upstream` covers the clients and SDKs that use httpx, httpx2, requests, urllib3, urllib, aiohttp or curl_cffi, even
    if those libraries are imported later.

    | parameter | meaning |
    |---|---|
    | `origin` | Such as `"https://api.github.com"`. `"https://*.example.com"` covers all subdomains. |
    | `cache` | Stores the responses. The default is the cache named `upstreams`. |
    | `timeout` | Caps the connect and read timeouts of the cache's own fetches, also for clients that set none. |
    | `throttle` | The arguments of `peerage.throttle` as a dict, a throttle, or a function from the origin to one. |

    A key of the `throttle` dict that begins with `/` or `model ` is a pattern, as in `"/files/*": {"concurrency": 2}`.
    The first pattern that fits a request adds its limits to those of the origin.

    `shield` explains the other parameters.
    """
    name = checked_origin(origin)
    patterns: list[throttle_patterns.ThrottlePattern] = []
    if isinstance(throttle, Mapping):
        throttle, patterns = throttle_patterns.split(throttle)
    options = Options(
        ttl=ttl,
        stale=stale,
        timeout=timeout,
        background=background,
        force=force,
        ignore_headers=ignore_headers,
        ignore_cookies=ignore_cookies,
        max_body=max_body,
        failed=failed,
        cost=cost,
        used=used,
        throttle_patterns=patterns,
    )
    if cache is None:
        cache = get_peers().cache(DEFAULT_CACHE)
    check_cache(cache, options, has_throttle=True)
    shield = Shield(cache, options, _throttle_for(name, cache, {} if throttle is None else throttle, options))
    _hooks.install(_hooks.ALL)
    if node_of(cache).settings.get("role") == "worker":
        tornado_workers.plan()
    record = NamedUpstream(name, cache.name, throttle.name if isinstance(throttle, Throttle) else None)
    limits = {"": throttle if isinstance(throttle, Mapping) else getattr(throttle, "_limits", {})}
    limits |= {pattern.text: pattern.limits for pattern in patterns}
    _registry.add(record, shield, {text: each["quota"] for text, each in limits.items() if each.get("quota")})
    return Upstream(record)


def checked_origin(origin: object) -> str:
    """Return an origin in its canonical form, or raise TypeError or ValueError."""
    if not isinstance(origin, str):
        raise TypeError(f'origin: a str such as "https://api.example.com", not {checks.kind(origin)}')
    scheme, host, port, _ = split_url(origin)
    if host and _ORIGIN.fullmatch(origin):
        with ignoring(UnicodeError):
            return origin_of(scheme, host.removesuffix(".").encode("idna").decode(), port)
    # The text is not shown, because it may have a password or a key.
    raise ValueError(
        'origin: a scheme, a host and perhaps a port, such as "https://api.example.com" or "https://*.example.com", '
        "without a user, a path or a query. Name paths in ttl="
    )


def _throttle_for(name: str, cache: Cache, throttle: Any, options: Options) -> ThrottleOption:
    """Return the option `throttle` as `shield` takes it. A dict creates one throttle per origin, named after it."""
    if not isinstance(throttle, Mapping):
        check_throttle(throttle, options, "a dict of its arguments, ")
        given: ThrottleOption = throttle
        return given

    @functools.lru_cache(SUBDOMAINS_REMEMBERED)
    def throttle_of(origin: str) -> Throttle:
        return new_throttle(node_of(cache), shortened(origin), **throttle)

    checked = throttle_of(name)
    for pattern in options.throttle_patterns:
        try:
            part_of(checked, pattern, pattern.model)
        except expected(TypeError, ValueError) as error:
            raise type(error)(f"throttle: in the pattern {checks.shown(pattern.text)}, {error}") from None
    check_throttle(checked, options)
    return throttle_of if "*" in name else checked
