"""What urllib and urllib3 have in common: both send with `http.client`, and read one of its responses."""

from __future__ import annotations

import http.client
from typing import Any

from ..._adapters.http.headers import Headers
from ..._base.warn_once import warn_once
from ..._native import encode_headers, has_body
from .._model.calls import Call, encoded
from .._model.records import Reply
from .._model.routes import foreign_name
from .._sending.answers import Answer
from .http_client_bodies import BrokenFile, MadeFile, SocketBody
from .senders import message_of

# The library makes these headers from parts of the request that are in the key.
_AUTOMATIC_HEADERS = {b"host", b"accept-encoding", b"user-agent", b"content-length", b"transfer-encoding"}


class ClientCall(Call):
    """A request whose `send` gets a response of `http.client`, and passes it to `reply_of`."""

    low: Any = None  # that response, until its caller has it
    _socket: Any = None
    _sent_lines: tuple[bytes, ...] | list[bytes] = ()

    def watch(self, connection: Any) -> None:
        """Record the lines that a connection sends. Tracers patch its class, which is below the hook."""
        lines: list[bytes] = []
        output = getattr(connection, "_output", None)
        if output is None or not self.may_be_stored:  # a mock has none
            return

        def record_and_output(line: bytes) -> None:
            lines.append(line)
            output(line)

        connection._output = record_and_output
        self._sent_lines = lines

    @staticmethod
    def unwatch(connection: Any) -> None:
        vars(connection).pop("_output", None)

    def added_headers(self) -> Headers:
        given = {(name, value.strip()) for name, value in self.headers}
        parts = (line.partition(b":") for line in self._sent_lines[1:])
        sent = [(name.lower(), value.strip()) for name, _, value in parts]
        return [header for header in sent if header not in given and header[0] not in _AUTOMATIC_HEADERS]

    def reply_of(self, low: Any, headers: Any) -> Reply:
        self.low = low
        self._socket = getattr(getattr(getattr(low, "fp", None), "raw", None), "_sock", None)
        # Only urllib3 takes "gzip, chunked" for chunks, so what we would read is not the body.
        has_raw_chunks = "chunked" in headers.get("transfer-encoding", "").lower() and not getattr(low, "chunked", True)
        if foreign := foreign_name(type(low), ("http", "botocore")):  # such as vcr's or urllib3-future's
            warn_once(
                f"Responses of the class {type(low).__module__}.{foreign} are throttled but not cached, because a "
                "library has put it in the place of http.client's"
            )
        self.can_read_ahead = not has_raw_chunks and not foreign
        if self.can_read_ahead:
            self.incoming = SocketBody(low, self._socket, has_body=has_body(self.method, low.status))
        if self.has_other_timeouts and self._socket is not None:
            self._socket.settimeout(self.body_timeout_s)
        return Reply(low.status, encoded(low.reason or ""), b"HTTP/1.1", encode_headers(headers.items(), False))

    def hang_up(self) -> None:
        """Close the connection, if the closing of the response does not do that."""

    async def close(self) -> None:
        if self.low is not None:
            self.low.close()

    def own_low_response(self) -> Any:
        """Return the response of `send` for its caller. We forget it, so that dropping it closes it."""
        low = self.low
        self.low = None
        if isinstance(self.incoming, SocketBody):
            self.incoming.hand_over(low, self.hang_up)
        return low

    def made_low_response(self, answer: Answer) -> Any:
        """Return a new response of `http.client`."""
        reply = answer.reply
        file: Any = MadeFile(reply.body) if answer.error is None else BrokenFile(answer.error)
        low: Any = http.client.HTTPResponse(file, method=self.method)
        low.headers = message_of(reply.headers)
        low.msg = low.headers
        low.version = 11
        low.length = len(reply.body) if answer.error is None else None
        low.status = reply.status
        low.code = reply.status
        low.reason = reply.reason.decode("latin-1")
        low.chunked = False
        low.will_close = False
        return low
