"""The scope of a client of httpx or httpx2, sync or async.

httpx has no public hook below its authentication and redirects. A class for `transport=` would make it ignore `verify=`
and the proxies of the environment. So we wrap the transport that the private `_transport_for_url` chooses.
"""

from __future__ import annotations

import asyncio
import functools
from types import ModuleType
from typing import Any

from ..._adapters.http.headers import CONDITIONS, Headers
from ..._base.greenlets import refuse, run_to_end
from ..._native import UnsupportedError, encode_headers
from .. import _hooks
from .._hooks.httpx_bodies import MadeStream, OwnStream, bytes_of
from .._hooks.httpx_calls import StreamCall, errors_of, extensions_of
from .._model.bodies import parts_of
from .._model.calls import Errors, Head, Reply
from .._model.content_codings import OF_ENCODED_BODY
from .._model.routes import Route
from .._shield_settings import Shield
from .transports import Passage, Transport, TransportCall
from .wrapping import Wrappers, original_method, replace_attributes


def attach(httpx: ModuleType, client: Any, shield: Shield) -> None:
    if not hasattr(client, "_transport_for_url"):
        raise UnsupportedError(
            f"shield() can't work with {httpx.__name__} {httpx.__version__}, whose client lacks _transport_for_url. "
            "Use another version, or name the origin in peerage.http.upstream()"
        )
    _hooks.require(httpx.__name__.replace("httpx", "httpcore"))
    is_async = isinstance(client, httpx.AsyncClient)
    transport_for_url = original_method(client, "_transport_for_url")
    wrappers = Wrappers(lambda inner: _Wrapper(httpx, inner, shield, is_async=is_async))
    replace_attributes(client, _transport_for_url=lambda url: wrappers.of(transport_for_url(url)))


class _Wrapper:
    """A proxy for one of the client's transports."""

    def __init__(self, httpx: ModuleType, inner: Any, shield: Shield, *, is_async: bool) -> None:
        self.httpx = httpx
        self.inner = inner
        self.is_async = is_async
        is_of_library = isinstance(inner, (httpx.HTTPTransport, httpx.AsyncHTTPTransport))
        self.transport = Transport(shield, inner, is_of_library=is_of_library, is_async=is_async)

    def __getattr__(self, name: str) -> Any:
        return getattr(self.inner, name)

    def handle_request(self, request: Any) -> Any:
        transport = self.transport
        if not transport.leads_to_hook:
            return run_to_end(_Call(self, request).respond())
        with Passage(transport, transport.cover, request.url.raw_path.decode("latin-1")) as passage:
            response = self.inner.handle_request(request)
        if not passage.is_reached:
            run_to_end(transport.invalidate_unseen(request, response))
        return response

    async def handle_async_request(self, request: Any) -> Any:
        if asyncio._get_running_loop() is None:
            refuse()  # reject trio before sending a write whose invalidation could not run
        transport = self.transport
        if not transport.leads_to_hook:
            return await _Call(self, request).respond()
        with Passage(transport, transport.cover, request.url.raw_path.decode("latin-1")) as passage:
            response = await self.inner.handle_async_request(request)
        if not passage.is_reached:
            await transport.invalidate_unseen(request, response)
        return response


class _Call(StreamCall, TransportCall):
    def __init__(self, wrapper: _Wrapper, request: Any) -> None:
        self._inner = wrapper.inner
        self._httpx = wrapper.httpx
        self._sent = request
        self.request = request
        self.transport = wrapper.transport
        self.errors = _errors_of(wrapper.httpx)
        self.is_async = wrapper.is_async
        self.describe(request.method, str(request.url), request.headers.raw, bytes_of(request.stream))

    def read_route(self, *, anew: bool = False) -> Route:
        return self.transport.route

    async def send(self, conditions: Headers) -> Head:
        httpx = self._httpx
        request = self.request
        extensions = self.extensions_to_send()
        self._sent = request
        if conditions or extensions is not request.extensions:
            headers = [*request.headers.raw, *conditions]
            self._sent = httpx.Request(
                self.method, self.url, headers=headers, stream=request.stream, extensions=extensions
            )
            self._sent.read()
        send = self._inner.handle_async_request if self.is_async else self._inner.handle_request
        response = await self.send_below(send, self._sent)
        self.can_flow = not response.is_stream_consumed
        if self.can_flow or isinstance(response.stream, httpx.ByteStream):
            return self.head_of(response, response.status_code, response.headers.raw, response.stream)
        # The transport has read the body itself, so only its decoded form is left.
        headers = [header for header in response.headers.raw if header[0].lower() not in OF_ENCODED_BODY]
        return self.head_of(response, response.status_code, headers, httpx.ByteStream(response.content))

    def is_as_keyed(self) -> bool:
        sent = encode_headers(self._sent.headers.raw)
        is_same = sent[: len(self.headers)] == self.headers and str(self._sent.url) == self.url
        return is_same and {name for name, _ in sent[len(self.headers) :]} <= CONDITIONS and super().is_as_keyed()

    def response_of(self, reply: Reply | None) -> Any:
        httpx = self._httpx
        if reply is not None:
            status, reason, version, headers, body = reply
            stream = _accepted(MadeStream, httpx)(parts_of(body), self.shared_error)
            return httpx.Response(status, headers=headers, stream=stream, extensions=extensions_of(reason, version))
        response = self.response
        if not self.has_reached_hook:
            response.headers = httpx.Headers([*response.headers.raw, (b"Cache-Status", self.cache_status)])
        if self.opened_body is not None and not self.opened_body.is_untouched and not response.is_stream_consumed:
            response.stream = _accepted(OwnStream, httpx)(self.opened_body)
        return response


@functools.cache
def _errors_of(httpx: ModuleType) -> Errors:
    return errors_of(httpx)._replace(unsent=())  # a custom transport may have sent an earlier attempt


@functools.cache
def _accepted(cls: type, httpx: ModuleType) -> type:
    """Return the subclass of one of our streams that this library accepts."""
    return type(cls.__name__, (cls, httpx.SyncByteStream, httpx.AsyncByteStream), {})
