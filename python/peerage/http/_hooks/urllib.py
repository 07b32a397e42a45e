"""The hook for urllib: `AbstractHTTPHandler.do_open`, which opens a connection for each request."""

from __future__ import annotations

import copy
import functools
import http.client
import socket
import ssl
from collections.abc import Callable
from typing import Any, NamedTuple

from ..._adapters.http.headers import Headers
from ..._adapters.http.urls import split_url
from ..._base.patches import Changes
from .. import _registry
from .._keys import tls
from .._model.calls import READ_TIMEOUT, Detached, Errors, Head, Reply, whole_body
from .._model.routes import Route, foreign_name, is_local
from . import senders
from .http_client import ClientCall

_KNOWN_OPTIONS = {"context", "check_hostname"}
_KNOWN_FACTORIES = {"create_default_context", "_create_unverified_context"}


class _Opening(NamedTuple):
    """The arguments of `do_open`, without the request."""

    do_open: Callable[..., Any]
    handler: Any
    connection_class: Any
    options: dict[str, Any]


def hook(module: Any, patch: Changes) -> None:
    errors = Errors(
        transport=(OSError, http.client.HTTPException),
        local=(http.client.InvalidURL,),
        unsent=(),
        makers={
            "URLError": lambda _, text: module.URLError(text),
            READ_TIMEOUT: lambda _, text: TimeoutError(text),
            "TimeoutError": lambda _, text: TimeoutError(text),
            "RemoteDisconnected": lambda _, text: http.client.RemoteDisconnected(text),
            "ConnectionResetError": lambda _, text: ConnectionResetError(text),
            "IncompleteRead": lambda *_: http.client.IncompleteRead(b""),
            "HTTPException": lambda _, text: http.client.HTTPException(text),
        },
    )

    def covering(original: Callable[..., Any]) -> Callable[..., Any]:
        def do_open(handler: Any, http_class: Any, req: Any, **options: Any) -> Any:
            url = _url_of(req)
            cover = None if _registry.is_idle() else _registry.cover_of(*split_url(url))
            if cover is None:
                return original(handler, http_class, req, **options)
            call = _Call(_Opening(original, handler, http_class, options), errors, req)
            return call.response_of(call.run(cover))

        return functools.wraps(original)(do_open)

    patch.wrap(module.AbstractHTTPHandler, "do_open", covering, takes=["http_class", "req"])


def _url_of(request: Any) -> str:
    """Return the URL that a request is sent to. For a proxy without a tunnel, its selector is the whole URL."""
    if "://" in request.selector.partition("?")[0] and not request.selector.startswith("/"):
        return str(request.selector)
    return f"{request.type}://{request._tunnel_host or request.host}{request.selector}"


class _Call(ClientCall):
    def __init__(self, opening: _Opening, errors: Errors, request: Any) -> None:
        self._opening = opening
        self._request = request
        self.errors = errors
        headers = {**request.headers, **request.unredirected_hdrs}
        self.describe(request.get_method(), _url_of(request), headers.items(), whole_body(request.data))

    def read_route(self, *, anew: bool = False) -> Route:
        _, handler, cls, options = self._opening
        hidden_by = foreign_name(cls, ("http",)) if isinstance(cls, type) else type(handler).__qualname__
        if options.keys() - _KNOWN_OPTIONS:
            hidden_by = type(handler).__qualname__
        host = self._request.host or ""
        route = Route(("urllib", host, options.get("check_hostname")), is_local=is_local(host), hidden_by=hidden_by)
        if (context := options.get("context")) is not None:
            return tls.with_context(route, context, handler, tuple, anew=anew)
        if hidden_by or not issubclass(cls, http.client.HTTPSConnection):
            return route
        factory: Any = ssl._create_default_https_context
        if getattr(factory, "__module__", "") != "ssl" or factory.__name__ not in _KNOWN_FACTORIES:
            return route._replace(hidden_by="ssl._create_default_https_context")
        return route.adding(factory.__name__, tls.read_default_authorities())

    @property
    def timeouts_s(self) -> tuple[float | None, ...]:
        timeout = self._request.timeout
        timeout_s = timeout if timeout is None or isinstance(timeout, (int, float)) else socket.getdefaulttimeout()
        return timeout_s, timeout_s

    def send(self, conditions: Headers) -> Head:
        do_open, handler, cls, options = self._opening
        request = _copy_of(self._request, conditions)
        if self.has_other_timeouts:
            request.timeout = self.head_timeout_s
        connections = []

        def connect(*arguments: Any, **named: Any) -> Any:
            connections.append(cls(*arguments, **named))
            if self.may_be_stored:
                self.watch(connections[-1])
            return connections[-1]

        try:
            low = do_open(handler, connect, request, **options)
        finally:
            for connection in connections:
                self.unwatch(connection)
        return self.head_of(low, low.headers)

    def detach(self) -> Detached:
        handlers = getattr(getattr(self._opening.handler, "parent", None), "handlers", ())
        jar = next((each.cookiejar for each in handlers if hasattr(each, "cookiejar")), None)
        call = _Call(self._opening, self.errors, _copy_of(self._request, []))
        return Detached(call, (), functools.partial(senders.keep_cookies, jar, self.url))

    def response_of(self, reply: Reply | None) -> Any:
        if reply is None:
            response = self.own_low_response()
            response.headers["Cache-Status"] = self.cache_status.decode()
            return response
        response = self.made_low_response(reply)
        response.url = self._request.get_full_url()
        response.msg = response.reason
        return response


def _copy_of(request: Any, more_headers: Headers) -> Any:
    copied = copy.copy(request)
    copied.headers = request.headers | {name.decode(): value for name, value in more_headers}
    copied.unredirected_hdrs = dict(request.unredirected_hdrs)
    return copied
