"""What httpx and httpcore have in common: how a request is sent, and the names of their errors."""

from __future__ import annotations

import abc
from collections.abc import Callable
from typing import Any

from ..._adapters.http.headers import Headers
from .._model.calls import Call, Errors
from .._model.records import Reply
from . import senders
from .httpx_bodies import StreamBody
from .sockets import NO_SOCKET

_ERROR_NAMES = (
    "ReadError ReadTimeout ConnectError ConnectTimeout WriteError WriteTimeout PoolTimeout ProxyError "
    "RemoteProtocolError LocalProtocolError UnsupportedProtocol"
).split()


def errors_of(module: Any) -> Errors:
    def maker(cls: type[Exception]) -> Callable[[Call, str], Exception]:
        return lambda _call, text: cls(text)

    return Errors(
        transport=(module.TimeoutException, module.NetworkError, module.ProtocolError, module.ProxyError),
        local=(module.PoolTimeout, module.UnsupportedProtocol, module.LocalProtocolError),
        unsent=(module.ConnectError, module.ConnectTimeout, module.PoolTimeout, module.UnsupportedProtocol),
        makers={name: maker(getattr(module, name)) for name in _ERROR_NAMES},
    )


def extensions_of(reply: Reply) -> dict[str, object]:
    """Return the extensions of a response that peerage makes."""
    extensions = {"http_version": reply.version or b"HTTP/1.1", "network_stream": NO_SOCKET}
    if reply.reason:
        extensions["reason_phrase"] = reply.reason
    return extensions


class StreamCall(Call):
    """A request of httpx or httpcore. Its `response` has a `stream` of raw parts."""

    request: Any
    response: Any = None
    _reads_all: bool | None = None

    @property
    def timeouts_s(self) -> tuple[float | None, ...]:
        timeouts = self.request.extensions.get("timeout", {})
        return tuple(map(timeouts.get, ("read", "connect", "write", "pool")))

    def reads_all(self) -> bool:
        if self._reads_all is None:
            self._reads_all = not senders.arguments_of_send(senders.HTTPX).get("stream", True)
        return self._reads_all

    @abc.abstractmethod
    async def exchange(self, conditions: Headers, extensions: dict[str, Any]) -> tuple[int, Headers, Any]:
        """Send the request, set `response`, and return its status, its headers and its stream."""

    async def send(self, conditions: Headers) -> Reply:
        extensions = self.request.extensions
        if self.has_other_timeouts:
            timeouts = {name: self.shortened_s(each) for name, each in extensions.get("timeout", {}).items()}
            timeouts |= {name: self.capped_s(timeouts.get(name)) for name in ("connect", "read")}
            extensions = {**extensions, "timeout": timeouts}
        status, headers, stream = await self.exchange(conditions, extensions)
        if self.has_other_timeouts:
            extensions["timeout"]["read"] = self.body_timeout_s
        said = self.response.extensions
        self.incoming = StreamBody(stream, said, is_async=self.is_async)
        return Reply(status, said.get("reason_phrase", b""), said.get("http_version", b""), headers)

    @property
    def touched_body(self) -> StreamBody | None:
        """The body of the upstream's response, if that response needs a new stream."""
        body = self.incoming
        return body if isinstance(body, StreamBody) and not body.is_untouched else None

    async def close(self) -> None:
        if isinstance(self.incoming, StreamBody):
            await self.incoming.close()
