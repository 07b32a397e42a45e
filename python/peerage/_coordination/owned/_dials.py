"""Limits how many relay connections this worker opens to another worker at the same time.

A node keeps only so many connections that have not proven themselves, and drops the oldest for a new one
(native/shell/loop/server.c). Without a queue, a rush of clients would evict its own connections there.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Awaitable, Callable
from typing import TypeVar

from ..._native import UnreachableError

DIALS_MAX = 16  # the most connection attempts at the same time
STEPS = 10  # `expire_after` counts its time in this many steps
ATTEMPTS = 3  # tries for one connection, because those of other workers may evict ours

T = TypeVar("T")


class Dials:
    """Queues the connection attempts (dials) to one worker. `patience` is the seconds that one attempt may take."""

    def __init__(self, patience: float) -> None:
        self._patience = patience
        self._turns = asyncio.Semaphore(DIALS_MAX)
        self._opened_at = -math.inf
        self._silent_at = -math.inf

    async def run(self, dial: Callable[[], Awaitable[T]]) -> T:
        """Wait for a turn, call `dial`, and return its connection.

        The wait has no limit, but raises UnreachableError as soon as the worker turns out to answer nobody.
        """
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


async def expire_after(seconds: float, expire: Callable[[], None]) -> None:
    """Call a function after some seconds. They are counted in steps, so a long turn of this event loop is not held
    against the other worker."""
    for _ in range(STEPS):
        await asyncio.sleep(seconds / STEPS)
    expire()
