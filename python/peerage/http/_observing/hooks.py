"""A wrapper for each library, which reports each request and passes everything on as it is.

The wrappers go around the methods that `_hooks` patches, so they also see hits. They create no `Call`: observing may
cost a tenth of a request's CPU time, and reading a call's route alone would take more.
"""

from __future__ import annotations

import functools
import inspect
import operator
import sys
from collections.abc import Callable
from time import perf_counter
from typing import Any, NamedTuple

from ..._adapters.http.urls import split_url
from ..._base import patches
from ..._base.after_import import after_import
from ..._base.interruptions import expected
from ..._base.warn_once import warn_once
from ..._native import encode_headers
from ..._peers.default import get_peers
from .. import _hooks
from .._hooks.curl_transfers import Transfer
from .._hooks.httpx_bodies import bytes_of
from .._hooks.urllib import _url_of
from .._model.calls import whole_body
from . import uncovered
from .observer import Observer, Outcome, OutcomeOf, Request

Method = Callable[..., Any]
RequestOf = Callable[..., Request]  # gets the arguments of the wrapped method

_NOTABLE = {"cache-control", "set-cookie"}  # the headers that `obstacles.of_response` reads


class Hook(NamedTuple):
    patch: str  # the hook's name in the catalog of patches
    apply: Callable[[Any, patches.Changes, Observer], None]


def switch(*, is_on: bool) -> None:
    """Begin or end observing in this process. The wrappers stay once they are installed."""
    if is_on or _observer.cache_info().currsize:
        _observer().is_on = is_on


@functools.cache
def _observer() -> Observer:
    observer = Observer(get_peers()._node)
    _hooks.install(_hooks.ALL)  # these go first, so that a later call of `upstream` changes no count
    for name in _HOOKS:
        after_import(name, functools.partial(_install, name, observer))
    for name in uncovered.MODULES:
        after_import(name, observer.note_uncovered_client)
    return observer


def _install(name: str, observer: Observer) -> None:
    hook = _HOOKS[name]
    if hook.patch not in patches.installed:
        with patches.install(hook.patch) as patch:
            hook.apply(sys.modules[name], patch, observer)


def _observed(send: Method, observer: Observer, request_of: RequestOf, outcome_of: OutcomeOf) -> Method:
    def observed(*arguments: Any, **options: Any) -> Any:
        response = None
        began = perf_counter()
        try:
            response = send(*arguments, **options)
            return response
        finally:
            try:
                observer.note(request_of(*arguments, **options), outcome_of, response, perf_counter() - began)
            except expected(Exception) as error:
                _warn(error)

    return _standing_for(send, observed)


def _observed_async(send: Method, observer: Observer, request_of: RequestOf, outcome_of: OutcomeOf) -> Method:
    async def observed(*arguments: Any, **options: Any) -> Any:
        response = None
        began = perf_counter()
        try:
            response = await send(*arguments, **options)
            return response
        finally:
            try:
                observer.note(request_of(*arguments, **options), outcome_of, response, perf_counter() - began)
            except expected(Exception) as error:
                _warn(error)

    return _standing_for(send, observed)


def _standing_for(send: Method, wrapper: Any) -> Method:
    """Make a wrapper look like the method that it wraps, including its signature.

    respx reads the names of a method's parameters, and does not follow `__wrapped__`.
    """
    wrapper.__signature__ = inspect.signature(send)
    return functools.wraps(send)(wrapper)


def _warn(error: Exception) -> None:
    """Log that a request was not observed. Name only the error's class, because its message may quote the request."""
    warn_once(f"Some requests are not observed, because reading them has raised {type(error).__name__}")


def _hook_httpcore(core: Any, patch: patches.Changes, observer: Observer) -> None:
    patch.wrap(core.ConnectionPool, "handle_request", lambda send: _observed(send, observer, _of_httpcore, _raw))
    patch.wrap(
        core.AsyncConnectionPool,
        "handle_async_request",
        lambda send: _observed_async(send, observer, _of_httpcore, _raw),
    )


def _of_httpcore(_pool: Any, request: Any) -> Request:
    url = request.url
    place = url.scheme.decode(), url.host.decode("latin-1"), url.port, url.target.decode("latin-1")
    return place, request.method.decode("latin-1"), tuple(request.headers), bytes_of(request.stream)


def _hook_urllib3(module: Any, patch: patches.Changes, observer: Observer) -> None:
    patch.wrap(
        module.HTTPConnectionPool, "_make_request", lambda send: _observed(send, observer, _of_urllib3, _decoded)
    )


