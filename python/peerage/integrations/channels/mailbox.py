"""The messages of one channel that nobody has received yet."""

from __future__ import annotations

import asyncio
import contextlib
import math
import threading
import time
from collections import deque
from collections.abc import Callable

GRACE_S = 1.0           # a burst arrives faster than any consumer reads
BURST_MAX = 10_000


class Mailbox:
    """Any thread may put a message, and any event loop may wait for one. `lost` is the message that stands where others
    are missing, if there is one.

    A live consumer loses messages only when `capacity` of them have waited for GRACE_S, or BURST_MAX wait. Then
    `dropped` is called. Without a consumer, `capacity` is the limit.

    The lock keeps the steps of one change together. `put` needs none, because it only appends."""

    __slots__ = ("groups", "live_until", "_capacity", "_dropped", "_expiry", "_lock", "_lost", "_messages", "_readers")

    def __init__(self, capacity: int, expiry: float, lost: bytes | None, dropped: Callable[[], object] = bool) -> None:
        self.groups: set[str] = set()       # those that this channel is in
        self.live_until = -math.inf         # so long it counts as having a consumer
        self._capacity, self._expiry, self._lost, self._dropped = capacity, expiry, lost, dropped
        self._lock = threading.Lock()
        self._messages: deque[tuple[float, bytes]] = deque()        # when it came, and what it says
        self._readers: deque[asyncio.Future[None]] = deque()

    @property
    def is_awaited(self) -> bool:
        return bool(self._readers)

    def __len__(self) -> int:
        with self._lock:
            self._drop_expired()
            return len(self._messages)

    def put(self, message: bytes) -> bool:
        """False if it is full. This message is lost then."""
        if len(self._messages) >= self._capacity and self._is_full():
            self.miss()
            return False
        self._messages.append((time.monotonic(), message))
        if self._readers:
            self._wake()
        return True

    def _is_full(self) -> bool:
        with self._lock:
            self._drop_expired()
            count, now = len(self._messages), time.monotonic()
            if count < self._capacity or now >= self.live_until:
                return count >= self._capacity
            if 0 < self._capacity <= count < BURST_MAX and not self._has_waited(self._capacity - 1, now - GRACE_S):
                return False
        self._dropped()
        return True

    def _has_waited(self, place: int, since: float) -> bool:
        came, message = self._messages[place]
        if message is self._lost:       # it has no time
            return place > 0 and self._has_waited(place - 1, since)
        return came < since

    def miss(self) -> None:
        """Messages are missing here."""
        with self._lock:
            if self._lost is None or (self._messages and self._messages[-1][1] is self._lost):
                return
            self._messages.append((math.inf, self._lost))
        self._wake()

    def expire(self) -> None:
        with self._lock:
            self._drop_expired()

    def take(self) -> bytes | None:
        with self._lock:
            self._drop_expired()
            return self._messages.popleft()[1] if self._messages else None

    async def get(self) -> bytes:
        self.live_until = math.inf
        while (message := self.take()) is None:
            reader = asyncio.get_running_loop().create_future()
            self._readers.append(reader)
            if self._messages:              # another thread has put one meanwhile
                self._wake()
            try:
                await reader
            except asyncio.CancelledError:      # the consumer ends, or this wait had a time limit
                if reader in self._readers:
                    self._readers.remove(reader)
                elif self._messages:        # it was woken for a message, which is now the next reader's
                    self._wake()
                if not self._readers:
                    self.live_until = time.monotonic() + GRACE_S
                raise
        return message

    def _wake(self) -> None:
        with contextlib.suppress(IndexError):       # nobody waits
            wake(self._readers.popleft())

    def _drop_expired(self) -> None:
        now, expired = time.monotonic(), False
        while self._messages and self._messages[0][0] + self._expiry < now:
            self._messages.popleft()
            expired = True
        if expired and now < self.live_until:
            self._dropped()
        if expired and self._lost is not None:
            self._messages.appendleft((math.inf, self._lost))


def wake(waiter: asyncio.Future[None]) -> None:
    """From any thread."""
    loop = waiter.get_loop()
    if loop is asyncio._get_running_loop():
        _finish(waiter)
    else:
        with contextlib.suppress(RuntimeError):     # it is closed
            loop.call_soon_threadsafe(_finish, waiter)


def _finish(reader: asyncio.Future[None]) -> None:
    if not reader.done():
        reader.set_result(None)
