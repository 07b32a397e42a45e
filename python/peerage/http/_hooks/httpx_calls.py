"""What httpx and httpcore have in common: how a request is sent, and the names of their errors."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

from .._model.calls import Call, Errors, Head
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


def extensions_of(reason: bytes, version: bytes) -> dict[str, object]:
    """Return the extensions of a response that peerage makes."""
    extensions = {"http_version": version or b"HTTP/1.1", "network_stream": NO_SOCKET}
    if reason:
        extensions["reason_phrase"] = reason
    return extensions


class StreamCall(Call):
    """A request of httpx or httpcore. Its `response` has a stream of raw parts."""

    request: Any
    response: Any = None
    stream: Any = None  # the response's stream, until we have closed it
    _reads_all: bool | None = None
    _timeouts: dict[str, float | None] | None = None  # the timeouts that `extensions_to_send` has substituted

    @property
    def timeouts_s(self) -> tuple[float | None, ...]:
        timeouts = self.request.extensions.get("timeout", {})
        return tuple(map(timeouts.get, ("read", "connect", "write", "pool")))

    def reads_all(self) -> bool:
        if self._reads_all is None:
            self._reads_all = not senders.arguments_of_send(senders.HTTPX).get("stream", True)
        return self._reads_all

    def extensions_to_send(self) -> dict[str, Any]:
        extensions: dict[str, Any] = self.request.extensions
        if not self.has_other_timeouts:
            return extensions
        timeouts = {name: self.shortened_s(each) for name, each in extensions.get("timeout", {}).items()}
        self._timeouts = timeouts | {name: self.capped_s(timeouts.get(name)) for name in ("connect", "read")}
        return {**extensions, "timeout": self._timeouts}

    def head_of(self, response: Any, status: int, headers: Iterable[Any], stream: Any) -> Head:
        self.response = response
        self.stream = stream
        if self._timeouts is not None:
            self._timeouts["read"] = self.body_timeout_s
        said = response.extensions
        return status, said.get("reason_phrase", b""), said.get("http_version", b""), headers

    def open_body(self) -> StreamBody:
        return StreamBody(self.stream, self.response.extensions, is_async=self.is_async)

    async def close(self) -> None:
        if self.stream is not None:
            body = self.opened_body or self.open_body()
            self.stream = None
            await body.close()
