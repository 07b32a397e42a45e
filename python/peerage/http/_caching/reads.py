"""Answers a read that this process has no fresh response for.

`cache_rules.next_step` says what the caller does, and `Offer.take` does it. A caller who has fetched gets the
upstream's own response. After a failure, a stale response may take its place.
"""

from __future__ import annotations

import math

from ..._adapters.http.headers import value_of
from ..._base.interruptions import expected, ignoring
from ..._native import Error, LoadTimeout, headers_without, is_unmodified
from .._model import cache_rules
from .._model.cache_rules import Reply, Step, Unstored
from .._model.cache_status import HIT, CacheStatus, bypassed
from .._model.calls import READ_TIMEOUT, WAITED_TOO_LONG, Call, Fault
from .._model.entries import Entry
from .._sending.answers import Answer, not_cached_answer, stored_answer
from .._sending.fetch import Fetch
from .._sending.throttling import Limits
from . import background, inflated_bodies
from .coalescing import Offer
from .read_fetch import ReadFetch
from .resources import Resource
from .shared_failures import Failure, FetchError
from .store import Found, Name

STEPS_MAX = 4  # a miss may find an expired entry, and a revalidation a later one that has expired too

Directives = dict[bytes, int | None]


class Read:
    """Finds the response for one caller's read. `asked` has the `Cache-Control` directives of its request."""

    def __init__(self, resource: Resource, call: Call, name: Name, limits: Limits, asked: Directives) -> None:
        self._resource = resource
        self._store = resource.store
        self._origin = resource.origin
        self._call = call
        self._name = name
        self._limits = limits
        self._asked = asked
        self._cache_control = value_of(call.headers, b"cache-control") if asked else b""
        self._offer = Offer(resource, call, name, limits)

    async def answer(self, found: Found | None, *, has_conditions: bool) -> Answer:
        """Return the caller's answer, or raise its library's error. `found` is the entry that this process has."""
        try:
            if self._asked or has_conditions:
                return await self._as_asked(found, has_conditions=has_conditions)
            return await self._coalesced(found)
        except GeneratorExit:
            raise
        except BaseException:
            await self._offer.close()
            raise

    async def _as_asked(self, found: Found | None, *, has_conditions: bool) -> Answer:
        """Return the answer to a request with directives or conditions of its own."""
        found = found or await self._store.find(self._name, self._call)
        if found is not None and found.tier == "local" and self._step_for(found) in (Step.REVALIDATE, Step.SERVE_STALE):
            found = await self._store.find(self._name, self._call, found.entry.token) or found
        step = self._step_for(found)
        if found is not None and step is Step.HIT and (entry := self._as_conditions_ask(found.entry, has_conditions)):
            return self._stored_answer(entry, HIT)
        if b"only-if-cached" in self._asked:
            return not_cached_answer(self._call)
        if has_conditions and not self._refuses(found and found.entry):
            fetch = Fetch(self._call, self._limits)  # the caller keeps a copy of its own, so its 304 is for it alone
            with self._origin.sending(fetch):
                await fetch.run([])
            return fetch.answer(bypassed("conditional"))
        return await self._coalesced(found)

    def _step_for(self, found: Found | None) -> Step:
        return cache_rules.next_step(None if found is None else found.entry.lifetime, self._cache_control)

    def _stored_answer(self, entry: Entry, status: CacheStatus) -> Answer:
        return stored_answer(self._call, entry.reply, *entry.lifetime[:2], status)

    def _refuses(self, entry: Entry | None) -> bool:
        """Return whether the request's directives rule a stored response out."""
        asked = self._asked
        return b"no-cache" in asked or (
            bool(asked) and entry is not None and not cache_rules.accepts(self._cache_control, entry.lifetime)
        )

    def _as_conditions_ask(self, entry: Entry, has_conditions: bool) -> Entry | None:
        """Return a fresh entry as the caller gets it, or None if it can't tell what the caller's conditions mean."""
        reply = entry.reply
        if not has_conditions or reply.status != 200:
            return entry
        lowered = cache_rules.lowered(reply.headers)
        if not is_unmodified(self._call.headers, lowered):
            return entry if cache_rules.has_validator(lowered) else None
        headers = headers_without(reply.headers, {b"content-length"})
        return entry._replace(reply=Reply(304, b"Not Modified", reply.version, headers))

    async def _coalesced(self, found: Found | None, *, is_repeat: bool = False) -> Answer:
        """Return the best answer that one fetch for all callers can give.

        The waiters who outlast a timeout share one further fetch. After that, each fetches for itself.
        """
        failure = None
        try:
            found = await self._take_steps(found)
        except FetchError as error:
            failure = error.failure
        except expected(LoadTimeout):
            failure = Failure(READ_TIMEOUT, read_timeout_s=math.inf, text=WAITED_TOO_LONG)
        except expected(Error):  # no trouble of the cache may fail a request
            failure = Failure()
        if self._offer.fetch is not None:
            return await self._own_answer(self._offer.fetch)
        if failure is None and found is not None and found.entry.is_servable:
            status = CacheStatus(forward=self._why_forwarded(), is_collapsed=True) if found.tier == "load" else HIT
            entry = found.entry
            if found.tier == "local" and entry.is_fresh:
                entry = entry._replace(reply=inflated_bodies.for_caller(entry.reply, self._call, self._resource))
            return self._stored_answer(entry, status)
        if failure is not None and await self._is_concerned_by(failure):
            return await self._shared_failure(failure)
        if failure is not None and failure.read_timeout_s is not None and not is_repeat:
            await self._offer.give_way()
            return await self._coalesced(found, is_repeat=True)
        return await self._own_answer(await self._offer.fetch_alone())

    async def _is_concerned_by(self, failure: Failure) -> bool:
        if failure.read_timeout_s is not None:
            with ignoring(Error):
                await self._offer.note_wait()
        return failure.concerns(self._call, self._limits)

    async def _take_steps(self, found: Found | None) -> Found | None:
        """Return the entry that the caller's steps lead to, or None. It may have fetched on the way."""
        offer = self._offer
        asked = self._cache_control
        for _ in range(STEPS_MAX):
            if found is not None and found.entry.goes_early:
                await offer.keep_longer(found.entry)
            step = cache_rules.next_step(None if found is None else found.entry.lifetime, asked)
            if step is Step.HIT:
                return found
            offer.old = None if found is None else found.entry
            if step is Step.FETCH_ALONE:
                return None
            if step is Step.SERVE_STALE and self._resource.options.background and self._revalidate_in_background():
                return found
            later = await offer.take(step)
            if later is None:
                return found if step is Step.SERVE_STALE else None
            if step is Step.REFRESH:
                return later._replace(tier="load")
            if step is Step.FETCH:
                asked = b""
            elif later.tier == "load":
                offer.old = later.entry
                return later
            found = later
        return None

    def _revalidate_in_background(self) -> bool:
        """Start a revalidation in the background if there is room for one, and return True.

        Return False if this caller must revalidate, because its library can't send the request later.
        """
        key = self._name.key
        if not background.has_room_for(key):
            return True
        detached = self._call.detach()
        if detached is None:
            return False
        detached.call.cap_s = self._call.cap_s
        offer = Offer(self._resource, detached.call, self._name, self._limits, self._offer.old)
        start = background.start_task if self._call.is_async else background.start_thread
        start(key, lambda: offer.revalidate_unseen(detached.keep_cookies), detached.owners)
        return True

    def _why_forwarded(self) -> str:
        """Return why the upstream was asked, for `Cache-Status`."""
        old = self._offer.old
        if self._refuses(old):
            return "request"
        return "stale" if old is not None and old.reply.status else "uri-miss"

    async def _own_answer(self, fetch: ReadFetch) -> Answer:
        answer = None
        if fetch.has_failed and fetch.fault is not Fault.OTHER:
            answer = await self._stale_answer(fetch.failure_name())
        if answer is None:
            answer = fetch.answer_as(self._why_forwarded())
        return answer

    async def _shared_failure(self, failure: Failure) -> Answer:
        answer = await self._stale_answer(failure.name)
        if answer is None:
            status = CacheStatus(forward=self._why_forwarded(), is_collapsed=True, detail=Unstored.STATUS.value)
            answer = failure.answer(self._call, status)
        return answer

    async def _stale_answer(self, failure: str) -> Answer | None:
        """Return the stored response if it may hide a failure. It is looked up again, since a write may have come."""
        old = self._offer.old
        if old is None or self._refuses(old) or not old.hides_failure:
            return None
        found = None
        with ignoring(Error):
            key, _ = await self._store.entry_key(self._resource.generations, self._name.digest, self._call)
            found = await self._store.find(self._name._replace(key=key), self._call)
        if found is None or not found.entry.hides_failure:
            return None
        await self._offer.close()
        self._origin.note_hidden_failure(self._name.key, found.entry.lifetime.age_s, failure)
        return self._stored_answer(found.entry, CacheStatus(forward="stale", detail="stale-if-error"))
