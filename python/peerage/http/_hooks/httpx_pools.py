"""The hook for httpx and httpx2: `handle_request` of the pools of httpcore and httpcore2, sync and async.

`HTTPTransport.handle_request` would be too high, because OpenTelemetry wraps it and removes only a topmost wrapper. The
route is read from private attributes of the pool.
"""

from __future__ import annotations

import asyncio
import copy
import functools
import weakref
from collections.abc import Callable
from typing import Any, NamedTuple

from ..._adapters.http.headers import Headers
from ..._adapters.http.urls import origin_of
from ..._base.greenlets import run_to_end
from ..._base.patches import Changes
from ..._base.warn_once import warn_once
from .. import _registry
from .._caching import background
from .._dispatch import Cover
from .._keys import tls
from .._model.bodies import PART_BYTES, parts_of
from .._model.calls import Detached, Errors
from .._model.records import lowered
from .._model.routes import Route, foreign_name, is_local
from .._sending.answers import Answer
from . import senders
from .httpx_bodies import MadeStream, bytes_of
from .httpx_calls import StreamCall, errors_of, extensions_of

PACKAGES = "httpcore", "httpcore2"
_NEEDED = "_ssl_context", "_network_backend", "_uds", "_local_address"
_OF_PROXIES = "_proxy", "_proxy_url", "_proxy_auth", "_proxy_headers", "_proxy_ssl_context"
_SETTINGS = *_NEEDED, *_OF_PROXIES


class _Library(NamedTuple):
    core: Any
    errors: Errors
    send: Callable[..., Any]  # the method that the hook has replaced
    is_async: bool


def hook(core: Any, patch: Changes) -> None:
    errors = errors_of(core)

    def covering(send: Callable[..., Any]) -> Callable[..., Any]:
        library = _Library(core, errors, send, is_async=False)

        def handle_request(pool: Any, request: Any) -> Any:
            cover = _cover_of(request.url)
            if cover is None:
                return send(pool, request)
            call = _Call(library, pool, request)
            return call.response_of(run_to_end(cover.answer(call)))

        return functools.wraps(send)(handle_request)

    def covering_async(send: Callable[..., Any]) -> Callable[..., Any]:
        library = _Library(core, errors, send, is_async=True)

        async def handle_async_request(pool: Any, request: Any) -> Any:
            cover = _cover_of(request.url)
            if cover is not None and asyncio._get_running_loop() is None:
                warn_once("Requests under trio are neither cached nor throttled, because peerage needs asyncio")
                cover = None
            if cover is None:
                return await send(pool, request)
            call = _Call(library, pool, request)
            return call.response_of(await cover.answer(call))

        return functools.wraps(send)(handle_async_request)

    patch.wrap(core.ConnectionPool, "handle_request", covering)
    patch.wrap(core.AsyncConnectionPool, "handle_async_request", covering_async)
    patch.wrap(core.ConnectionPool, "close", background.closing_later)
    patch.wrap(core.AsyncConnectionPool, "aclose", background.aclosing_later)


def _cover_of(url: Any) -> Cover | None:
    return _registry.cover_of(url.scheme.decode(), url.host.decode("latin-1"), url.port, url.target.decode("latin-1"))


class _PoolRoute(NamedTuple):
    """The part of a route that follows from a pool's `settings`, and the TLS context of its proxy."""

    settings: list[object]
    route: Route
    proxy_context: object


_pool_routes: weakref.WeakKeyDictionary[Any, _PoolRoute] = weakref.WeakKeyDictionary()


def _route_of(pool: Any, request: Any, *, anew: bool = False) -> Route:
    settings = list(map(vars(pool).get, _SETTINGS))
    known = _pool_routes.get(pool)
    if known is None or known.settings != settings:
        known = _read_pool(pool, settings)
        _pool_routes[pool] = known
    route = known.route
    if "sni_hostname" in request.extensions:
        route = route.adding(request.extensions["sni_hostname"])
    for context in known.proxy_context, request.url.scheme in (b"https", b"wss") and settings[0]:
        if context:  # without one, httpcore makes the same for all
            route = tls.with_context(route, context, pool, lambda: pool.connections, anew=anew)
    return route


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
    def __init__(self, library: _Library, pool: Any, request: Any) -> None:
        self._library = library
        self._pool = pool
        self._sent = request
        self.request = request
        self.errors = library.errors
        self.is_async = library.is_async
        url = request.url
        self.method = request.method.decode("latin-1")
        self.url = origin_of(url.scheme.decode(), url.host.decode("latin-1"), url.port) + url.target.decode("latin-1")
        self.headers = lowered(request.headers)
        self.body = bytes_of(request.stream)
        self.route = _route_of(pool, request)

    async def exchange(self, conditions: Headers, extensions: dict[str, Any]) -> tuple[int, Headers, Any]:
        self._sent = self.request
        if conditions or extensions is not self.request.extensions:
            self._sent = _copy_of(self.request, conditions, extensions)
        response = self._library.send(self._pool, self._sent)
        self.response = await response if self.is_async else response
        return self.response.status, self.response.headers, self.response.stream

    def inflates_all(self) -> bool:
        return self.reads_all()

    def is_as_keyed(self) -> bool:
        return _route_of(self._pool, self._sent, anew=True) == self.route

    def added_headers(self) -> Headers:
        sent = lowered(self._sent.headers)
        return [] if sent == self.headers else [header for header in sent if header not in self.headers]

    def detach(self) -> Detached:
        call = _Call(self._library, self._pool, _copy_of(self.request, [], dict(self.request.extensions)))
        call._reads_all = self.reads_all()
        client = senders.arguments_of_send(senders.HTTPX).get("self")
        jar = None if client is None else client.cookies.jar
        return Detached(call, (self._pool,), functools.partial(senders.keep_cookies, jar, self.url))

    def response_of(self, answer: Answer) -> Any:
        reply = answer.reply
        if answer.is_own:
            response = self.response
            if (body := self.touched_body) is not None:
                response.stream = body.stream_for_caller()
        else:
            response = self._library.core.Response(reply.status, extensions=extensions_of(reply))
            is_streamed = len(reply.body) > PART_BYTES and not self.reads_all()
            response.stream = MadeStream(parts_of(reply.body) if is_streamed else [reply.body], answer.error)
        response.headers = reply.headers
        return response


def _copy_of(request: Any, more_headers: Headers, extensions: dict[str, Any]) -> Any:
    copied = copy.copy(request)
    copied.headers = [*request.headers, *more_headers]
    copied.extensions = extensions
    return copied
