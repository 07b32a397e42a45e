"""Notices that a server is stopping, although requests keep its process alive.

Most workers end after their last request, so their stop is final (`ServerAdapter.is_stopping`). But a program that runs
a server itself may go on when that server returns. Such a process is only *winding down*, and only for as long as it is
held up: by the server, by a blocked event loop, or by threads that it must join.
"""

from __future__ import annotations

import asyncio
import contextlib
import weakref

from ... import _native
from ._recognition import server_frames
from ._servers import SERVERS
from ._servers.base import Frames, StopCheck
from ._stacks import place_of, search

# Python waits for threads in these functions, at its exit and at the end of `asyncio.run`.
JOINING = {("threading", "_shutdown"), ("asyncio.runners", "close"), ("asyncio.base_events", "_do_shutdown")}


class Stops:
    """Tells whether the server of this worker is stopping. Any thread may ask."""

    def __init__(self) -> None:
        self._checks: list[StopCheck] = []  # one check for each server that was running at the last `learn`
        self._has_begun = False  # a server of this process has begun to stop
        self._loop: weakref.ref[asyncio.AbstractEventLoop] | None = None  # cleared once it runs after SIGTERM
        self._has_asked_loop = False

    def learn(self, frames: Frames) -> None:
        """Note the servers that run now."""
        self._checks = [check for server in SERVERS if (check := server.stop_check(frames))]

    def watch_loop(self, loop: asyncio.AbstractEventLoop) -> None:
        """Note the server's event loop. While a request blocks it, the server does not learn of a signal."""
        with contextlib.suppress(TypeError):  # this kind of loop has no weak references
            self._loop = weakref.ref(loop)
        self._has_asked_loop = False
        self.learn(server_frames())

    def is_final(self) -> bool:
        """Return whether this worker has been told to end its process."""
        return _native.Node.is_sigterm_pending() or any(server.is_stopping() for server in SERVERS)

    def is_winding_down(self) -> bool:
        """Return whether the server's shutdown is being held up, after which the process may continue."""
        if self._is_loop_blocked():
            return True
        if self._checks and not self._is_server_stopping():
            return False
        if not (self._checks or self._has_begun):
            return False
        self._has_begun = True
        self.learn(server_frames())
        if self._checks:
            return self._is_server_stopping()
        return bool(search(lambda stack: any(place_of(frame) in JOINING for frame in stack)))

    def _is_server_stopping(self) -> bool:
        return any(check() for check in self._checks)

    def _is_loop_blocked(self) -> bool:
        """Return whether SIGTERM has arrived, and the server's event loop has run no callback since."""
        reference = self._loop
        loop = reference() if reference else None
        if not (loop and loop.is_running() and _native.Node.watch_sigterm()):
            return False
        if not self._has_asked_loop:
            self._has_asked_loop = True
            with contextlib.suppress(RuntimeError):  # the loop has been closed
                loop.call_soon_threadsafe(self._forget_loop)
        return True

    def _forget_loop(self) -> None:
        self._loop = None


stops = Stops()
