"""The hook for httpx and httpx2: `handle_request` of the pools of httpcore and httpcore2, sync and async.

`HTTPTransport.handle_request` would be too high, because OpenTelemetry wraps it and removes only a topmost wrapper. The
route is read from private attributes of the pool.
"""

from __future__ import annotations

import asyncio
import copy
import functools
import operator
import weakref
from collections.abc import Callable, Coroutine
from typing import Any, NamedTuple

from ..._adapters.http.headers import Headers
from ..._adapters.http.urls import origin_of
from ..._base.patches import Changes
from ..._base.warn_once import warn_once
from ..._native import encode_headers
from .. import _registry
from .._caching import background
from .._keys import tls
from .._model.bodies import PART_BYTES, parts_of
from .._model.calls import Detached, Errors, Head, Reply
from .._model.routes import Route, foreign_name, is_local
from . import senders
from .httpx_bodies import MadeStream, bytes_of
from .httpx_calls import StreamCall, errors_of, extensions_of

PACKAGES = "httpcore", "httpcore2"
_NEEDED = "_ssl_context", "_network_backend", "_uds", "_local_address"
_OF_PROXIES = "_proxy", "_proxy_url", "_proxy_auth", "_proxy_headers", "_proxy_ssl_context"
_SETTINGS = *_NEEDED, *_OF_PROXIES
_unparsed_bytes_of = operator.attrgetter("_stream._connection._h11_state._receive_buffer")

_Place = tuple[str, str, int | None, str]  # the scheme, the host, the port and the target


class _Library(NamedTuple):
    core: Any
    errors: Errors
    send: Callable[..., Any]  # the method that the hook has replaced


def hook(core: Any, patch: Changes) -> None:
    errors = errors_of(core)

    def covering(send: Callable[..., Any]) -> Callable[..., Any]:
        library = _Library(core, errors, send)

        def handle_request(pool: Any, request: Any) -> Any:
            place = _place_of(request.url)
            cover = _registry.cover_of(*place)
            if cover is None:
                return send(pool, request)
            call = _Call(library, pool, request, place)
            return call.response_of(call.run(cover))

        return functools.wraps(send)(handle_request)

    def covering_async(send: Callable[..., Any]) -> Callable[..., Any]:
        library = _Library(core, errors, send)

        async def handle_async_request(pool: Any, request: Any) -> Any:
            place = _place_of(request.url)
            cover = _registry.cover_of(*place)
            if cover is not None and asyncio._get_running_loop() is None:
                warn_once("Requests under trio are neither cached nor throttled, because peerage needs asyncio")
                cover = None
            if cover is None:
                return await send(pool, request)
            call = _AsyncCall(library, pool, request, place)
            return call.response_of(await call.arun(cover))

        return functools.wraps(send)(handle_async_request)

    patch.wrap(core.ConnectionPool, "handle_request", covering)
    patch.wrap(core.AsyncConnectionPool, "handle_async_request", covering_async)
    patch.wrap(core.ConnectionPool, "close", background.closing_later)
    patch.wrap(core.AsyncConnectionPool, "aclose", background.aclosing_later)


def _place_of(url: Any) -> _Place:
    return url.scheme.decode(), url.host.decode("latin-1"), url.port, url.target.decode("latin-1")


class _PoolRoute(NamedTuple):
    """The part of a route that follows from a pool's `settings`, and the TLS context of its proxy."""

    settings: list[object]
    route: Route
    proxy_context: object


_pool_routes: weakref.WeakKeyDictionary[Any, _PoolRoute] = weakref.WeakKeyDictionary()


def _read_pool(pool: Any, settings: list[Any]) -> _PoolRoute:
    _, backend, uds, local_address, proxy, url, auth, headers, context = settings
    if proxy is not None:
        url, auth, headers, context = proxy.url, proxy.auth, proxy.headers, proxy.ssl_context
    hidden_by = foreign_name(type(pool), PACKAGES) or foreign_name(type(backend), PACKAGES)
    is_proxy = "Proxy" in type(pool).__name__
    if not vars(pool).keys() >= set(_NEEDED[:2] if is_proxy else _NEEDED) or (is_proxy and url is None):
        hidden_by = type(pool).__qualname__
    others = "httpcore", repr((uds, local_address, url, auth, headers))
    is_near = bool(uds) or (url is not None and is_local(url.host.decode("latin-1")))
    return _PoolRoute(settings, Route(others, is_local=is_near, hidden_by=hidden_by), context)


