"""What urllib and urllib3 have in common: both send with `http.client`, and read one of its responses."""

from __future__ import annotations

import http.client
from typing import Any

from ..._adapters.http.headers import Headers
from ..._base.interruptions import expected
from ..._base.warn_once import warn_once
from ..._native import has_body
from .._model.bodies import Body
from .._model.calls import Call, Head, Reply
from .._model.routes import foreign_name
from .http_client_bodies import BrokenFile, MadeFile, SocketBody
from .senders import message_of


class ClientCall(Call):
    """A request whose `send` gets a response of `http.client`, and passes it to `head_of`."""

    low: Any = None  # the `http.client` response, until the caller gets it
    _socket: Any = None
    _sent_lines: tuple[bytes, ...] | list[bytes] = ()

    def watch(self, connection: Any) -> None:
        """Record the header lines that a connection sends, because tracers patch its class, below our hook."""
        lines: list[bytes] = []
        output = getattr(connection, "_output", None)
        if output is None:  # a mock has none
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
        unmatched = self.unmatched_lines(self._sent_lines[1:])
        if not unmatched:
            return unmatched
        given = {(name, value.strip()) for name, value in self.headers}
        return [header for header in unmatched if header not in given]

    def head_of(self, low: Any, headers: Any) -> Head:
        self.low = low
        self._socket = getattr(getattr(getattr(low, "fp", None), "raw", None), "_sock", None)
        # urllib3 keeps each name with its values, and is slow to list them.
        fields = getattr(headers, "_container", None)
        if type(fields) is not dict:
            fields = None
        # Only urllib3 treats "gzip, chunked" as chunked, so we would read the chunk framing instead of the body.
        has_raw_chunks = (
            (fields is None or "transfer-encoding" in fields)
            and not getattr(low, "chunked", True)
            and "chunked" in headers.get("transfer-encoding", "").lower()
        )
        if foreign := foreign_name(type(low), ("http", "botocore")):  # such as vcr's or urllib3-future's
            warn_once(
                f"Responses of the class {type(low).__module__}.{foreign} are throttled but not cached, because a "
                "library has put it in the place of http.client's"
            )
        self.can_read_ahead = self.can_flow = not has_raw_chunks and not foreign
        if self.has_other_timeouts and self._socket is not None:
            self._socket.settimeout(self.body_timeout_s)
        return low.status, low.reason or "", b"HTTP/1.1", headers.items() if fields is None else fields.values()

    def arrived_body(self, length: int | None, needs_content: bool) -> bytes | None:
        """Peek into the buffer of the response's file, without consuming anything."""
        length = self.low.length
        if not length or self._socket is None:
            return b"" if length == 0 else None
        file = self.low.fp
        file.raw._timeout_occurred = True  # so that an empty buffer raises, and does not wait for the socket
        try:
            buffered: bytes = file.peek()
        except expected(OSError):
            return None
        finally:
            file.raw._timeout_occurred = False
        return buffered[:length] if len(buffered) >= length else None

    def open_body(self) -> Body:
        if not self.can_read_ahead:
            return Body()
        return SocketBody(self.low, self._socket, has_body=has_body(self.method, self.low.status))

    def hang_up(self) -> None:
        """Close the connection, if the closing of the response does not do that."""

    async def close(self) -> None:
        if self.low is not None:
            self.low.close()

    def own_low_response(self) -> Any:
        """Return the response of `send` for its caller. Keep no reference, so that dropping it closes it."""
        low = self.low
        self.low = None
        if isinstance(self.opened_body, SocketBody):
            self.opened_body.hand_over(low, self.hang_up)
        return low

    def made_low_response(self, reply: Reply) -> Any:
        """Return a new response of `http.client`."""
        status, reason, _, headers, body = reply
        file: Any = MadeFile(body) if self.shared_error is None else BrokenFile(self.shared_error)
        low: Any = http.client.HTTPResponse(file, method=self.method)
        low.headers = message_of(headers)
        low.msg = low.headers
        low.version = 11
        low.length = len(body) if self.shared_error is None else None
        low.status = status
        low.code = status
        low.reason = reason.decode("latin-1")
        low.chunked = False
        low.will_close = False
        return low
