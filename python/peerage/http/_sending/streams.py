"""Lets a streaming body hold its request's throttle slots, and settles the request's cost when the body ends.

    what happens to the body          the circuit breaker counts    `used` is asked
    it ends, or is closed after       a success                     yes
      a part
    it breaks                         a failure                     yes
    it is closed before any part,     nothing                       yes
      or is collected
    nobody reads it for IDLE_S        nothing                       no, and the body stays readable

Only the body refers to its `Stream`, so both are collected with the caller's response.
"""

from __future__ import annotations

import os
import time
import weakref

from ..._adapters.http.headers import Headers
from ..._base import greenlets
from ..._base.interruptions import expected, is_interruption
from ..._native import is_event_stream
from ..._throttles._slots import FAILED, NEITHER, SUCCEEDED
from .._model.bodies import Body, Watcher
from .._model.calls import Fault
from .._model.content_codings import Decoder
from .._model.event_streams import Events
from .._model.views import ResponseView
from .throttling import Limits

IDLE_S = 60.0
CHECK_EVERY_S = 1.0
KEPT_BYTES_MAX = 8_000_000  # the most bytes kept for the option `used`, unless the body is an event stream


class Stream(Watcher):
    """Holds the slots of one streaming body, and the part of that body that the option `used` will see."""

    _is_open = False

    def __init__(self, limits: Limits, headers: Headers) -> None:
        self._call = limits.call
        self._limits = limits
        self._headers = headers
        self._events = Events() if is_event_stream(headers) else None
        self._decoder = Decoder(headers)
        self._kept = bytearray()
        self._keeps = limits.settles  # it turns false once the body is of no use for `used`
        self._has_part = False
        self._idle_since: float | None = time.monotonic()  # None: its caller waits for a part

    def follow(self, body: Body) -> None:
        """Keep the slots until this body ends."""
        self._is_open = True
        body.watcher = self
        body.on_end(self._end)
        _idle_watch.add(self)

    def end_if_idle(self) -> bool:
        """Free the slots if nobody reads the body, and return whether the stream has ended by now."""
        since = self._idle_since
        if since is not None and time.monotonic() >= since + IDLE_S and self._close():
            self._limits.leave_nowait(NEITHER)
        return not self._is_open

    def __del__(self) -> None:
        if self._close():
            self._settle()
            self._limits.leave_nowait(NEITHER)

    def note_reading(self, *, is_reading: bool) -> None:
        self._idle_since = None if is_reading else time.monotonic()

    def note_part(self, part: bytes) -> None:
        if part:
            self._has_part = True
            if self._keeps:
                self._keep(part)

    def _keep(self, part: bytes) -> None:
        if self._events is None:
            self._kept += part
            if len(self._kept) > KEPT_BYTES_MAX:
                self._kept.clear()
                self._keeps = False
            return
        try:
            self._events.feed(self._decoder.decode(part))
        except expected(ValueError):
            self._keeps = False

    async def _end(self, error: Exception | None) -> None:
        if not self._close():
            return
        self._settle()
        errors = self._call.errors
        if error is not None:
            is_broken = not is_interruption(error) and errors.fault_of(error) is Fault.UPSTREAM
            await self._limits.leave(FAILED if is_broken else NEITHER, errors.name_of(error), is_aborted=True)
        elif self._call.incoming.is_whole:
            await self._limits.leave(SUCCEEDED)
        elif self._call.is_async:
            await self._limits.leave(SUCCEEDED if self._has_part else NEITHER, is_aborted=True)
        else:  # a library's finalizer may be the caller, and it must not wait
            self._limits.leave_nowait(SUCCEEDED if self._has_part else NEITHER)

    def _close(self) -> bool:
        """Mark the stream as closed, and return whether it was still open.

        Two threads may both get True, but the slots count only the first.
        """
        was_open = self._is_open
        self._is_open = False
        return was_open

    def _settle(self) -> None:
        if self._limits.settles:
            body = bytes(self._kept)
            self._limits.settle(ResponseView(self._call, self._call.status, self._headers, body, self._events))


class _IdleWatch:
    """One thread that looks for idle streams. It runs only while a stream is open."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self._lock = greenlets.real_lock()
        self._streams: list[weakref.ref[Stream]] = []
        self._is_running = False

    def add(self, stream: Stream) -> None:
        reference = weakref.ref(stream)
        with self._lock:
            self._streams.append(reference)
            must_start = not self._is_running
            self._is_running = True
        if must_start:
            try:
                greenlets.start_thread("streams", self._run)
            except expected(RuntimeError):  # a later stream tries again
                self._is_running = False

    def _run(self) -> None:
        sleep = greenlets.Wakeup().wait
        while True:
            sleep(CHECK_EVERY_S)
            with self._lock:
                streams = self._streams
                self._streams = []
            streams = list(filter(_stays_open, streams))
            with self._lock:
                self._streams += streams
                if not self._streams:
                    self._is_running = False
                    return


def _stays_open(reference: weakref.ref[Stream]) -> bool:
    stream = reference()
    return stream is not None and not stream.end_if_idle()


_idle_watch = _IdleWatch()
os.register_at_fork(after_in_child=_idle_watch.reset)