def _of_urllib3(pool: Any, conn: Any, method: str, url: str, *_: Any, **options: Any) -> Request:
    place = (pool.scheme, pool.host, pool.port, url) if url.startswith("/") else split_url(url)
    return place, method, tuple((options.get("headers") or {}).items()), whole_body(options.get("body"))


def _hook_urllib(module: Any, patch: patches.Changes, observer: Observer) -> None:
    patch.wrap(module.AbstractHTTPHandler, "do_open", lambda send: _observed(send, observer, _of_urllib, _decoded))


def _of_urllib(_handler: Any, http_class: Any, req: Any, **_: Any) -> Request:
    if req.selector.startswith("/"):
        place = *_split_origin(req.type, req._tunnel_host or req.host), req.selector
    else:  # as for a proxy
        place = split_url(_url_of(req))
    return place, req.get_method(), (*req.headers.items(), *req.unredirected_hdrs.items()), whole_body(req.data)


@functools.lru_cache(256)
def _split_origin(scheme: str, host_and_port: str) -> tuple[str, str, int | None]:
    return split_url(f"{scheme}://{host_and_port}")[:3]


def _hook_aiohttp(module: Any, patch: patches.Changes, observer: Observer) -> None:
    """Add a middleware, which sees each step of a redirect."""
    operator.attrgetter("ClientMiddlewareType")(module)  # so that an older version fails here, and not in a request

    def of_aiohttp(request: Any, _handler: Method) -> Request:
        url = request.url
        body = request.body
        if isinstance(body, module.BytesPayload):
            body = body._value
        place = url.scheme, url.raw_host, url.port, url.raw_path_qs
        return place, request.method, tuple(request.headers.items()), whole_body(body)

    outcome_of = operator.attrgetter("status", "raw_headers")
    middleware = _observed_async(lambda request, handler: handler(request), observer, of_aiohttp, outcome_of)

    def adding_middleware(send: Method) -> Method:
        async def request(session: Any, *arguments: Any, **options: Any) -> Any:
            own = options.get("middlewares")
            own = session._middlewares if own is None else own
            options["middlewares"] = *(own or ()), middleware
            return await send(session, *arguments, **options)

        return functools.wraps(send)(request)

    patch.wrap(module.ClientSession, "_request", adding_middleware)


def _hook_curl(module: Any, patch: patches.Changes, observer: Observer) -> None:
    def note(transfer: Transfer, began: float, _future: object = None) -> None:
        try:
            if transfer.is_of_session:
                request = split_url(transfer.url), transfer.method, tuple(transfer.headers), transfer.body
                head = next(iter(transfer.heads()), None)
                observer.note(request, operator.itemgetter(0, 3), head, perf_counter() - began)
        except expected(Exception) as error:
            _warn(error)

    def observing(send: Method, is_async: bool) -> Method:
        def observed(owner: Any, *arguments: Any, **options: Any) -> Any:
            transfer = Transfer(options.get("curl") or arguments[0] if is_async else owner)
            end = functools.partial(note, transfer, perf_counter())
            future = None
            try:
                return (future := send(owner, *arguments, **options))
            finally:
                if future is None:
                    end()
                else:
                    future.add_done_callback(end)

        return _standing_for(send, observed)

    patch.wrap(module.Curl, "perform", lambda send: observing(send, False))
    patch.wrap(module.AsyncCurl, "add_handle", lambda send: observing(send, True), takes=["curl"])


def _raw(response: Any) -> Outcome:
    return response.status, response.headers


def _decoded(response: Any) -> Outcome:
    """Return the status and the notable headers of a response of urllib3 or `http.client`."""
    headers = response.headers
    if _NOTABLE.isdisjoint(map(str.lower, headers)):
        return response.status, ()
    return response.status, encode_headers(header for header in headers.items() if header[0].lower() in _NOTABLE)


_HOOKS = {
    "aiohttp": Hook("aiohttp.observing", _hook_aiohttp),
    "curl_cffi": Hook("curl_cffi.observing", _hook_curl),
    "httpcore": Hook("httpcore.observing", _hook_httpcore),
    "httpcore2": Hook("httpcore2.observing", _hook_httpcore),
    "urllib.request": Hook("python.urllib_observing", _hook_urllib),
    "urllib3": Hook("urllib3.observing", _hook_urllib3),
}
