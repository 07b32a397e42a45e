"""Waits for another caller's fetch of the same response. native/core/http/loads.c decides who asks for what.

A waiter's read timeout must behave as it would on its own connection. So a fetch that has taken 0.1 s refreshes its
note of progress at most ten times a second, and a waiter whose time is over waits on until that note is as old as its
timeout.

The engine gives the load of a late fetch to one waiter, as a relief. Without a read timeout of at most a minute, a
fetch is late after PEER_LOAD_TIMEOUT, or twice the slowest one from its origin. Otherwise, and if a repeat could be
refused and so fail all waiters, it is late only after the sum of its timeouts and the throttle's `wait`. That is at
least a minute, because a more patient waiter may have taken it over. A relief sends nothing while the note is recent.
"""

from __future__ import annotations

import asyncio
import math
import time

from ..._base.bounded import BoundedDict
from ..._base.interruptions import expected
from ..._native import FRESH, LOADS, SKIP_LOADS, Hit, LoadTimeout
from .._model.calls import Call
from .._paths.results import Loading
from .._sending import waits
from .._sending.throttling import Limits
from .resources import Resource
from .store import Name, SlowFleetError

UNLIMITED_WAIT_S = 60.0  # a caller without a timeout waits this long for another caller's silent fetch
PROGRESS_EVERY_S = 0.1
WAITED_S_MIN = 0.1  # a load that has come later than this was another caller's before
GIVE_WAY_S = 0.05  # the longest that a waiter lets those with more time left ask first
LOAD_TIMEOUT_S = 10.0  # the default of that setting
ORIGINS_REMEMBERED = 1024

SERVE_STALE, REVALIDATE, REFRESH = 2, 3, 5  # of `enum http_plan`

_slowest_s: dict[str, float] = BoundedDict(ORIGINS_REMEMBERED)  # of the fetches that have succeeded, by origin


class Waiter:
    """The time that one call has for the fetches of others, and the progress of its own."""

    progress_at = 0.0  # when its fetch began, or last told its waiters of its progress

    def __init__(self, resource: Resource, call: Call, name: Name, limits: Limits) -> None:
        self._resource = resource
        self._store = resource.store
        self._call = call
        self._name = name
        self._limits = limits
        self._fetch_s = max(sum(filter(None, call.timeouts_s)) + limits.wait_s, UNLIMITED_WAIT_S)
        self._began_at = time.monotonic() - call.waited_s

    @property
    def _silence_s_max(self) -> float:
        """After how long without a byte a fetch from this origin seems to hang."""
        load_timeout_s: float = self._store.node.settings.get("load_timeout") or LOAD_TIMEOUT_S
        return min(max(load_timeout_s, 2 * _slowest_s.get(self._resource.origin_name, 0.0)), self._fetch_s)

    @property
    def _late_s(self) -> float:
        """After how long the engine lets a waiter repeat this caller's fetch."""
        ends_soon = (self._call.capped_s(self._call.read_timeout_s) or math.inf) <= UNLIMITED_WAIT_S
        return self._fetch_s if ends_soon or self._limits.are_scarce else self._silence_s_max

    def follows_late(self, loading: Loading, began: float) -> bool:
        """Return whether a load has come to us from a late fetch. Redis does not say why a wait has ended."""
        node = self._store.node
        return loading.is_relief or (not node.enabled and node.has_redis and time.monotonic() - began > WAITED_S_MIN)

    async def await_late_fetch(self, old_token: bytes) -> Hit | None:
        """Return the entry of the late fetch that this caller is to repeat, or None once that fetch is silent.

        A long download gets several reliefs. If it then stalls, only one of them sends."""
        call = self._call
        key = self._name.key
        while (hit := await self._store.find(key, call, old_token)) is None or _has_token(hit, old_token):
            silence_s = await self._store.silence_s(key, call)
            if silence_s >= (call.capped_s(call.read_timeout_s) or math.inf):  # also if it has received nothing at all
                return None
            if silence_s >= self._silence_s_max and await self._store.take_repeat(key, self._silence_s_max):
                return None
            await self._sleep(PROGRESS_EVERY_S)
        return hit

    async def ask(self, loading: Loading, plan: int, label: bytes, refused_token: bytes) -> Hit | None:
        """Return the value of a key, or None if its load is ours, or this caller does not wait for it any longer."""
        call = self._call
        terms = self._late_s, label, refused_token
        if plan in (REFRESH, SERVE_STALE):
            return await self._ask_promptly(loading, FRESH if plan == REFRESH else SKIP_LOADS, terms)
        wait_s = call.read_timeout_s or None
        timeout_s = UNLIMITED_WAIT_S if wait_s is None else wait_s + PROGRESS_EVERY_S
        left_s = timeout_s - call.waited_s
        if not call.has_awaited_fetch:  # only another caller's fetch may time a request out before it is sent
            left_s = max(left_s, waits.LOOKUP_S_MIN)
        while left_s > 0:
            try:
                return await loading.ask(LOADS, left_s, *terms)
            except expected(LoadTimeout):
                pass
            # The time may have gone to a silent worker, and not to a fetch. That must fail no request.
            hit = await self._ask_promptly(loading, SKIP_LOADS, terms)
            if hit is not None or loading.is_ours:
                return hit
            left_s = timeout_s - await self._store.silence_s(self._name.key, call)
        if wait_s is None:
            return None
        raise LoadTimeout

    async def _ask_promptly(self, loading: Loading, flags: int, terms: tuple[float, bytes, bytes]) -> Hit | None:
        try:
            return await loading.ask(LOADS | flags, waits.fleet_s(self._call), *terms)
        except expected(LoadTimeout):
            raise SlowFleetError from None

    def note_duration(self, took_s: float) -> None:
        """Note how long a successful fetch has taken."""
        origin = self._resource.origin_name
        if took_s > _slowest_s.get(origin, 0.0):
            _slowest_s[origin] = took_s

    async def note_wait(self) -> None:
        """Reduce the call's read timeout by the time for which other callers' fetches have received nothing."""
        waited_s = time.monotonic() - self._began_at
        if waited_s - self._call.waited_s > PROGRESS_EVERY_S and self._call.read_timeout_s:
            self._call.has_awaited_fetch = True
            self._call.waited_s = waited_s  # so that the lookup gets no more time than is left
            self._call.waited_s = min(waited_s, await self._store.silence_s(self._name.key, self._call))

    async def give_way(self) -> None:
        """Back off before asking again, so that the waiter with the most time left makes the next fetch."""
        await self._sleep(GIVE_WAY_S * self._call.waited_s / (self._call.read_timeout_s or math.inf))

    async def _sleep(self, delay_s: float) -> None:
        if self._call.is_async:
            await asyncio.sleep(delay_s)
        else:
            time.sleep(delay_s)

    async def note_progress(self) -> None:
        if time.monotonic() >= self.progress_at + PROGRESS_EVERY_S:
            self.progress_at = time.monotonic()
            await self._store.note_progress(self._name.key, self._fetch_s)


def _has_token(hit: Hit, token: bytes) -> bool:
    """Return whether an entry has a token. The engine can't refuse one from Redis or in pieces."""
    return type(hit.value) is tuple and hit.value[-1:] == (token,)
