"""The hook for urllib3, and so for requests and botocore: the private `HTTPConnectionPool._make_request`.

The public `urlopen` would be too high, since it includes retries and redirects. `urlopen` opens a proxy tunnel before
it calls our hook, so we also defer the tunnel until a request is really sent. In urllib3 1.26, `_make_request` returns
an `http.client` response. Later versions return urllib3's own response.
"""

from __future__ import annotations

import functools
import http.client
import socket
import ssl
from collections.abc import Callable
from typing import Any, NamedTuple

from ..._adapters.http.headers import Headers
from ..._adapters.http.urls import origin_of, split_url
from ..._base.interruptions import expected
from ..._base.patches import Changes
from ..._native import decode_headers
from .. import _registry
from .._model.calls import READ_TIMEOUT, Detached, Errors, Head, Reply, whole_body
from .._model.routes import Route
from . import senders, urllib3_routes
from .http_client import ClientCall
from .http_client_bodies import MadeFile
from .sockets import NO_SOCKET, shut_down

_OF_RESPONSE = "preload_content", "decode_content", "enforce_content_length", "retries"
_SECONDS = {int, float, type(None)}


class _Library(NamedTuple):
    module: Any
    errors: Errors
    make_request: Callable[..., Any]  # the methods that the hook has replaced
    prepare_proxies: list[Callable[..., Any]]  # the last item is used, since the first may be a mock
    needs_tunnel: Callable[..., bool]
    is_version_1: bool


def hook(module: Any, patch: Changes) -> None:
    replaced = [module.HTTPSConnectionPool._prepare_proxy]
    needs_tunnel = module.util.proxy.connection_requires_http_tunnel

    def covering(original: Callable[..., Any]) -> Callable[..., Any]:
        is_version_1 = module.__version__.startswith("1.")
        library = _Library(module, _errors_of(module.exceptions), original, replaced, needs_tunnel, is_version_1)

        def make_request(pool: Any, conn: Any, method: str, url: str, *more: Any, **options: Any) -> Any:
            parts = (pool.scheme, pool.host, pool.port, url) if url.startswith("/") else split_url(url)
            cover = None if more else _registry.cover_of(*parts)
            if cover is None:
                if pool.proxy is not None:
                    _open_tunnel(library, pool, conn, url)
                return original(pool, conn, method, url, *more, **options)
            call = _Call(library, pool, conn, (method, url), options)
            return call.response_of(call.run(cover))

        return functools.wraps(original)(make_request)

    def putting_off(original: Callable[..., Any]) -> Callable[..., Any]:
        replaced.append(original)

        def prepare_proxy_later(pool: Any, conn: Any) -> None:
            if not _registry.may_cover(pool.scheme, pool.host, pool.port):
                original(pool, conn)

        return functools.wraps(original)(prepare_proxy_later)

    patch.wrap(module.HTTPConnectionPool, "_make_request", covering, takes=["conn", "method", "url"])
    patch.wrap(module.HTTPSConnectionPool, "_prepare_proxy", putting_off, takes=["conn"])


def _errors_of(errors: Any) -> Errors:
    def timeout(call: _Call, text: str) -> Any:
        return errors.ReadTimeoutError(call.pool, call.target, text)

    return Errors(
        transport=(OSError, http.client.HTTPException, errors.HTTPError),
        local=(http.client.InvalidURL, errors.LocationValueError),
        unsent=(errors.ConnectTimeoutError,),  # also a refused connection
        makers={
            "ProtocolError": lambda _, text: errors.ProtocolError(text),
            READ_TIMEOUT: timeout,
            "ReadTimeoutError": timeout,
            "TimeoutError": timeout,
            "NewConnectionError": lambda call, text: errors.NewConnectionError(call.connection, text),
            "ConnectTimeoutError": lambda call, text: errors.ConnectTimeoutError(call.connection, text),
            "SSLError": lambda _, text: ssl.SSLError(text),
            "ProxyError": lambda _, text: errors.ProxyError(text, OSError(text)),
            "RemoteDisconnected": lambda _, text: http.client.RemoteDisconnected(text),
            "IncompleteRead": lambda *_: http.client.IncompleteRead(b""),
        },
    )


