"""Coalesces the fetches of one response: each caller offers its request, and only one in the fleet is sent.

`Offer._load` is the way of a miss and of a revalidation.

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
from collections.abc import Callable

from ..._adapters.http.headers import Headers
from ..._base.bounded import BoundedDict
from ..._base.interruptions import expected, ignoring
from ..._cache.loading.steps import UNCOUNTED
from ..._native import FRESH, LOADS, SKIP_LOADS, Error, Hit, LoadTimeout
from .._model.bodies import Body
from .._model.cache_rules import Step
from .._model.calls import Call, Fault
from .._model.entries import Entry
from .._paths.results import Loading
from .._sending import waits
from .._sending.throttling import Limits
from . import adoption, contradictions
from .read_fetch import ReadFetch
from .resources import Resource
from .shared_failures import FetchError, failure_of
from .store import Found, Name, SlowFleetError, found_in

UNLIMITED_WAIT_S = 60.0  # a caller without a timeout waits this long for another caller's silent fetch
PROGRESS_EVERY_S = 0.1
WAITED_S_MIN = 0.1  # a load that has come later than this was another caller's before
GIVE_WAY_S = 0.05  # the longest that a waiter lets those with more time left ask first
LOAD_TIMEOUT_S = 10.0  # the default of that setting
ORIGINS_REMEMBERED = 1024

_slowest_s: dict[str, float] = BoundedDict(ORIGINS_REMEMBERED)  # of the fetches that have succeeded, by origin


class Offer:
    """Offers a call to the fleet, which runs it only if no other caller fetches the same response."""

    fetch: ReadFetch | None = None  # once this caller's own request has ended
    _progress_at = 0.0  # when the fetch began, or last told its waiters of its progress

    def __init__(self, resource: Resource, call: Call, name: Name, limits: Limits, old: Entry | None = None) -> None:
        self._resource = resource
        self._store = resource.store
        self._call = call
        self._name = name
        self._limits = limits
        self._fetch_s = max(sum(filter(None, call.timeouts_s)) + limits.wait_s, UNLIMITED_WAIT_S)
        self._began_at = time.monotonic() - call.waited_s
        self.old = old  # the stored entry that has expired or was refused, if there is one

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

    async def take(self, step: Step) -> Found | None:
        """Carry out a step, and return an entry other than the old one.

        Return None if this caller has made the fetch itself, or has not waited to the end. Raise FetchError if another
        caller's fetch has failed, and LoadTimeout after this caller's timeout.
        """
        if step is Step.FETCH or step is Step.REFRESH:
            return await self._load(step, b"")
        assert self.old is not None
        await self.note_wait()
        node = self._store.node
        if node.enabled or not node.has_redis:
            found = await self._load(step, self.old.token)
            if found is None or found.entry.token != self.old.token:
                return found
        return await self._load_successor(step, self.old)

    async def _load(self, step: Step, refused_token: bytes) -> Found | None:
        name = self._name
        resource = self._resource
        began = time.monotonic()
        with self._store.loading(name.key) as loading:
            found = found_in(await self._ask(loading, step, resource.origin.label, refused_token), name)
            if loading.is_ours and step is Step.FETCH:
                found = await adoption.find(resource, name, self._call)
            self._call.is_repeat = loading.is_ours and step is not Step.REFRESH and self._follows_late(loading, began)
            if found is None and self._call.is_repeat:
                found = await self._await_late_fetch()
            is_news = False
            if found is None and loading.is_ours:
                if refused_token:
                    resource.origin.usage.note("expired")
                self._progress_at = time.monotonic()
                fetch = self.fetch or await self._send(is_awaited=True)
                if fetch.entry is not None:
                    await self._finish(loading, fetch.entry)
                    # The copies of a confirmed response have expired, so their workers ask the owner when they need it.
                    is_news = bool(refused_token) and not fetch.is_confirmed
                elif (found := await self._replace_failed_repeat(fetch)) is None:  # the key keeps its entry
                    loading.fail(FetchError(failure_of(fetch, fits_key=fetch.fits_key())))
                    return None
            if found is not None and loading.is_ours:
                await self._finish(loading, found.entry)
        if is_news or step is Step.REFRESH:
            await self._store.drop_copies(name, self._call, began)
        return found

    def _follows_late(self, loading: Loading, began: float) -> bool:
        """Return whether a load has come to us from a late fetch. Redis does not say why a wait has ended."""
        node = self._store.node
        return loading.is_relief or (not node.enabled and node.has_redis and time.monotonic() - began > WAITED_S_MIN)

    async def _await_late_fetch(self) -> Found | None:
        """Return the entry of the late fetch that this caller is to repeat, or None once that fetch is silent.

        A long download gets several reliefs. If it then stalls, only one of them sends."""
        call = self._call
        key = self._name.key
        while (found := await self._find_late_entry()) is None:
            silence_s = await self._store.silence_s(key, call)
            if silence_s >= (call.capped_s(call.read_timeout_s) or math.inf):  # also if it has received nothing at all
                break
            if silence_s >= self._silence_s_max and await self._store.take_repeat(key, self._silence_s_max):
                break
            await self._sleep(PROGRESS_EVERY_S)
        return found

    async def _replace_failed_repeat(self, fetch: ReadFetch) -> Found | None:
        """If a repeat has failed, drop it for the entry that the late fetch has brought meanwhile, and return that."""
        if not self._call.is_repeat or not fetch.has_failed or fetch.fault is Fault.OTHER:
            return None
        found = await self._find_late_entry()
        if found is None or not found.entry.is_fresh:
            return None
        await fetch.close()
        self._call.incoming = Body()
        self.fetch = None
        return found

    async def _find_late_entry(self) -> Found | None:
        found = await self._find_successor(b"" if self.old is None else self.old.token)
        return found and found._replace(tier="load")

    async def _ask(self, loading: Loading, step: Step, label: bytes, refused_token: bytes = b"") -> Hit | None:
        """Return the value of a key, or None if its load is ours, or this caller does not wait for it any longer."""
        call = self._call
        terms = self._late_s, label, refused_token
        if step is Step.REFRESH or step is Step.SERVE_STALE:
            return await self._ask_promptly(loading, FRESH if step is Step.REFRESH else SKIP_LOADS, terms)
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

    async def _send(self, *, is_awaited: bool) -> ReadFetch:
        await self.note_wait()
        on_progress = self._note_progress if is_awaited else None
        fetch = ReadFetch(self._call, self._limits, self._resource, self._name)
        await fetch.make_entry(self.old, on_progress)
        if fetch.is_unconfirmed:
            await fetch.close()
            self._call.incoming = Body()
            fetch = ReadFetch(self._call, self._limits, self._resource, self._name)
            await fetch.make_entry(self.old, on_progress, is_conditional=False)
        if fetch.sent_at is not None and not fetch.has_failed:
            origin = self._resource.origin_name
            _slowest_s[origin] = max(_slowest_s.get(origin, 0.0), time.time() - fetch.sent_at)
        self.fetch = fetch
        return fetch

    async def _finish(self, loading: Loading, entry: Entry) -> None:
        await contradictions.note_etag(self._resource, self._name, self._call, entry)
        stored_s = entry.stored_s()
        await loading.finish(entry.pack(stored_s), stored_s)

    async def _load_successor(self, step: Step, old: Entry) -> Found | None:
        """Revalidate an entry under a key of its own, in the cases in which the engine has no conditional load.

        Those are processes that share only Redis, and a value in pieces.
        """
        store = self._store
        with store.loading(store.successor_key(self._name, old)) as loading:
            found = found_in(await self._ask(loading, step, UNCOUNTED), self._name)
            if not loading.is_ours:
                return found
            for key in *self._resource.generations.keys, *self._resource.generations.own_keys, self._name.key:
                await store.prefer_redis(key)
            found = await self._find_successor()
            if found is None:
                self._resource.origin.usage.note("expired")
                found = await self._load(Step.REFRESH, b"")
            fetch = self.fetch
            if found is not None:
                await loading.finish(found.entry.pack(0), 0)
            elif fetch is not None and fetch.entry is not None:
                await loading.finish(fetch.entry.pack(0), 0)
            elif fetch is not None:
                loading.fail(FetchError(failure_of(fetch, fits_key=fetch.fits_key())))
            return found

    async def _find_successor(self, refused_token: bytes = b"") -> Found | None:
        """Return the entry that another caller has stored since this one has looked, or None."""
        found = await self._store.find(self._name, self._call, refused_token)
        return None if found is None or (self.old is not None and found.entry.token == self.old.token) else found

    async def revalidate_unseen(self, keep_cookies: Callable[[Headers], None]) -> None:
        """Revalidate an entry in the background, for a caller who has already got the stale response."""
        assert self.old is not None
        age_s = self.old.lifetime.age_s
        try:
            with ignoring(FetchError, Error):
                found = await self.take(Step.SERVE_STALE)
                if found is not None and found.entry.is_shareable and not found.entry.is_fresh:  # our copy was older
                    self.old = found.entry
                    await self.take(Step.SERVE_STALE)
            if self.fetch is not None:
                keep_cookies(self.fetch.headers)
                if self.fetch.has_failed:
                    self._resource.origin.note_hidden_failure(self._name.key, age_s, self.fetch.failure_name())
        finally:
            await self.close()

    async def keep_longer(self, entry: Entry) -> None:
        """Store an entry that `goes_early` again, without a fetch, for as long as the present options can use it."""
        began = time.monotonic()
        with ignoring(FetchError, Error):
            with self._store.loading(self._name.key) as loading:
                await self._ask(loading, Step.REFRESH, UNCOUNTED)
                if loading.is_ours:
                    latest = await self._store.find(self._name, self._call)
                    await self._finish(loading, entry if latest is None else latest.entry)
            await self._store.drop_copies(self._name, self._call, began)

    async def fetch_alone(self) -> ReadFetch:
        """Fetch without waiting for anybody, and store the response if it is news and has not been overtaken."""
        self._resource.origin.usage.note("not_shared")
        fetch = await self._send(is_awaited=False)
        if fetch.entry is not None and fetch.entry.replaces(self.old) and await self._find_successor() is None:
            with ignoring(FetchError, Error):
                await self._load(Step.REFRESH, b"")
        return fetch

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

    async def close(self) -> None:
        """Drop the upstream's response, which its caller does not get."""
        await (self._call if self.fetch is None else self.fetch).close()

    async def _note_progress(self) -> None:
        if time.monotonic() >= self._progress_at + PROGRESS_EVERY_S:
            self._progress_at = time.monotonic()
            await self._store.note_progress(self._name.key, self._fetch_s)
