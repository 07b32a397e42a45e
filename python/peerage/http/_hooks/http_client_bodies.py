"""The body of a response of `http.client`, which urllib and urllib3 read.

We never read through that response. We read the file below it, and keep the bytes as they were sent. The response then
gets a new file, which gives those bytes first. So its library parses all chunks itself, and raises its own errors.

Our reads are limited by the socket's timeout, so they need no thread. The time that we have waited without receiving
anything is subtracted from the caller's next timeout.
"""

from __future__ import annotations

import collections
import http.client
import io
import math
import ssl
import time
from collections.abc import Callable
from typing import Any

from ..._base.greenlets import run_to_end
from ..._base.interruptions import expected, is_interruption
from .._model.bodies import PART_BYTES, Body, Progress
from .framing import Framing
from .sockets import NO_SOCKET

LEAST_WAIT_S = 0.001  # a timeout of 0 would give another error than the library's


class SocketBody(Body):
    """The body of the response `low`. It keeps no reference to `low`, which must be collected when it is dropped."""

    # This is an error that our read has hit, and that the caller has not seen yet.
    _unpassed_error: Exception | None = None
    _silent_s = 0.0  # for how long we have kept the caller waiting since the last bytes

    def __init__(self, low: Any, sock: Any, *, has_body: bool) -> None:
        self.file = low.fp
        self.socket = sock
        self._framing = Framing(low.length if has_body else 0, is_chunked=has_body and low.chunked)
        self._received: collections.deque[bytes] = collections.deque()  # read ahead, with framing
        self._parts: list[bytes] = []  # the content of those bytes
        self.is_whole = self._framing.is_at_end

    # Reading ahead.

    async def read_ahead(self, bytes_max: float, wait_s: float = math.inf, on_wait: Progress | None = None) -> None:
        if wait_s == math.inf or self.socket is not None:  # a read of a mock's file could not be interrupted
            await super().read_ahead(bytes_max, wait_s, on_wait)

    async def _read_part_ahead(self, wait_s: float) -> None:
        began = time.monotonic()
        is_our_limit = wait_s != math.inf and wait_s < (self._timeout_s() or math.inf)
        try:
            received = self._within(wait_s, self._receive) if is_our_limit else self._receive()
        except expected(Exception) as error:
            if self._was_only_silence(error):
                self._silent_s = time.monotonic() - began
                self.error = None if is_our_limit else error
            else:
                self.error = self._unpassed_error = error
            return
        self._silent_s = 0.0
        if received:
            self._received.append(received)
        try:
            self._parts.append(self._content_of(received))
        except expected(http.client.IncompleteRead) as error:  # the library finds the same fault in those bytes
            self.error = error
        else:
            self.bytes_ahead += len(self._parts[-1])

    def content(self) -> bytes:
        return b"".join(self._parts)

    def _receive(self) -> bytes:
        received: bytes = self.file.read1(PART_BYTES)
        return received

    def _content_of(self, received: bytes) -> bytes:
        content = self._framing.feed(received)
        self.is_whole = self._framing.is_at_end
        return content

    def _timeout_s(self) -> float | None:
        if self.socket is None:
            return None
        timeout_s: float | None = getattr(self.socket, "socket", self.socket).gettimeout()  # pyOpenSSL wraps one
        return timeout_s

    def _within(self, wait_s: float, read: Callable[[], bytes]) -> bytes:
        timeout_s = self._timeout_s()
        self.socket.settimeout(wait_s)
        try:
            return read()
        finally:
            self.socket.settimeout(timeout_s)

    def _was_only_silence(self, error: Exception) -> bool:
        """Return whether a read has only timed out. That loses no byte, so the file is made usable again."""
        is_timeout = isinstance(error, TimeoutError) and error.errno is None
        if self.socket is None or not (is_timeout or isinstance(error, ssl.SSLWantReadError)):
            return False
        self.file.raw._timeout_occurred = False
        return True

    # The caller's reads.

    def hand_over(self, low: Any, hang_up: Callable[[], None]) -> None:
        """Prepare `low` for its caller. `hang_up` closes its connection."""
        if self._received or self._unpassed_error or self._silent_s or self.is_followed:
            if self.is_followed:
                self.watcher.note_part(self.content())
            self._parts.clear()
            low.fp = io.BufferedReader(_OwnFile(self, hang_up))

    def next_bytes(self) -> bytes | None:
        """Return the next bytes from the socket, or None if a non-blocking socket has none."""
        watcher = self.watcher
        watcher.note_reading(is_reading=True)
        try:
            return self._received.popleft() if self._received else self._read_on()
        except Exception as error:
            if self.is_followed and not is_interruption(error) and not isinstance(error, ssl.SSLWantReadError):
                run_to_end(self.end(error))
            raise
        finally:
            watcher.note_reading(is_reading=False)

    def _read_on(self) -> bytes | None:
        if (error := self._unpassed_error) is not None:
            self._unpassed_error = None
            raise error
        silent_s = self._silent_s
        self._silent_s = 0.0
        if silent_s and (timeout_s := self._timeout_s()):
            received = self._within(max(timeout_s - silent_s, LEAST_WAIT_S), self._receive)
        else:
            received = self._receive()
        if not received and self._timeout_s() == 0:
            return None
        if self.is_followed:
            self._follow(received)
        return received

    def _follow(self, received: bytes) -> None:
        try:
            self.watcher.note_part(self._content_of(received))
        except expected(http.client.IncompleteRead) as error:
            run_to_end(self.end(error))
        if self.is_whole:
            run_to_end(self.end())


class _OwnFile(io.RawIOBase):
    """Replaces the raw file of the upstream's response, and exposes the real socket."""

    def __init__(self, body: SocketBody, hang_up: Callable[[], None]) -> None:
        self._body = body
        self._hang_up = hang_up
        self._sock = body.socket
        self._rest = io.BytesIO()  # what is left of the bytes that the body has given last

    @property
    def _timeout_occurred(self) -> bool:
        """Whether the socket's last read has timed out. A caller resets this to go on reading after a timeout."""
        return bool(self._body.file.raw._timeout_occurred)

    @_timeout_occurred.setter
    def _timeout_occurred(self, has_occurred: bool) -> None:
        self._body.file.raw._timeout_occurred = has_occurred

    def readable(self) -> bool:
        return True

    def fileno(self) -> int:
        return int(self._body.file.fileno())

    def readinto(self, buffer: Any) -> int | None:
        if count := self._rest.readinto(buffer):
            return count
        received = self._body.next_bytes()
        if received is None:
            return None
        self._rest = io.BytesIO(received)
        return self._rest.readinto(buffer)

    def close(self) -> None:
        if self.closed:
            return
        super().close()
        self._body.file.close()
        if self._body.is_followed:
            self._hang_up()
            run_to_end(self._body.end())


class MadeFile(io.BytesIO):
    """The body of a response that peerage has built. It also stands in for the socket and the file layers above it."""

    _sock = NO_SOCKET

    @property
    def raw(self) -> MadeFile:
        return self

    fp = raw  # callers reach the socket of urllib3's response as `_fp.fp.raw._sock`

    def makefile(self, *_: object) -> io.BufferedReader:
        return io.BufferedReader(self)


class BrokenFile(MadeFile):
    """The body of a shared failure, which has broken off with this error."""

    def __init__(self, error: Exception) -> None:
        super().__init__()
        self._error = error

    def read(self, _size: int | None = -1) -> bytes:
        raise self._error

    def readinto(self, _buffer: Any) -> int:
        raise self._error