def _open_tunnel(library: _Library, pool: Any, connection: Any, target: str) -> None:
    """Open the tunnel through a proxy as `urlopen` does, unless the connection is open or needs none."""
    if pool.scheme != "https" or getattr(connection, "sock", None) is not None:
        return
    if library.needs_tunnel(pool.proxy, pool.proxy_config, None if target.startswith("/") else split_url(target)[0]):
        try:
            library.prepare_proxies[-1](pool, connection)
        except expected(OSError) as error:
            pool._raise_timeout(err=error, url=pool.proxy.url, timeout_value=connection.timeout)
            raise


def _seconds(timeout: object) -> float | None:
    """Return one of urllib3's timeouts, which may be its sentinel for the default."""
    return timeout if timeout is None or isinstance(timeout, (int, float)) else socket.getdefaulttimeout()


class _Call(ClientCall):
    _response: Any = None  # what `_make_request` has returned
    _is_as_keyed = True
    _is_sent = False
    _is_detached = False
    _reads_all: bool | None = None

    def __init__(
        self, library: _Library, pool: Any, connection: Any, line: tuple[str, str], options: dict[str, Any]
    ) -> None:
        self._library = library
        self._options = options
        self.pool = pool
        self.connection = connection
        self.errors = library.errors
        method, self.target = line
        url = origin_of(pool.scheme, pool.host, pool.port) + self.target if self.target.startswith("/") else self.target
        headers: Any = options.get("headers")
        if hasattr(headers, "lower_items") and hasattr(headers, "_store"):  # requests is slow to list them
            pairs = headers._store.values()
        else:
            pairs = () if headers is None else headers.items()
        self.describe(method, url, pairs, whole_body(options.get("body")))
        if pool.proxy is not None:
            connection._has_connected_to_proxy = True  # or `urlopen` would blame the proxy for a waiter's error

    def read_route(self, *, anew: bool = False) -> Route:
        return urllib3_routes.route_of(self.pool, self.connection)

    @property
    def timeouts_s(self) -> tuple[float | None, ...]:
        timeout = self._options.get("timeout", self.pool.timeout)
        if not isinstance(timeout, self._library.module.Timeout):
            timeout = self.pool._get_timeout(timeout)
        given = timeout._read, timeout._connect, timeout.total
        read_s, connect_s, total_s = given if _SECONDS.issuperset(map(type, given)) else map(_seconds, given)
        if not total_s:
            return read_s or None, connect_s or None
        return min(read_s or total_s, total_s), min(connect_s or total_s, total_s)

    @property
    def _preloads(self) -> bool:
        return not self._library.is_version_1 and bool(self._options.get("preload_content", True))

    def reads_all(self) -> bool:
        if self._reads_all is None:
            of_requests = senders.arguments_of_send(senders.REQUESTS_ADAPTERS)
            self._reads_all = self._preloads or not of_requests.get("stream", True)
        return self._reads_all

    def inflates_all(self) -> bool:
        return bool(self._options.get("decode_content", True)) if self._preloads else self.reads_all()

    def send(self, conditions: Headers) -> Head:
        library = self._library
        connection = self.connection
        is_new = getattr(connection, "sock", None) is None
        route = self.route if is_new and self.pool.scheme == "https" else None  # a later read may get this socket
        self._is_sent = True
        if self.pool.proxy is not None:
            connection._has_connected_to_proxy = not is_new
            if self.cap_s:
                connection.timeout = self.capped_s(_seconds(connection.timeout))
            _open_tunnel(library, self.pool, connection, self.target)
        if library.is_version_1 and self.body != b"" and not is_new:  # or an earlier fetch's timeout would apply
            connection.sock.settimeout(self.head_timeout_s)
        if self.may_be_stored:
            self.watch(connection)
        try:
            options = self._options_with(conditions)
            response = library.make_request(self.pool, connection, self.method, self.target, **options)
        except BaseException:  # `urlopen` would close the connection only after the next request has got the slot
            shut_down(getattr(connection, "sock", None))
            raise
        finally:
            if self.may_be_stored:
                self.unwatch(connection)
        self._response = response
        head = self.head_of(getattr(response, "_fp", response), response.headers)
        if route is not None:
            self._is_as_keyed = urllib3_routes.note_opened(self.pool, connection, connection.sock, route)
        return head

    def _options_with(self, conditions: Headers) -> dict[str, Any]:
        options = dict(self._options)
        if not self._library.is_version_1:
            options.update(preload_content=False, response_conn=None)
        if conditions:
            options["headers"] = self._library.module.response.HTTPHeaderDict()
            for name, value in decode_headers(self.headers + conditions):
                options["headers"].add(name, value)
        if self.has_other_timeouts:
            read_s, connect_s = (self.capped_s(self.shortened_s(each)) for each in self.timeouts_s)
            options["timeout"] = self._library.module.Timeout(connect=connect_s, read=read_s)
        return options

    async def close(self) -> None:
        is_cut_off = self.low is not None and not self._has_whole_body()
        await super().close()
        if self._is_detached or is_cut_off:
            self.hang_up()

    def _has_whole_body(self) -> bool:
        return self.body_has_ended or self.incoming.is_whole

    def hang_up(self) -> None:
        """Close the connection once, unless its caller has released it and it has a new socket by now."""
        if self._is_sent and self._socket in (None, getattr(self.connection, "sock", None)):
            self._is_sent = False
            self.connection.close()

    def is_as_keyed(self) -> bool:
        return self._is_as_keyed

    def detach(self) -> Detached | None:
        """Return an unsent copy of the call. It has its own connection, since the pool may be full or closed later."""
        options = self._options | {"headers": (self._options.get("headers") or {}).copy()}
        call = _Call(self._library, self.pool, self.pool._new_conn(), (self.method, self.target), options)
        if call.route != self.route:
            return None
        call.connection.timeout = self.connection.timeout
        call._is_detached = True
        call._reads_all = self.reads_all()
        session = senders.arguments_of_send(senders.REQUESTS).get("self")
        jar = None if session is None else session.cookies
        return Detached(call, (session,), functools.partial(senders.keep_cookies, jar, self.url))

    def response_of(self, reply: Reply | None) -> Any:
        if reply is None:
            return self._own_response()
        if self._is_sent and not self._has_whole_body():
            self.hang_up()  # the late response of a failed request must not answer the next one
        return self.made_low_response(reply) if self._library.is_version_1 else self._made_response(reply)

    def _own_response(self) -> Any:
        """Do what `_make_request` would have done with the options that `send` has withheld."""
        response = self._response
        self._response = None
        self.own_low_response()
        ours = self.cache_status.decode()
        if self._library.is_version_1:
            response.headers["Cache-Status"] = ours
            return response
        earlier = response.headers["Cache-Status"] if "Cache-Status" in response.headers else None
        response.headers["Cache-Status"] = f"{earlier}, {ours}" if earlier else ours
        if self._preloads and isinstance(response, self._library.module.HTTPResponse):  # vcr has its own
            response._body = response.read()
        response._connection = self._options.get("response_conn")
        return response

    def _made_response(self, reply: Reply) -> Any:
        status, reason, _, fields, body = reply
        module = self._library.module
        headers = module.HTTPHeaderDict()
        for name, value in decode_headers(fields):
            headers.add(name, value)
        has_cookies = "Set-Cookie" in headers  # requests reads them from `low`
        low = self.made_low_response(reply) if self.shared_error or has_cookies else None
        response = module.HTTPResponse(
            MadeFile(body) if low is None else low,
            headers,
            status,
            version=11,
            reason=reason.decode("latin-1"),
            original_response=low,
            pool=self.pool,
            request_method=self.method,
            request_url=self.target,
            **{name: self._options[name] for name in _OF_RESPONSE if name in self._options},
        )
        response.version_string = "HTTP/1.1"
        response.shutdown = NO_SOCKET.shutdown
        if low is None and not self._preloads and "Content-Encoding" not in headers and self.reads_all():
            source = response._fp
            response.stream = lambda *_, **__: iter([source.read()])  # requests would read 10 KB at a time
        if (held := self._options.get("response_conn")) is not None:
            self.pool._put_conn(held)
        return response
