"""Reads a body of httpx ahead in a thread or task, so that its caller can stop waiting.

httpcore closes a connection whose read has timed out or was cancelled. So the helper's last read goes on after its
caller has the response. That read must not use up the caller's timeout while the caller does something else.
"""

from __future__ import annotations

import abc
import asyncio
import contextvars
import sys
import threading
import time
from collections.abc import Coroutine
from typing import Any

from ..._base import greenlets
from ..._base.interruptions import expected
from .._model.calls import READ_TIMEOUT
from .sockets import shut_down

STOP_S = 1.0  # for how long a caller who closes waits for the thread
LEAST_WAIT_S = 0.01


class Helper(abc.ABC):
    """Runs one coroutine that reads from `network`, a stream of httpcore. A foreign transport has none."""

    def __init__(self, network: Any) -> None:
        self._network = network
        self._waited_s = 0.0  # how long the caller has waited since the last bytes, without its present wait
        self._waiting_since: float | None = None

    @abc.abstractmethod
    def start(self, reading: Coroutine[Any, Any, None]) -> None:
        """Begin to run the coroutine."""

    @abc.abstractmethod
    async def stop(self) -> None:
        """End the reading, and with it the connection."""

    @abc.abstractmethod
    async def _join(self, timeout_s: float | None) -> bool:
        """Wait at most so long, and return whether the reading has ended."""

    async def wait(self, timeout_s: float | None) -> bool:
        """Let the caller wait at most so long, and return whether the reading has ended."""
        self._waiting_since = time.monotonic()
        try:
            return await self._join(timeout_s)
        finally:
            self._waited_s = self._time_used_s()
            self._waiting_since = None

    async def _run(self, reading: Coroutine[Any, Any, None], read: Any) -> None:
        """Await the reading, and meanwhile let `read` replace the method of the network stream."""
        if self._network is None:
            await reading
            return
        self._read = self._network.read
        self._network.read = read
        try:
            await reading
        finally:
            del self._network.read

    async def _read_patiently(self, max_bytes: int, timeout: float | None = None) -> bytes:
        """Read from the network, and time out only when the caller has waited for `timeout`."""
        while True:
            left_s = timeout and max(timeout - self._time_used_s(), LEAST_WAIT_S)
            try:
                reading = self._read(max_bytes, left_s)
                received: bytes = reading if isinstance(reading, bytes) else await reading
            except expected(Exception) as error:
                if type(error).__name__ != READ_TIMEOUT or self._time_used_s() + LEAST_WAIT_S >= (timeout or 0):
                    raise
            else:
                self._waited_s = 0.0
                self._waiting_since = self._waiting_since and time.monotonic()
                return received

    def _time_used_s(self) -> float:
        since = self._waiting_since
        return self._waited_s + (0.0 if since is None else time.monotonic() - since)


class Task(Helper):
    """The helper of an async caller."""

    def start(self, reading: Coroutine[Any, Any, None]) -> None:
        self._task = asyncio.get_running_loop().create_task(self._run(reading, self._read_patiently))
        self._task.add_done_callback(lambda _: reading.close())  # it may be cancelled before its first step

    async def stop(self) -> None:
        self._task.cancel()
        await self._join(None)

    async def _join(self, timeout_s: float | None) -> bool:
        await asyncio.wait([self._task], timeout=timeout_s)
        return self._task.done()


class Thread(Helper):
    """The helper of a sync caller. With gevent it is a greenlet, because a socket belongs to its thread's hub."""

    def start(self, reading: Coroutine[Any, Any, None]) -> None:
        def read(max_bytes: int, timeout: float | None = None) -> bytes:
            return greenlets.run_to_end(self._read_patiently(max_bytes, timeout))

        run = contextvars.copy_context().run
        arguments = greenlets.run_to_end, self._run(reading, read)
        self._runner: Any
        if greenlets.are_used():
            self._runner = sys.modules["gevent"].spawn(run, *arguments)
            self._has_ended = self._runner.ready
        else:
            thread = threading.Thread(target=run, args=arguments, name="peerage-http", daemon=True)
            thread.start()
            self._runner = thread
            self._has_ended = lambda: not thread.is_alive()

    async def stop(self) -> None:
        if not self._has_ended():
            shut_down(self._network.get_extra_info("socket"))
            await self._join(STOP_S)

    async def _join(self, timeout_s: float | None) -> bool:
        self._runner.join(timeout_s)
        return bool(self._has_ended())
