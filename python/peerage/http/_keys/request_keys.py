"""Collects what the key of a request is made of. native/core/http/keys.h selects its headers, and makes its digest."""

from __future__ import annotations

import functools
import hashlib
import os
import socket
from urllib.parse import urljoin

from ..._adapters.http.headers import Headers
from ..._adapters.http.urls import Target, target_of
from ..._base.interruptions import ignoring
from ..._base.warn_once import warn_once
from ..._config import settings
from ..._node.node import Node
from .._model.calls import Call
from .._model.routes import Route, is_local
from .._options.options import Options

CREDENTIAL_HEADERS = b"authorization", b"x-api-key", b"cookie"
KEY_FORMAT = 3  # keys of format 1 were made above the transport, and those of format 2 had `ttl` and `stale`
_ROUTES_REMEMBERED = 256

_process_secret = os.urandom(32)


def written_targets(url: str, response_headers: Headers) -> set[Target]:
    """Return what a write invalidates: its own path, and the locations that its response names on the same origin."""
    own = target_of(url)
    found = {own}
    for name, value in response_headers:
        if name in (b"location", b"content-location"):
            try:
                target = target_of(urljoin(url, value.decode("utf-8", "replace").strip()))
            except ValueError:
                continue
            if target.origin == own.origin:
                found.add(target)
    return found


def keyed_digest(node: Node, parts: tuple[object, ...]) -> bytes:
    """Return a digest that is keyed with the fleet's secret. Without a secret, no other process shares the keys."""
    secret = _secret_key(node.settings.get("secret"))
    return hashlib.blake2b(repr(parts).encode(), key=secret, digest_size=16).hexdigest().encode()


@functools.lru_cache(16)
def _secret_key(hidden: settings.Hidden | None) -> bytes:
    first = (settings.show(hidden) or "").partition(",")[0]
    if not first:
        return _process_secret
    return hashlib.blake2b(first.lower().encode(), person=b"peerage.http", digest_size=32).digest()


def digest_of_body(call: Call) -> bytes:
    """Return a digest of a request's decoded body, so that no body is kept. gzip's bytes would include the time."""
    with ignoring(ValueError):
        return hashlib.blake2b(call.decoded_body()).digest()
    return hashlib.blake2b(call.body or b"", person=b"undecoded").digest()


class Keys:
    """Says what the keys of one client or origin are made of."""

    def __init__(self, options: Options, cache_name: str) -> None:
        self._options = options
        self._cache_name = cache_name
        remembered = functools.lru_cache(_ROUTES_REMEMBERED)
        self.context_for = remembered(functools.partial(self._context_of, options.failed is not None))
        # This gives the contexts that the same requests have without the option `failed`.
        self.context_before_failed = remembered(functools.partial(self._context_of, False))

    def _context_of(
        self, has_failed_function: bool, secret: settings.Hidden | None, route: Route, origin: str, pid: int
    ) -> tuple[bytes, bytes]:
        """Return the digest's secret, and the context hashed with each request. Only private routes use `pid`.

        `ttl` and `stale` are not part of the key, because they are applied at each read."""
        options = self._options
        keyed = options.force, options.ignored_headers, options.ignored_cookies, options.max_body, has_failed_function
        context = KEY_FORMAT, self.keyed_route(route, origin, pid), repr(keyed)
        return _secret_key(secret), repr(context).encode()

    def keyed_route(self, route: Route, origin: str, pid: int) -> tuple[object, ...]:
        identity = self._options.identity
        known = route.certificate, route.others, identity
        if identity is not None:
            return known
        if route.token:
            warn_once(
                f"A client of the cache {self._cache_name!r} shares its responses with no other client, because "
                f"{route.private_because}. If the upstream takes all such clients for the same caller, pass "
                "identity= to shield()"
            )
            return *known, route.token, pid
        if route.is_local or is_local(origin.partition("//")[2]):
            return *known, socket.gethostname()
        return known
