"""Gets the bodies of an exception's responses for other callers, within a limit of size and of time.

urllib, and requests with `stream=True`, raise while the body is still in the socket, from which only one caller could
read it. So a clone of the `http.client.HTTPResponse` reads ahead, and the bytes that it has consumed are put back in
front of the socket. The response itself keeps its state, and its caller reads the whole body as usual.
"""

from __future__ import annotations

import io
import time
from typing import Any, NamedTuple

from ..._base.interruptions import expected, ignoring
from ..._base.seams import MustWait, Packer

BODY_BYTES_MAX = 256 << 10  # the limit for all responses of one exception together
WIRE_BYTES_MAX = 4 * BODY_BYTES_MAX  # this limit includes the framing of chunks
WAIT_S = 0.25


class Body(NamedTuple):
    content: bytes
    is_whole: bool


UNAVAILABLE = Body(b"", is_whole=False)


class Bodies(Packer):
    """Enforces the limits of size and time for the bodies of one exception."""

    def __init__(self, *, may_wait: bool) -> None:
        self._may_wait = may_wait
        self._deadline: float | None = None  # set by the first read from a socket
        self._room = BODY_BYTES_MAX

    def take(self, content: bytes, is_whole: bool = True) -> bytes:
        """Return as much of a body as fits into the remaining size limit."""
        taken = content[: self._room]
        self._room -= len(taken)
        if not is_whole or len(taken) < len(content):
            self.is_truncated = True
        return taken

    def note_consumable(self) -> None:
        """Note that a body can be read only once."""
        self.has_stream = True

    def take_stream(self, stream: Any) -> bytes:
        """Return as much of an `HTTPResponse` or a `BytesIO` as fits into the limit, and leave the stream unread."""
        if not is_open(stream):
            return self.take(b"")
        file = getattr(stream, "fp", stream)
        if isinstance(file, io.BytesIO):
            return self.take(file.getvalue()[file.tell() :])
        raw = getattr(file, "raw", None)
        if isinstance(raw, _Replay):  # the exception has already left an inner cached function
            return self.take(*raw.body)
        if not hasattr(getattr(raw, "_sock", None), "gettimeout"):
            return self.take(*UNAVAILABLE)
        if not self._may_wait:
            raise MustWait
        if self._deadline is None:
            self._deadline = time.monotonic() + WAIT_S
        return self.take(*_read_ahead(stream, self._deadline))


def is_open(stream: Any) -> bool:
    """Return whether an `HTTPResponse` or a `BytesIO` may still have a body."""
    file = getattr(stream, "fp", stream)
    return file is not None and not file.closed


def has_unread_body(stream: Any) -> bool:
    """Return whether an `HTTPResponse` or a `BytesIO` has unread bytes, which only one reader could consume."""
    return is_open(stream) and getattr(stream, "length", None) != 0


def _read_ahead(response: Any, deadline: float) -> Body:
    recorder = _Recorder(response.fp, deadline)
    twin = io.BufferedIOBase.__new__(type(response))
    vars(twin).update(vars(response), fp=io.BufferedReader(recorder))
    content = bytearray()
    is_whole = False
    try:
        with ignoring(Exception):  # the response's own reader will get the same error
            while len(content) <= BODY_BYTES_MAX and (part := twin.read1(BODY_BYTES_MAX)):
                content += part
            is_whole = len(content) <= BODY_BYTES_MAX and not twin.length
    finally:
        body = Body(bytes(content), is_whole)
        response.fp = io.BufferedReader(_Replay(recorder, body))
    return body


class _Recorder(io.RawIOBase):
    """Reads from a socket's file until a deadline, and records the bytes. Closing this leaves the file open."""

    def __init__(self, file: Any, deadline: float) -> None:
        self.file = file
        self._deadline = deadline
        self.taken = bytearray()
        self.error: OSError | None = None  # a socket reports a reset only once

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        left_s = self._deadline - time.monotonic()
        if left_s <= 0 or len(self.taken) > WIRE_BYTES_MAX:
            raise TimeoutError
        raw = self.file.raw
        timeout_s = raw._sock.gettimeout()
        try:
            raw._sock.settimeout(left_s)
            part = self.file.read1(len(buffer))
        except expected(TimeoutError):
            raw._timeout_occurred = False  # or the file would refuse all further reads
            raise
        except expected(OSError) as error:
            self.error = error
            raise
        finally:
            raw._sock.settimeout(timeout_s)
        self.taken += part
        buffer[: len(part)] = part
        return len(part)


class _Replay(io.RawIOBase):
    """Yields what a recorder has taken from a socket's file, and then the rest of that file."""

    def __init__(self, recorder: _Recorder, body: Body) -> None:
        self._file = recorder.file
        self._sock = recorder.file.raw._sock  # programs look for the socket under this name
        self._taken = io.BytesIO(recorder.taken)
        self._error = recorder.error
        self.body = body

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        if count := self._taken.readinto(buffer):
            return count
        if self._error is not None:
            raise self._error
        part = self._file.read1(len(buffer))
        buffer[: len(part)] = part
        return len(part)

    def fileno(self) -> int:
        return int(self._file.fileno())

    def close(self) -> None:
        super().close()
        self._file.close()
