"""The bodies of httpx and httpcore, which are streams of raw parts.

If we read ahead or track a body, its response gets a new stream, which yields the same parts and closes the original.
"""

from __future__ import annotations

import asyncio
import collections
import math
from collections.abc import AsyncIterator, Iterable, Iterator
from typing import Any

from ..._base.greenlets import run_to_end
from ..._base.interruptions import expected
from .._model.bodies import Body, Progress
from .httpx_helpers import Helper, Task, Thread


def bytes_of(stream: Any) -> bytes | None:
    """Return the bytes of a stream, or None if reading it would use it up."""
    cls = type(stream)
    is_bytes = cls.__name__ == "ByteStream" and cls.__module__.startswith(("httpx", "httpcore"))
    return b"".join(stream) if is_bytes else None


class StreamBody(Body):
    """The body in the stream of a response with these extensions."""

    _iterator: Any = None  # the stream's iterator, once we have begun to read
    _helper: Helper | None = None  # the helper, while it may be reading
    _wants_more = True  # the helper may begin another read

    def __init__(self, stream: Any, extensions: dict[str, Any], *, is_async: bool) -> None:
        self._stream = stream  # the original stream, while it is open
        self._extensions = extensions
        self._is_async = is_async
        self._parts: collections.deque[bytes] = collections.deque()  # read ahead, and not yet passed on

    @property
    def is_untouched(self) -> bool:
        """Whether the response can keep its stream."""
        return self._iterator is None and self._helper is None and not self.is_followed

    # Reading ahead.

    async def read_ahead(self, bytes_max: float, wait_s: float = math.inf, on_wait: Progress | None = None) -> None:
        if wait_s == math.inf or bytes_of(self._stream) is not None:
            await super().read_ahead(bytes_max, math.inf, on_wait)
            if self.is_whole:
                await self.close()  # closing later would cost an async caller a task
            return
        network = self._extensions.get("network_stream")
        is_shared = self._extensions.get("http_version", b"HTTP/1.1") not in (b"HTTP/1.0", b"HTTP/1.1")
        if is_shared or not (self._is_async or (network and network.get_extra_info("socket"))):
            return  # the helper's read could not be interrupted, or its timeout would fail multiplexed requests
        if on_wait is not None:
            await on_wait()
        self._helper = (Task if self._is_async else Thread)(network)
        self._helper.start(self._read_as_helper(bytes_max))
        try:
            if await self._helper.wait(wait_s):
                self._helper = None
        finally:
            self._wants_more = False

    async def _read_as_helper(self, bytes_max: float) -> None:
        while self._wants_more and self.error is None and not self.is_whole and self.bytes_ahead <= bytes_max:
            await self._read_part_ahead(math.inf)

    async def _read_part_ahead(self, wait_s: float) -> None:
        try:
            part = await self._read_part()
        except expected(Exception) as error:
            self.error = error
            return
        if part is not None:
            self._parts.append(part)
            self.bytes_ahead += len(part)

    async def _read_part(self) -> bytes | None:
        if self._iterator is None:
            self._iterator = aiter(self._stream) if self._is_async else iter(self._stream)
        part: bytes | None = await anext(self._iterator, None) if self._is_async else next(self._iterator, None)
        self.is_whole = part is None
        return part

    def content(self) -> bytes:
        return b"".join(self._parts)

    def stream_for_caller(self) -> MadeStream | OwnStream:
        """Return a stream with the same parts as the original. The stream of a finished body bypasses this object."""
        if self._stream is not None or not self.is_whole:
            return OwnStream(self)
        return MadeStream(map(collections.deque.popleft, [self._parts] * len(self._parts)), None)  # frees each part

    # The caller's reads.

    async def next_part(self) -> bytes | None:
        """Return the next part, or None at the end. As in httpcore, an error or a cancellation closes the body."""
        if self._stream is None and self.is_whole:
            return self._parts.popleft() if self._parts else None
        watcher = self.watcher
        watcher.note_reading(is_reading=True)
        try:
            part = await self._read_on()
        except GeneratorExit:
            raise
        except BaseException as error:
            await self.close(error if isinstance(error, Exception) else None)
            raise
        watcher.note_reading(is_reading=False)
        if part is None:
            await self.close()
        else:
            watcher.note_part(part)
        return part

    async def _read_on(self) -> bytes | None:
        if not self._parts and self._helper is not None:
            await self._helper.wait(None)
            self._helper = None
        if self._parts:
            return self._parts.popleft()
        if self.error is not None:
            raise self.error
        return None if self.is_whole else await self._read_part()

    async def close(self, error: Exception | None = None) -> None:
        """Release the connection, and then call the functions of `on_end`."""
        try:
            await self._close_stream()
        finally:
            if self.is_followed:
                await self.end(error)

    async def _close_stream(self) -> None:
        helper = self._helper
        stream = self._stream
        self._helper = None
        self._stream = None
        try:
            if helper is not None:
                await helper.stop()
        finally:  # anyio cancels each wait of a cancelled caller
            if self._is_async and hasattr(stream, "aclose"):
                await stream.aclose()
            elif hasattr(stream, "close"):
                stream.close()

    @property
    def is_closed(self) -> bool:
        return self._stream is None


class OwnStream:
    """The stream of the upstream's response, for a sync or an async client."""

    def __init__(self, body: StreamBody) -> None:
        self._body = body

    def __iter__(self) -> Iterator[bytes]:
        while (part := run_to_end(self._body.next_part())) is not None:
            yield part

    async def __aiter__(self) -> AsyncIterator[bytes]:
        while (part := await self._body.next_part()) is not None:
            yield part

    def close(self) -> None:
        if not self._body.is_closed:
            run_to_end(self._body.close())

    async def aclose(self) -> None:
        if not self._body.is_closed:
            await asyncio.shield(self._body.close())  # anyio would cancel each of its steps again


class MadeStream:
    """The stream of a response that peerage has made. A shared failure may end in an error."""

    def __init__(self, parts: Iterable[bytes], error: Exception | None) -> None:
        self._parts = parts
        self._error = error

    def __iter__(self) -> Iterator[bytes]:
        yield from self._parts
        if self._error is not None:
            raise self._error

    async def __aiter__(self) -> AsyncIterator[bytes]:
        for part in self._parts:
            yield part
        if self._error is not None:
            raise self._error
