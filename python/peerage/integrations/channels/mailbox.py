"""The messages of one channel that nobody has received yet."""

from __future__ import annotations

import asyncio
import contextlib
import math
import threading
import time
from collections import deque


class Mailbox:
    """Any thread may put a message, and any event loop may wait for one. `lost` is the message that stands where others
    are missing, if there is one.

    The lock keeps the steps of one change together. `put` needs none, because it only appends."""

    __slots__ = ("groups", "_capacity", "_expiry", "_lock", "_lost", "_messages", "_readers")

    def __init__(self, capacity: int, expiry: float, lost: bytes | None) -> None:
        self.groups: set[str] = set()       # those that this channel is in
        self._capacity, self._expiry, self._lost = capacity, expiry, lost
        self._lock = threading.Lock()
        self._messages: deque[tuple[float, bytes]] = deque()        # when it expires, and what it says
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
        if len(self._messages) >= self._capacity and len(self) >= self._capacity:
            self.miss()
            return False
        self._messages.append((time.monotonic() + self._expiry, message))
        if self._readers:
            self._wake()
        return True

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
        while (message := self.take()) is None:
            reader = asyncio.get_running_loop().create_future()
            self._readers.append(reader)
            if self._messages:              # another thread has put one meanwhile
                self._wake()
            try:
                await reader
            except asyncio.CancelledError:
                if reader in self._readers:
                    self._readers.remove(reader)
                elif self._messages:        # it was woken for a message, which is now the next reader's
                    self._wake()
                raise
        return message

    def _wake(self) -> None:
        with contextlib.suppress(IndexError, RuntimeError):     # nobody waits, or that event loop is closed
            reader = self._readers.popleft()
            loop = reader.get_loop()
            if loop is asyncio._get_running_loop():
                _finish(reader)
            else:
                loop.call_soon_threadsafe(_finish, reader)

    def _drop_expired(self) -> None:
        now, expired = time.monotonic(), False
        while self._messages and self._messages[0][0] < now:
            self._messages.popleft()
            expired = True
        if expired and self._lost is not None:
            self._messages.appendleft((math.inf, self._lost))


def _finish(reader: asyncio.Future[None]) -> None:
    if not reader.done():
        reader.set_result(None)
