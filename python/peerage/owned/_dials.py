"""The queue of those who open a relay to one worker.

A node keeps only so many connections that have not proven themselves, and drops the oldest for a new one
(native/shell/loop/server.c). Without a queue, a rush of clients would evict its own connections there.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Awaitable, Callable
from typing import TypeVar

from .._native import UnreachableError

DIALS_MAX = 16          # at the same time
STEPS = 10
ATTEMPTS = 3            # the dials of other workers may evict ours

T = TypeVar("T")


class Dials:
    """`patience`: the seconds that one dial may take."""

    def __init__(self, patience: float) -> None:
        self._patience, self._turns = patience, asyncio.Semaphore(DIALS_MAX)
        self._opened_at = self._silent_at = -math.inf

    async def run(self, dial: Callable[[], Awaitable[T]]) -> T:
        """Wait for a turn, however long, unless the worker turns out to answer nobody."""
        clock = asyncio.get_running_loop().time
        came_at = clock()
        async with self._turns:
            for _ in range(ATTEMPTS):
                if self._silent_at >= came_at:
                    break
                try:
                    connection = await dial()
                except UnreachableError:
                    if clock() >= self._opened_at + self._patience:
                        self._silent_at = clock()
                else:
                    self._opened_at = clock()
                    return connection
        raise UnreachableError("the other worker does not answer")


class Deadline:
    """Calls a function after some seconds. It counts in steps, so a long turn of this event loop is not held against
    the other worker."""

    def __init__(self, seconds: float, expire: Callable[[], None]) -> None:
        self._seconds, self._expire = seconds, expire
        self._step(STEPS)

    def _step(self, left: int) -> None:
        if left:
            self._timer = asyncio.get_running_loop().call_later(self._seconds / STEPS, self._step, left - 1)
        else:
            self._expire()

    def cancel(self) -> None:
        self._timer.cancel()
