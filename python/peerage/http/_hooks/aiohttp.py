"""The hook for aiohttp: a middleware, which a patch of the private `ClientSession._request` puts below all others.

aiohttp decompresses below its middlewares, so its cache entries hold the decoded body, without `Content-Encoding`.
"""

from __future__ import annotations

import asyncio
import contextvars
import copy
import functools
import math
import operator
import time
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from ..._adapters.http.headers import Headers
from ..._adapters.http.urls import origin_of
from ..._base.greenlets import restore
from ..._base.interruptions import expected
from ..._base.patches import Changes
from ..._native import decode_headers, has_body
from ..._node.writes import new_tuple
from .. import _registry
from .._caching import background
from .._dispatch import Cover
from .._keys import tls
from .._model.calls import READ_TIMEOUT, Call, Detached, Errors, Head
from .._model.content_codings import OF_ENCODED_BODY
from .._model.routes import Route, foreign_name, is_local
from .._sending.waits import FLEET_SHARE
from .aiohttp_bodies import ReaderBody, content_in
from .aiohttp_responses import add_header, made_response

PACKAGES = ("aiohttp",)
_NEEDED = (
    "BaseConnector._wait_for_available_connection",
    "ClientMiddlewareType",
    "StreamReader._buffer",
    "StreamReader._wait",
    "TCPConnector._available_connections",
    "TCPConnector._get_fingerprint",
    "TCPConnector._get_ssl_context",
    "TCPConnector._wait_for_available_connection",
    "helpers.ceil_timeout",
)
_SMALL_BODY_BYTES = 65536  # a socket accepts this many bytes without blocking
_ROUTES_REMEMBERED = 256
_TOTAL_RESERVE = 1 / 10  # the part of a total timeout that the wait for the fleet leaves to the caller

_call_in_send: contextvars.ContextVar[Call | None] = contextvars.ContextVar("peerage.aiohttp", default=None)


class _Sending(NamedTuple):
    """The middleware for one call of `_request`. It adds no coroutine to a request that is not covered."""

    module: Any
    errors: Errors
    session: Any
    options: dict[str, Any]
    began_at: float  # by `time.monotonic`

    def __call__(self, request: Any, handler: Callable[..., Any]) -> Any:
        url = request.url
        cover = _registry.cover_of(url.scheme, url.raw_host or "", url.port, url.raw_path)
        return handler(request) if cover is None else self._respond(cover, request, handler)

    async def _respond(self, cover: Cover, request: Any, handler: Callable[..., Any]) -> Any:
        call = _Call(self, request, handler)
        reply = await call.arun(cover)
        if reply is None:
            add_header(call.response, b"Cache-Status", call.cache_status)
            if call.opened_body is not None:
                await call.opened_body.hand_over()
            return call.response
        read_bufsize = self.options.get("read_bufsize")
        if read_bufsize is None:
            read_bufsize = self.session._read_bufsize
        return made_response(self.module, request, reply, call.shared_error, read_bufsize)


def hook(module: Any, patch: Changes) -> None:
    operator.attrgetter(*_NEEDED)(module)  # an unsupported version must fail here, not in a request
    errors = _errors_of(module)

    def covering(original: Callable[..., Any]) -> Callable[..., Any]:
        async def request(session: Any, *arguments: Any, **options: Any) -> Any:
            if not _registry.is_idle():
                if not _registry.is_started():
                    await _start_node(session, *arguments)
                own = options.get("middlewares")
                own = session._middlewares if own is None else own
                sending = new_tuple(_Sending, (module, errors, session, options, time.monotonic()))
                options["middlewares"] = (*(own or ()), sending)
            return await original(session, *arguments, **options)

        return functools.wraps(original)(request)

    patch.wrap(module.ClientSession, "_request", covering)
    patch.wrap(module.ClientSession, "close", background.aclosing_later)
    patch.wrap(module.BaseConnector, "_wait_for_available_connection", _noting_queue)


def _noting_queue(original: Callable[..., Any]) -> Callable[..., Any]:
    """Note a wait in the pool's queue, because aiohttp raises the same timeouts there as for a silent upstream."""

    async def wait(*arguments: Any, **options: Any) -> None:
        if call := _call_in_send.get():
            call.has_queued_in_pool = call.is_in_pool_queue = True
        await original(*arguments, **options)
        if call:
            call.is_in_pool_queue = False

    return functools.wraps(original)(wait)


async def _start_node(session: Any, _method: str = "", given_url: Any = "", *_: Any) -> None:
    """Start the node of a request before aiohttp starts the clock of its total timeout."""
    try:
        url = session._build_url(given_url)
        parts = url.scheme, url.raw_host or "", url.port
    except expected(ValueError, TypeError):  # aiohttp raises its own error
        return
    await _registry.start_for(*parts)


