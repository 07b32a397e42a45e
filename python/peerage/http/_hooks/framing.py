"""Finds the content and the end of an HTTP/1.1 body in the bytes that a socket delivers (RFC 9112, 6 and 7.1).

    SIZE --> DATA --> CHUNK_END --> SIZE ... --> TRAILER --> END

A body with a length, or one that ends with its connection, is a single DATA.
"""

from __future__ import annotations

import enum
import http.client
import math
import re

LINE_BYTES_MAX = 65536  # as in `http.client`
_SIZE = re.compile(rb"[ \t]*([0-9A-Fa-f]+)[ \t]*(?:;|\r?\n)")


class _State(enum.Enum):
    SIZE = enum.auto()
    DATA = enum.auto()
    CHUNK_END = enum.auto()
    TRAILER = enum.auto()
    END = enum.auto()


class Framing:
    """Follows one body. It only looks, because the library parses the same bytes for the caller."""

    def __init__(self, length: int | None, *, is_chunked: bool) -> None:
        self._is_chunked = is_chunked
        self._state = _State.SIZE if is_chunked else _State.END if length == 0 else _State.DATA
        # The bytes that are left of the body, or of its present chunk.
        self._left: float = math.inf if length is None else length
        self._line = bytearray()

    @property
    def is_at_end(self) -> bool:
        return self._state is _State.END

    def feed(self, received: bytes) -> bytes:
        """Return the content in these bytes, without the framing. Empty bytes mean that the connection has ended.

        A body that is cut off or malformed raises `IncompleteRead`.
        """
        if not received:
            if self._state is not _State.TRAILER and (self._is_chunked or self._left != math.inf):
                raise http.client.IncompleteRead(b"")
            self._state = _State.END
        content = []
        at = 0
        while at < len(received) and self._state is not _State.END:
            if self._state is _State.DATA:
                end = int(min(at + self._left, len(received)))
                content.append(received[at:end])
                self._left -= end - at
                if not self._left:
                    self._state = _State.CHUNK_END if self._is_chunked else _State.END
            else:
                end = received.find(b"\n", at) + 1 or len(received)
                self._line += received[at:end]
                self._take_line()
            at = end
        return b"".join(content)

    def _take_line(self) -> None:
        line = self._line
        if len(line) > LINE_BYTES_MAX:
            raise http.client.IncompleteRead(b"")
        if not line.endswith(b"\n"):
            return
        if self._state is _State.TRAILER:
            if not line.strip(b"\r\n"):
                self._state = _State.END
        elif self._state is _State.CHUNK_END and line == b"\r\n":
            self._state = _State.SIZE
        elif self._state is _State.SIZE and (size := _SIZE.match(line)):
            self._left = int(size[1], 16)
            self._state = _State.DATA if self._left else _State.TRAILER
        else:
            raise http.client.IncompleteRead(b"")
        line.clear()
