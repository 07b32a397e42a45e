"""The scope of a session of requests. It wraps what `get_adapter` returns, so it also covers adapters mounted later."""

from __future__ import annotations

import functools
import sys
from collections.abc import Callable
from types import ModuleType
from typing import Any

from ..._adapters.http.headers import CONDITIONS, Headers
from ..._base.greenlets import run_to_end
from ..._base.interruptions import expected
from ..._native import decode_headers, encode_headers
from .. import _hooks
from .._caching import background
from .._hooks.http_client_bodies import MadeFile
from .._model.bodies import Body
from .._model.calls import READ_TIMEOUT, Errors, Head, Reply, whole_body
from .._model.routes import Route
from .._shield_settings import Shield
from .environment import RememberedSettings
from .transports import Passage, Transport, TransportCall
from .wrapping import Wrappers, original_method, replace_attributes

_OF_ENCODED_BODY = "content-encoding", "content-length"
_ERROR_NAMES = "ConnectionError", READ_TIMEOUT, "ConnectTimeout", "SSLError", "ProxyError", "ChunkedEncodingError"


def attach(requests: ModuleType, session: Any, shield: Shield) -> None:
    _hooks.require("urllib3")
    get_adapter = original_method(session, "get_adapter")
    close = original_method(session, "close")
    wrappers = Wrappers(lambda inner: _Adapter(requests, inner, shield))

    def get_shielded_adapter(url: str) -> _Adapter:
        inner = get_adapter(url)
        return wrappers.of(inner._inner if type(inner) is _Adapter else inner)  # our proxy may have been mounted

    close_later = functools.partial(background.closing_later(lambda _: close()), session)
    merge = RememberedSettings(requests, session, original_method(session, "merge_environment_settings"))
    replace_attributes(session, get_adapter=get_shielded_adapter, close=close_later, merge_environment_settings=merge)


class _Adapter:
    """A proxy for one of the session's adapters. It forwards all other attributes to that adapter."""

    _requests: ModuleType
    _inner: Any
    _transport: Transport

    def __init__(self, requests: ModuleType, inner: Any, shield: Shield) -> None:
        is_of_library = isinstance(inner, requests.adapters.HTTPAdapter)
        transport = Transport(shield, inner, is_of_library=is_of_library, is_async=False)
        vars(self).update(_requests=requests, _inner=inner, _transport=transport)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._inner, name)

    def __setattr__(self, name: str, value: Any) -> None:
        setattr(self._inner, name, value)

    def send(self, request: Any, **options: Any) -> Any:
        transport = self._transport
        if transport.leads_to_hook:
            with Passage(transport, transport.cover, request.path_url) as passage:
                response = self._inner.send(request, **options)
            if not passage.is_reached:
                run_to_end(transport.invalidate_unseen(request, response))
        else:
            response = run_to_end(_Call(self, request, options).respond())
        response.connection = self  # Digest authentication resends the request through this attribute
        return response


class _Content(Body):
    """The body of a foreign adapter's response. It may be decoded already, so it is read as a whole or not at all."""

    def __init__(self, response: Any) -> None:
        self._response = response

    async def _read_part_ahead(self, wait_s: float) -> None:
        try:
            self.bytes_ahead = len(self.content())
        except expected(Exception) as error:
            self.error = error
        else:
            self.is_whole = True

    def content(self) -> bytes:
        return self._response.content or b""  # requests caches the content


class _Call(TransportCall):
    """A request through an adapter that may do its own I/O."""

    def __init__(self, adapter: _Adapter, request: Any, options: dict[str, Any]) -> None:
        self._adapter = adapter
        self._request = request
        self._options = options
        self._response: Any = None
        self.transport = adapter._transport
        self.errors = _errors_of(adapter._requests.exceptions)
        self.describe(request.method, request.url, request.headers.items(), whole_body(request.body))
        self.can_read_ahead = not options.get("stream")

    def read_route(self, *, anew: bool = False) -> Route:
        return self.transport.route.adding(repr([self._options.get(name) for name in ("verify", "cert", "proxies")]))

    @property
    def timeouts_s(self) -> tuple[float | None, ...]:
        timeout = self._options.get("timeout")
        pair = timeout[::-1] if isinstance(timeout, tuple) and len(timeout) == 2 else (timeout, timeout)
        return tuple(each if isinstance(each, (int, float)) and each > 0 else None for each in pair)

    def reads_all(self) -> bool:
        return True

    async def send(self, conditions: Headers) -> Head:
        sent = self._request
        options = self._options
        if conditions:
            sent = sent.copy()
            sent.headers.update({name.decode(): value for name, value in conditions})
        if self.waited_s:
            options = options | {"timeout": (self.shortened_s(self.timeouts_s[1]), self.head_timeout_s)}
        response = await self.send_below(self._adapter._inner.send, sent, **options)
        self._response = response
        self.can_flow = self.can_read_ahead
        fields = [field for field in response.headers.items() if field[0].lower() not in _OF_ENCODED_BODY]
        return response.status_code, response.reason or "", b"HTTP/1.1", fields

    def open_body(self) -> Body:
        return _Content(self._response)

    async def close(self) -> None:
        if getattr(self._response, "raw", None) is not None:
            self._response.close()

    def is_as_keyed(self) -> bool:
        sent = getattr(self._response, "request", None) or self._request  # an adapter may have sent a copy of its own
        headers = [header for header in encode_headers(sent.headers.items()) if header[0] not in CONDITIONS]
        is_same = sent.url == self.url and headers == [each for each in self.headers if each[0] not in CONDITIONS]
        return is_same and super().is_as_keyed()

    def response_of(self, reply: Reply | None) -> Any:
        if (error := self.incoming.error if reply is None else self.shared_error) is not None:
            raise error
        if reply is None:
            headers = self._response.headers
            if not self.has_reached_hook:
                ours = self.cache_status.decode()
                headers["Cache-Status"] = ", ".join(filter(None, (headers.get("Cache-Status"), ours)))
            return self._response
        status, reason, _, fields, body = reply
        low = sys.modules["urllib3"].HTTPResponse(
            MadeFile(body), decode_headers(fields), status, reason=reason.decode("latin-1"), preload_content=False
        )
        return self._adapter._requests.adapters.HTTPAdapter.build_response(self._adapter._inner, self._request, low)


@functools.cache
def _errors_of(errors: ModuleType) -> Errors:
    def maker(cls: Any) -> Callable[[_Call, str], Exception]:
        return lambda call, text: cls(text, request=call._request)

    return Errors(
        transport=(errors.RequestException,),
        local=(errors.InvalidURL, errors.InvalidSchema, errors.MissingSchema),
        unsent=(),
        makers={name: maker(getattr(errors, name)) for name in _ERROR_NAMES},
    )