def _errors_of(module: Any) -> Errors:
    def refused(call: _Call, text: str) -> Any:
        return module.ClientConnectorError(call.request.connection_key, OSError(None, text))

    return Errors(
        transport=(module.ClientError, OSError, asyncio.TimeoutError),
        local=(module.InvalidURL,),
        unsent=(module.ClientConnectorError, module.ConnectionTimeoutError),
        makers={
            "ClientConnectionError": lambda _, text: module.ClientConnectionError(text),
            READ_TIMEOUT: lambda _, text: module.SocketTimeoutError(text),
            "SocketTimeoutError": lambda _, text: module.SocketTimeoutError(text),
            "ConnectionTimeoutError": lambda _, text: module.ConnectionTimeoutError(text),
            "TimeoutError": lambda _, text: module.SocketTimeoutError(text),
            "ClientConnectorError": refused,
            "ServerDisconnectedError": lambda _, text: module.ServerDisconnectedError(text),
            "ClientPayloadError": lambda _, text: module.ClientPayloadError(text),
        },
    )


def _connections_of(connector: Any) -> Iterator[object]:
    yield from connector._acquired
    for idle in connector._conns.values():
        yield from (protocol for protocol, _ in idle)


@functools.lru_cache(_ROUTES_REMEMBERED)
def _plain_route(
    classes: tuple[Any, ...], others: tuple[object, ...], proxy_host: str | None, *, is_unix: bool
) -> Route:
    """Return a route without TLS. The classes are those of the connector, the request and perhaps the resolver."""
    connector, request, *resolver = classes
    hidden_by = foreign_name(connector, PACKAGES, "proxy" if proxy_host is None else "")
    hidden_by = hidden_by or foreign_name(request, PACKAGES, "update_")
    hidden_by = hidden_by or "".join(foreign_name(each, PACKAGES) for each in resolver)
    return Route(others, is_local=is_unix or (proxy_host is not None and is_local(proxy_host)), hidden_by=hidden_by)


