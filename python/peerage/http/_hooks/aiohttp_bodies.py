"""The body of a response of aiohttp, which the event loop feeds into a `StreamReader`.

To read ahead, we wait until the reader's buffer has the body, and consume nothing. To track a body, we switch its
reader to a subclass. The reader's state stays the same, but a read then waits for the `on_end` callbacks. Before the
caller goes on, a write must have invalidated its paths, and the circuit breaker must know of any error.
"""

from __future__ import annotations

import asyncio
import collections
import contextvars
import functools
import math
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

from ..._base.interruptions import expected, is_interruption
from .._model.bodies import Body, Progress

NO_PROTOCOL = SimpleNamespace(
    connected=True, _reading_paused=False, pause_reading=lambda: None, resume_reading=lambda **_: None
)
_LIMITS = "_high_water", "_high_water_chunks"  # the reader pauses its connection above either limit
_READS = "read", "readany", "readchunk", "readuntil", "wait_eof"  # all other coroutines call one of these
_CLOSED_BY_CALLER = ("Connection closed",)  # the arguments of the error that `close` and `release` leave in the reader

_running: set[asyncio.Task[None]] = set()


def content_in(reader: Any) -> bytes:
    return b"".join(getattr(reader, "_buffer", ()))  # the reader of an empty body has no buffer


class ReaderBody(Body):
    arrives_unread = True
    _ending: asyncio.Task[None] | None = None
    _held_error: Exception | None = None  # an error that came while we kept the caller from reading the bytes before it

    def __init__(self, reader: Any) -> None:
        self._reader = reader
        self._was_broken = reader.exception() is not None

    # Reading ahead.

    async def read_ahead(self, bytes_max: float, wait_s: float = math.inf, on_wait: Progress | None = None) -> None:
        reader = self._reader
        self._look()
        if self.is_whole or self.error is not None:
            return
        limits = {name: getattr(reader, name) for name in _LIMITS if hasattr(reader, name)}
        for name, limit in limits.items():
            setattr(reader, name, max(limit, bytes_max))
        try:
            if reader._protocol._reading_paused:
                reader._protocol.resume_reading()
            await super().read_ahead(bytes_max, wait_s, on_wait)
        finally:
            for name, limit in limits.items():
                setattr(reader, name, limit)

    async def _read_part_ahead(self, wait_s: float) -> None:
        reader = self._reader
        if reader.total_bytes == self.bytes_ahead and not reader.is_eof() and reader.exception() is None:
            alarm = asyncio.get_running_loop().call_later(wait_s, self._wake)
            try:
                await reader._wait("read")
            except expected(Exception) as error:  # the reader raises it again for its caller
                self.error = error
                return
            finally:
                alarm.cancel()
        self._look()

    def _wake(self) -> None:
        waiter = self._reader._waiter
        if waiter is not None and not waiter.done():
            waiter.set_result(None)

    def _look(self) -> None:
        self.bytes_ahead = getattr(self._reader, "total_bytes", 0)
        self.error = self._reader.exception()
        self.is_whole = self.error is None and self._reader.is_eof()

    def content(self) -> bytes:
        return content_in(self._reader)

    # The caller's reads.

    async def hand_over(self) -> None:
        """Prepare the reader for its caller."""
        reader = self._reader
        if self.is_followed:
            self.watcher.note_part(self.content())
            self._look()
            if self.is_whole or self.error is not None:
                await self.end(self.error)
        # A reader raises its error even if it has unread bytes. Without our delay, the caller would have read them.
        if reader.exception() is not None and not self._was_broken and not reader.is_eof():
            self._held_error = reader.exception()
            reader._exception = None
            reader._protocol = NO_PROTOCOL
        elif not self.is_followed:
            return
        # The loop feeds the reader in the context of the connection's first user.
        self._context = contextvars.copy_context()
        reader._buffer = _Buffer(reader._buffer)
        reader._buffer.body = self
        reader.__class__ = _followed_class(reader.__class__)

    def end_soon(self, error: Exception | None = None) -> None:
        """Start a task that calls the functions of `on_end`, for code that can't await."""
        loop = self._reader._loop
        if self._ending is None and self.is_followed and not loop.is_closed():
            self._ending = self._context.run(loop.create_task, self.end(error))
            _running.add(self._ending)
            self._ending.add_done_callback(_running.discard)

    async def await_endings(self) -> None:
        if self._ending is not None and not self._ending.done():
            await asyncio.wait([self._ending])  # the callbacks continue if the caller is cancelled

    async def wait(self, wait_for_bytes: Callable[[], Any]) -> None:
        """Wait for the reader, whose buffer is empty."""
        if self._held_error is not None:
            self._reader.set_exception(self._held_error)
            raise self._held_error
        try:
            await wait_for_bytes()
        except Exception as error:  # the total timeout does not go through `set_exception`
            if not is_interruption(error) and not isinstance(error, RuntimeError):  # raised for concurrent reads
                self.end_soon(error)
            await self.await_endings()
            raise
        await self.await_endings()


class _Buffer(collections.deque[bytes]):
    """The buffer of a tracked reader. It carries our state, because the reader's class has `__slots__`."""

    body: ReaderBody


@functools.cache
def _followed_class(base: Any) -> type:
    class StreamReader(base):  # type: ignore[misc]
        __slots__ = ()

        def feed_data(self, data: bytes, *size: int) -> Any:
            self._buffer.body.watcher.note_part(data)
            return super().feed_data(data, *size)

        def feed_eof(self) -> None:
            self._buffer.body.is_whole = True
            self._buffer.body.end_soon()
            super().feed_eof()

        def set_exception(self, exc: Exception, *cause: object) -> None:
            self._buffer.body.end_soon(None if exc.args == _CLOSED_BY_CALLER else exc)
            super().set_exception(exc, *cause)

        async def _wait(self, func_name: str) -> None:
            await self._buffer.body.wait(functools.partial(super()._wait, func_name))

    for name in _READS:
        setattr(StreamReader, name, _followed_read(getattr(base, name)))
    return StreamReader


def _followed_read(read: Callable[..., Any]) -> Callable[..., Any]:
    async def read_after_endings(reader: Any, *arguments: Any, **options: Any) -> Any:
        body = reader._buffer.body
        watcher = body.watcher
        watcher.note_reading(is_reading=True)
        try:
            await body.await_endings()
            return await read(reader, *arguments, **options)
        finally:
            watcher.note_reading(is_reading=False)

    return functools.wraps(read)(read_after_endings)
