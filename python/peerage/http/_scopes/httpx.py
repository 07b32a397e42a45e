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
from ..._native import UnsupportedError
from .. import _hooks
from .._hooks.httpx_bodies import MadeStream, OwnStream, bytes_of
from .._hooks.httpx_calls import StreamCall, errors_of, extensions_of
from .._model.bodies import parts_of
from .._model.calls import Errors
from .._model.records import lowered
from .._sending.answers import Answer
from .._shield_settings import Shield
from .transports import Transport, TransportCall
from .wrapping import Wrappers, original_method, replace_attributes

_OF_ENCODED_BODY = b"content-encoding", b"content-length"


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
    """Stands for one of the client's transports."""

    def __init__(self, httpx: ModuleType, inner: Any, shield: Shield, *, is_async: bool) -> None:
        self.httpx = httpx
        self.inner = inner
        self.is_async = is_async
        is_of_library = isinstance(inner, (httpx.HTTPTransport, httpx.AsyncHTTPTransport))
        self.transport = Transport(shield, inner, is_of_library=is_of_library, is_async=is_async)

    def __getattr__(self, name: str) -> Any:
        return getattr(self.inner, name)

    def handle_request(self, request: Any) -> Any:
        return run_to_end(self._handle(request))

    async def handle_async_request(self, request: Any) -> Any:
        if asyncio._get_running_loop() is None:
            refuse()  # refuse trio before a write is sent that could not invalidate
        return await self._handle(request)

    async def _handle(self, request: Any) -> Any:
        if self.transport.leads_to_hook:
            target = request.url.raw_path.decode("latin-1")
            return await self.transport.send(request, target, functools.partial(self.send, request))
        return await _Call(self, request).respond()

    async def send(self, request: Any) -> Any:
        return await self.inner.handle_async_request(request) if self.is_async else self.inner.handle_request(request)


class _Call(StreamCall, TransportCall):
    def __init__(self, wrapper: _Wrapper, request: Any) -> None:
        self._wrapper = wrapper
        self._httpx = wrapper.httpx
        self._sent = request
        self.request = request
        self.transport = wrapper.transport
        self.route = wrapper.transport.route
        self.errors = _errors_of(wrapper.httpx)
        self.is_async = wrapper.is_async
        self.method = request.method
        self.url = str(request.url)
        self.headers = lowered(request.headers.raw)
        self.body = bytes_of(request.stream)

    @property
    def can_flow(self) -> bool:
        return not self.response.is_stream_consumed

    async def exchange(self, conditions: Headers, extensions: dict[str, Any]) -> tuple[int, Headers, Any]:
        httpx = self._httpx
        request = self.request
        self._sent = request
        if conditions or extensions is not request.extensions:
            headers = [*request.headers.raw, *conditions]
            self._sent = httpx.Request(
                self.method, self.url, headers=headers, stream=request.stream, extensions=extensions
            )
            self._sent.read()
        response = await self.send_below(functools.partial(self._wrapper.send, self._sent))
        self.response = response
        if not response.is_stream_consumed or isinstance(response.stream, httpx.ByteStream):
            return response.status_code, response.headers.raw, response.stream
        # The transport has read the body itself, so only its decoded form is left.
        headers = [header for header in response.headers.raw if header[0].lower() not in _OF_ENCODED_BODY]
        return response.status_code, headers, httpx.ByteStream(response.content)

    def is_as_keyed(self) -> bool:
        is_same = (
            lowered(self._sent.headers.raw)[: len(self.headers)] == self.headers and str(self._sent.url) == self.url
        )
        added = {name for name, _ in lowered(self._sent.headers.raw)[len(self.headers) :]}
        return is_same and added <= CONDITIONS and super().is_as_keyed()

    def response_of(self, answer: Answer) -> Any:
        httpx = self._httpx
        reply = answer.reply
        if not answer.is_own:
            stream = _accepted(MadeStream, httpx)(parts_of(reply.body), answer.error)
            return httpx.Response(reply.status, headers=reply.headers, stream=stream, extensions=extensions_of(reply))
        response = self.response
        if not self.has_reached_hook:
            response.headers = httpx.Headers([*response.headers.raw, reply.headers[-1]])
        if (body := self.touched_body) is not None and not response.is_stream_consumed:
            response.stream = _accepted(OwnStream, httpx)(body)
        return response


@functools.cache
def _errors_of(httpx: ModuleType) -> Errors:
    return errors_of(httpx)._replace(unsent=())  # a foreign transport may have tried before


@functools.cache
def _accepted(cls: type, httpx: ModuleType) -> type:
    """Return the subclass of one of our streams that this library accepts."""
    return type(cls.__name__, (cls, httpx.SyncByteStream, httpx.AsyncByteStream), {})