class _Call(StreamCall):
    def __init__(self, library: _Library, pool: Any, request: Any, place: _Place) -> None:
        self._library = library
        self._pool = pool
        self.request = self._sent = request
        self.errors = library.errors
        scheme, host, port, target = place
        url = origin_of(scheme, host, port) + target
        self.describe(request.method.decode("latin-1"), url, request.headers, bytes_of(request.stream))
        if scheme != "http" or type(pool).__name__.endswith("Proxy"):
            self.route  # noqa: B018  (tls.py must know the pool before any request opens a connection)

    def read_route(self, *, anew: bool = False) -> Route:
        pool = self._pool
        request = self._sent if anew else self.request
        settings = list(map(vars(pool).get, _SETTINGS))
        known = _pool_routes.get(pool)
        if known is None or known.settings != settings:
            known = _read_pool(pool, settings)
            _pool_routes[pool] = known
        route = known.route
        if "sni_hostname" in request.extensions:
            route = route.adding(request.extensions["sni_hostname"])
        for context in known.proxy_context, request.url.scheme in (b"https", b"wss") and settings[0]:
            if context:  # without a context, httpcore creates the same default one for all pools
                route = tls.with_context(route, context, pool, lambda: pool.connections, anew=anew)
        return route

    def send(self, conditions: Headers) -> Head | Coroutine[Any, Any, Head]:
        response = self._library.send(self._pool, self._outgoing(conditions))
        return self.head_of(response, response.status, response.headers, response.stream)

    def _outgoing(self, conditions: Headers) -> Any:
        request = self.request
        if conditions or self.has_other_timeouts:
            request = _copy_of(request, conditions, self.extensions_to_send())
        self._sent = request
        self._given_headers = list(request.headers)
        return request

    def arrived_body(self, length: int | None, needs_content: bool) -> bytes | Coroutine[Any, Any, bytes] | None:
        try:
            if length is None or len(_unparsed_bytes_of(self.stream)) < length:
                return None
        except AttributeError:  # the stream is not an HTTP/1.1 stream of httpcore
            return None
        return self._take_body() if needs_content else b""

    def _take_body(self) -> bytes | Coroutine[Any, Any, bytes]:
        parts = list(self.stream)
        self.stream.close()
        return self._replace_stream(parts)

    def _replace_stream(self, parts: list[bytes]) -> bytes:
        self.stream = None
        self.response.stream = MadeStream(parts, None)
        return b"".join(parts)

    def inflates_all(self) -> bool:
        return self.reads_all()

    def added_headers(self) -> Headers:
        if not self.sent_at or self._sent.headers == self._given_headers:
            return []
        given = set(self.headers)
        return [header for header in encode_headers(self._sent.headers) if header not in given]

    def detach(self) -> Detached:
        request = _copy_of(self.request, [], dict(self.request.extensions))
        call = type(self)(self._library, self._pool, request, _place_of(request.url))
        call._reads_all = self.reads_all()
        client = senders.arguments_of_send(senders.HTTPX).get("self")
        jar = None if client is None else client.cookies.jar
        return Detached(call, (self._pool,), functools.partial(senders.keep_cookies, jar, self.url))

    def response_of(self, reply: Reply | None) -> Any:
        if reply is None:
            response = self.response
            response.headers = [*response.headers, (b"Cache-Status", self.cache_status)]
            if self.opened_body is not None and not self.opened_body.is_untouched:
                response.stream = self.opened_body.stream_for_caller()
            return response
        status, reason, version, headers, body = reply
        response = self._library.core.Response(status, extensions=extensions_of(reason, version))
        is_streamed = len(body) > PART_BYTES and not self.reads_all()
        response.stream = MadeStream(parts_of(body) if is_streamed else [body], self.shared_error)
        response.headers = headers
        return response


class _AsyncCall(_Call):
    is_async = True

    async def send(self, conditions: Headers) -> Head:
        response = await self._library.send(self._pool, self._outgoing(conditions))
        return self.head_of(response, response.status, response.headers, response.stream)

    async def _take_body(self) -> bytes:
        parts = [part async for part in self.stream]
        await self.stream.aclose()
        return self._replace_stream(parts)


def _copy_of(request: Any, more_headers: Headers, extensions: dict[str, Any]) -> Any:
    copied = copy.copy(request)
    copied.headers = [*request.headers, *more_headers]
    copied.extensions = extensions
    return copied
