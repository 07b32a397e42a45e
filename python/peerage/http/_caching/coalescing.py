"""Waits for another caller's slow fetch of the same response. native/core/http/waits.h has the times.

A waiter's read timeout must behave as it would on its own connection. So after 0.1 s, a fetch publishes a progress
record, at most ten times a second. A waiter whose timeout has passed keeps waiting until that record is as old as the
timeout. A *relief* (a waiter chosen to repeat a late fetch) sends nothing while the record is recent.
"""

from __future__ import annotations

import asyncio
import math
import time

from ..._base.bounded import BoundedDict
from ..._base.interruptions import expected, ignoring
from ..._native import FRESH, SKIP_LOADS, Error, Hit, LoadTimeout
from .._sending import waits
from .._sending.fetch import Fetch
from .store import STORED_S_MAX, Question, Store, changed

PROGRESS_EVERY_S = 0.1
GIVE_WAY_S = 0.05  # the longest backoff, which lets waiters with more time left ask first
ORIGINS_REMEMBERED = 1024

slowest_s: dict[str, float] = BoundedDict(ORIGINS_REMEMBERED)  # the slowest successful fetch of each origin


class Waiter(Fetch):
    @property
    def store(self) -> Store:
        store: Store = self.call.front.stores[self.call.is_async]
        return store

    async def wait_on(self, question: Question) -> object:
        """Go on waiting for a fetch after a first timeout, and return what `Store.load` does."""
        call = self.call
        while True:
            # An unresponsive worker, rather than a fetch, may have caused the timeout. That must not fail the request.
            try:
                answer = await self.store.load(changed(question, call.fleet_s, SKIP_LOADS))
            except expected(LoadTimeout):
                raise Error("the other workers have not answered in time") from None
            if answer is not None:
                return answer
            left_s = call.silence_s - await self._silence_s()
            if left_s <= 0:
                break
            try:
                return await self.store.load(changed(question, left_s))
            except expected(LoadTimeout):
                pass
        if call.read_timeout_s is None:
            return None
        raise LoadTimeout

    async def await_late_fetch(self, old_token: bytes) -> Hit | None:
        """Wait for the late fetch that this caller is to repeat. Return its entry, or None once the fetch stalls.

        Several waiters may be chosen to repeat a long download. If it then stalls, only one of them sends a request."""
        call = self.call
        while (hit := await self.store.find(call.key, call, old_token)) is None or _has_token(hit, old_token):
            silence_s = await self._silence_s()
            if silence_s >= (call.capped_s(call.read_timeout_s) or math.inf):  # also if it has received nothing at all
                return None
            if silence_s >= call.hang_s and await self._take_repeat():
                return None
            await self._sleep(PROGRESS_EVERY_S)
        return hit

    async def note_wait(self) -> None:
        """Reduce the call's read timeout by the time for which other callers' fetches have received nothing."""
        call = self.call
        if waited_s := call.unnoted_wait_s:
            call.has_awaited_fetch = True
            call.waited_s = waited_s  # so that the lookup gets no more time than is left
            call.waited_s = min(waited_s, await self._silence_s())

    async def give_way(self) -> None:
        """Back off before asking again, so that the waiter with the most time left makes the next fetch."""
        await self._sleep(GIVE_WAY_S * self.call.waited_s / (self.call.read_timeout_s or math.inf))

    async def note_progress(self) -> None:
        """Tell the callers that wait for the entry that its fetch has just received bytes."""
        call = self.call
        if call.is_awaited and time.monotonic() >= call.progress_at + PROGRESS_EVERY_S:
            call.progress_at = time.monotonic()
            with ignoring(Error):
                ttl_s = min(call.fetch_s, STORED_S_MAX)
                await self.store.add(self.store.key_beside(b"p", call.key), True, ttl_s, waits.LOOKUP_S_MIN, FRESH)

    async def _silence_s(self) -> float:
        """Return how long ago a fetch of the entry has last received something."""
        hit = await self.store.find_anywhere(self.store.key_beside(b"p", self.call.key), self.call.fleet_s)
        return math.inf if hit is None else hit.age_ms / 1000

    async def _take_repeat(self) -> bool:
        """Return whether this caller may repeat a stalled fetch. If so, no other caller may do that for a while."""
        key = self.store.key_beside(b"p", self.call.key) + b"r"
        with ignoring(Error):
            return await self.store.add(key, True, self.call.hang_s, waits.healthy_s(self.store.node))
        return True

    async def _sleep(self, delay_s: float) -> None:
        if self.call.is_async:
            await asyncio.sleep(delay_s)
        else:
            time.sleep(delay_s)


def _has_token(hit: Hit, token: bytes) -> bool:
    """Return whether an entry has this token. The engine can't filter by token in Redis or in a chunked value."""
    return type(hit.value) is tuple and hit.value[-1:] == (token,)