class _Call(Call):
    is_async = True
    response: Any = None
    _is_detached = False
    _proxy = ""

    def __init__(self, sending: _Sending, request: Any, handler: Callable[..., Any]) -> None:
        self._sending = sending
        self._handler = handler
        self._connector = sending.session.connector
        decodes = sending.options.get("auto_decompress")
        self._decodes = sending.session.auto_decompress if decodes is None else decodes
        self.request = request
        self.errors = sending.errors
        url = request.url
        headers = request.headers.items()
        if request.compress:  # aiohttp compresses the body only while sending it
            headers = [header for header in headers if header[0].lower() != "content-encoding"]
        body = request.body
        if isinstance(body, sending.module.BytesPayload):
            body = body._value
        body = bytes(body) if isinstance(body, (bytes, bytearray, memoryview)) else None
        self.describe(
            request.method, origin_of(url.scheme, url.raw_host, url.port) + url.raw_path_qs, headers, body, True
        )
        if url.scheme != "http":
            self.route  # noqa: B018  (tls.py must know the pool before any request opens a connection)

    def read_route(self, *, anew: bool = False) -> Route:
        request = self.request
        connector = self._connector
        said = vars(connector)
        if not anew:  # sending the request changes these attributes
            self._proxy = repr((request.proxy, request.proxy_auth, request.proxy_headers))
        path = said.get("_path")
        others = (
            "aiohttp",
            self._decodes,
            self._proxy,
            request.server_hostname,
            repr((path, said.get("_local_addr_infos"))),
        )
        classes: tuple[Any, ...] = type(connector), type(request)
        if (resolver := said.get("_resolver")) is not None:
            classes += (type(resolver),)
        proxy_host = None if request.proxy is None else request.proxy.raw_host or ""
        route = _plain_route(classes, others, proxy_host, is_unix=path is not None)
        if not request.is_ssl() or not isinstance(connector, self._sending.module.TCPConnector):
            return route
        pinned = connector._get_fingerprint(request)
        route = route.adding(pinned and pinned.fingerprint)
        connections = functools.partial(_connections_of, connector)
        return tls.with_context(route, connector._get_ssl_context(request), connector, connections, anew=anew)

    @property
    def _timeout(self) -> Any:
        sending = self._sending
        timeout = sending.options.get("timeout", sending.session.timeout)
        if timeout is None or isinstance(timeout, (int, float)):
            return sending.module.ClientTimeout(total=timeout)
        # Aiohttp's sentinel means the default.
        return timeout if isinstance(timeout, sending.module.ClientTimeout) else sending.session.timeout

    @property
    def timeouts_s(self) -> tuple[float | None, ...]:
        timeout = self._timeout
        return min(filter(None, (timeout.sock_read, timeout.total)), default=None), timeout.connect

    @property
    def news_s(self) -> float | None:
        """aiohttp cancels a call after its total timeout, even while that call waits for us."""
        total_s = None if self._is_detached else self._timeout.total
        if not total_s:
            return None
        left_s = self._sending.began_at + total_s - time.monotonic()
        return max(left_s - total_s * _TOTAL_RESERVE, left_s / 2) if left_s > 0 else None

    async def send(self, conditions: Headers) -> Head:
        request = self.request
        if conditions:
            request.headers.extend(decode_headers(conditions, True))
        token = _call_in_send.set(self)
        try:
            with request._timer:  # it turns the total timeout into an error, which a stale response can hide
                if self.cap_s:
                    response = await self._send_capped()
                elif self._is_detached or (self.waited_s and self._has_lost_time()):
                    response = await self._within(self.head_timeout_s, self._handler(request), READ_TIMEOUT)
                else:
                    response = await self._handler(request)
        finally:
            restore(token)
            for name, _ in conditions:  # a middleware may send this request again
                request.headers.popall(name.decode(), None)
        self.response = response
        if not response.content.is_eof():  # the body must know whether it has broken by now
            self.opened_body = self.open_body()
        headers = response.raw_headers
        if self._decodes and "Content-Encoding" in response.headers and has_body(self.method, response.status):
            if response.headers["Content-Encoding"].lower() in ("gzip", "deflate", "br", "zstd"):
                headers = [header for header in headers if header[0].lower() not in OF_ENCODED_BODY]
        return response.status, (response.reason or "").encode("utf-8", "surrogateescape"), b"HTTP/1.1", headers

    def arrived_body(self, length: int | None, needs_content: bool) -> bytes | None:
        reader = self.response.content
        if not reader.is_eof() or reader.exception() is not None:
            return None
        return content_in(reader) if needs_content else b""

    def open_body(self) -> ReaderBody:
        return ReaderBody(self.response.content)

    async def _send_capped(self) -> Any:
        """Send the request under the option `timeout`, which does not limit the wait in aiohttp's pool."""
        key = self.request.connection_key
        if self._connector._available_connections(key) <= 0:
            with_total = self._is_detached and self._timeout.total  # aiohttp does not enforce it here
            queue_s = self._timeout.connect or with_total or None
            await self._within(
                queue_s, self._connector._wait_for_available_connection(key, []), "ConnectionTimeoutError"
            )
        response = await self._within(self.head_timeout_s, self._handler(self.request), READ_TIMEOUT)
        if (protocol := response.connection and response.connection.protocol) is not None:
            protocol.read_timeout = self.capped_s(protocol.read_timeout)
            if not protocol._reading_paused:  # otherwise the timeout starts when reading resumes
                protocol.start_timeout()
        return response

    async def _within(self, timeout_s: float | None, step: Any, error_name: str) -> Any:
        """Await a step, or raise aiohttp's timeout. It runs in this task, so no other request takes its connection."""
        module = self._sending.module
        try:
            async with module.helpers.ceil_timeout(timeout_s, math.inf):
                return await step
        except expected(asyncio.TimeoutError) as error:
            if isinstance(error, module.ClientError):
                raise
            raise self.errors.make(self, error_name, "the request has timed out") from error

    def _has_lost_time(self) -> bool:
        """Return whether the call has waited for so long that we must limit it, since `sock_read` can't be shortened.

        A background call needs that limit too, because its total timeout ended with its caller's response. The limit
        also covers the pool's queue and the upload, so a call that has waited gets it only if its body is small.
        """
        is_small = self.body is not None and len(self.body) <= _SMALL_BODY_BYTES
        is_total = self._timeout.sock_read != self.read_timeout_s  # aiohttp enforces that itself, with its own error
        return is_small and not is_total and self.waited_s > (self.read_timeout_s or math.inf) * FLEET_SHARE

    async def close(self) -> None:
        if self.response is not None and not self.response.content.is_eof():
            self.response.close()

    def detach(self) -> Detached:
        request = copy.copy(self.request)
        request.headers = self.request.headers.copy()
        call = _Call(self._sending, request, self._handler)
        call._is_detached = True
        session = self._sending.session

        def keep_cookies(_headers: Headers) -> None:
            if call.response is not None:
                session.cookie_jar.update_cookies(call.response.cookies, request.url)

        return Detached(call, (session,), keep_cookies)
