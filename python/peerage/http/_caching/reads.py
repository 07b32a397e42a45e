"""Carries out the steps of an exchange that concern the store. native/core/http/exchange.h describes each."""

from __future__ import annotations

import math
import time
from collections.abc import Callable
from typing import Any

from ..._adapters.http.headers import Headers, value_of
from ..._base.interruptions import expected, ignoring
from ..._base.warn_once import warn_once
from ..._cache.loading.steps import UNCOUNTED
from ..._native import Error, Exchange, Hit, LoadTimeout
from ..._node.writes import new_tuple
from .._keys import unshared_origins
from .._model import signing_keys
from .._model.calls import READ_TIMEOUT, WAITED_TOO_LONG, Call, once
from .._model.records import Reply, lowered
from .._paths.results import Loading
from . import adoption, background, contradictions, inflated_bodies, unjudged
from .coalescing import REFRESH, REVALIDATE, SERVE_STALE, Waiter
from .resources import Resource
from .shared_failures import Failure, FetchError, failure_of
from .steps import HINT, READ, UNSEEN, Covering, Steps
from .store import Name, SlowFleetError

_FOR_FETCH, _FOR_KEEPING, _FOR_SUCCESSOR = range(3)  # `enum http_purpose`


class Read(Steps):
    """One caller's read. `cap_s` is the option `timeout`."""

    _name: Name  # after `look`; its key may be empty until `name`
    _loadings: tuple[Loading, ...] = ()  # the open loads, with the innermost last
    _asked_at = 0.0  # when this caller last asked for the entry's load
    _failure = Failure()  # that of another caller's fetch
    _is_for_cache = False
    _keep_cookies: Callable[[Headers], None]  # only in the background

    def __init__(self, cover: Covering, call: Call, resource: Resource, cap_s: float | None) -> None:
        self.cover = cover
        self.call = call
        self.origin = resource.origin
        self._resource = resource
        self._cap_s = cap_s

    def exchange(self, role: int = READ) -> Exchange:
        call = self.call
        options = self._resource.options
        is_hidden = call.route.hidden_by and options.identity is None
        unshared = unshared_origins.why(self._resource.origin_name, options)
        request = call.headers, self._resource.terms, options.for_exchange, call.body is None, is_hidden, unshared
        return Exchange(role, call.method, False, (*request, self._resource.origin_name, call.url))

    @once
    def _waiter(self) -> Waiter:
        return Waiter(self._resource, self.call, self._name, self.limits)

    # Lookups.

    async def look(self) -> tuple[Any, ...]:
        resource = self._resource
        store = resource.store
        tenant = b"" if store.names.variation is None else await store.tenant()
        parts = resource.keys.parts_of(store.node, self.call, resource.origin_name, tenant)
        digest, keyed, key, hit = store.find_here(resource.generations, parts)
        self._name = new_tuple(Name, (key or b"", digest, keyed, resource.terms, tenant, b""))
        self.call.cap_s = self._cap_s
        return hit, key, value_of(keyed, b"authorization"), not store.node.enabled and store.node.has_redis

    async def name(self) -> None:
        resource = self._resource
        try:
            key, former = await resource.store.entry_key(resource.generations, self._name.digest, self.call)
        except expected(SlowFleetError) as error:
            warn_once(f"A shielded client has sent a request uncached, because {error}")
            raise
        except expected(Error) as error:
            warn_once(f"Shielded clients send their requests uncached, because the cache fails: {error}")
            raise
        self._name = new_tuple(Name, (key, *self._name[1:-1], former))

    async def find(self, refused_token: bytes) -> Hit | None:
        return await self._resource.store.find(self._name.key, self.call, refused_token)

    async def find_anew(self) -> Hit | None:
        store = self._resource.store
        with ignoring(Error):
            key, _ = await store.entry_key(self._resource.generations, self._name.digest, self.call)
            return await store.find(key, self.call)
        return None

    async def adopt(self) -> Hit | None:
        read = self._resource, self._name, self.call
        return await unjudged.take(*read) or await adoption.find(*read)

    async def prefer_redis(self) -> None:
        generations = self._resource.generations
        for key in *generations.keys, *generations.own_keys, self._name.key:
            await self._resource.store.prefer_redis(key)

    # Loads.

    async def ask(self, plan: int, token: bytes, purpose: int) -> tuple[Any, ...]:
        resource = self._resource
        waiter = self._waiter
        if plan in (SERVE_STALE, REVALIDATE):
            await waiter.note_wait()
        if purpose == _FOR_SUCCESSOR:
            loading = resource.store.loading(resource.store.successor_key(self._name, token))
            token = b""
        else:
            loading = resource.store.loading(self._name.key)
            self._asked_at = time.monotonic()
        self._loadings += (loading,)
        hit = await waiter.ask(loading, plan, resource.origin.label if purpose == _FOR_FETCH else UNCOUNTED, token)
        if purpose == _FOR_FETCH:
            self.call.is_repeat = loading.is_ours and plan != REFRESH and waiter.follows_late(loading, self._asked_at)
        if not loading.is_ours:
            self._end_load()
        elif plan == REFRESH:
            await unjudged.take(resource, self._name, self.call)  # so that it can't follow the newer answer
        may_adopt = self._name.former_generation or resource.generations.own_keys or resource.options.failed
        return hit, loading.is_ours, self.call.is_repeat, may_adopt

    async def await_late(self, old_token: bytes) -> Hit | None:
        return await self._waiter.await_late_fetch(old_token)

    async def finish(self, entry: tuple[Any, ...], stored_s: float, etag: bytes) -> None:
        if etag:
            await contradictions.note_etag(self._resource, self._name, self.call, etag)
        await self._loadings[-1].finish(entry, stored_s)
        self._end_load()

    def fail(self, reply: tuple[Any, ...] | None, is_shareable: bool) -> None:
        failure = failure_of(self, reply, is_shareable=self._is_as_keyed() and is_shareable)
        self._loadings[-1].fail(FetchError(failure))
        self._end_load()

    def release(self) -> None:
        while self._loadings:
            self._end_load()

    def _end_load(self) -> None:
        loading = self._loadings[-1]
        self._loadings = self._loadings[:-1]
        loading.__exit__()

    async def drop_copies(self) -> None:
        await self._resource.store.drop_copies(self._name, self.call, self._asked_at)

    def detach(self, hit: Hit) -> bool:
        """Start a revalidation in the background if there is room for one, and return True.

        Return False if this caller must revalidate, because its library can't send the request later."""
        name = self._name
        if not background.has_room_for(name.key):
            return True
        detached = self.call.detach()
        if detached is None:
            return False
        detached.call.cap_s = self._cap_s
        unseen = Read(self.cover, detached.call, self._resource, self._cap_s)
        unseen.limits = self.limits
        unseen._name = name
        unseen._keep_cookies = detached.keep_cookies
        node = self._resource.store.node
        looked = hit, True, value_of(name.headers, b"authorization"), not node.enabled and node.has_redis
        start = background.start_task if self.call.is_async else background.start_thread
        start(name.key, lambda: unseen.run(unseen.exchange(UNSEEN), looked), detached.owners)
        return True

    # The failures of other callers.

    async def judge_failure(self) -> tuple[Any, ...]:
        if isinstance(self.trouble, FetchError):
            failure = self.trouble.failure
        elif isinstance(self.trouble, LoadTimeout):
            failure = Failure(READ_TIMEOUT, read_timeout_s=math.inf, text=WAITED_TOO_LONG)
        else:
            failure = Failure()
        self._failure = failure
        is_timed = failure.read_timeout_s is not None
        if is_timed:
            with ignoring(Error):
                await self._waiter.note_wait()
        return failure.concerns(self.call, self.limits), is_timed, failure.reply, failure.reason

    async def give_way(self) -> None:
        await self._waiter.give_way()

    def shared_error(self) -> Exception | None:
        return self._failure.error_for(self.call)

    # This caller's own fetch.

    async def send(self, conditions: Headers, cause: int, is_for_cache: bool, is_awaited: bool) -> Any:
        if self.sent_at is not None:
            self.forget_fetch()
        elif is_for_cache:
            await self._waiter.note_wait()
        self._is_for_cache = self.call.may_be_stored = is_for_cache
        self.on_progress = self._waiter.note_progress if is_awaited else None
        if is_awaited:
            self._waiter.progress_at = time.monotonic()
        return await super().send(conditions, cause, is_for_cache, is_awaited)

    def ask_failed(self) -> bool | None:
        """Return whether the option `failed` takes the response for a failure, or None if its function has raised."""
        assert self._resource.options.failed is not None
        verdict = self._resource.options.failed.ask(self.view(), None)
        self.is_declared = bool(verdict)
        return verdict

    def check(self, reply: tuple[Any, ...] | None) -> tuple[bool, bool, float]:
        has_signing_keys = reply is not None and signing_keys.are_in(reply[4], lowered(reply[3]))
        return self._is_as_keyed(), has_signing_keys, time.time()

    def _is_as_keyed(self) -> bool:
        """Return whether the upstream has got the request that the key describes."""
        resource = self._resource
        if (added := self.call.added_headers()) and resource.keys.keyed_headers(added):
            unshared_origins.note_added_headers(resource.origin_name)
        return self.call.is_as_keyed() and not unshared_origins.why(resource.origin_name, resource.options)

    async def contradict(self, etag: bytes) -> None:
        await contradictions.heed(etag, self._resource, self.call, self.cover.fleets_of(self.call.url))

    def inflate(self, reply: tuple[Any, ...]) -> Reply | None:
        return inflated_bodies.for_caller(Reply(*reply), self._resource) if self.call.inflates_all() else None

    def keep_cookies(self) -> None:
        self._keep_cookies(self.headers)

    # The monitors and the log.

    def count_fetch(self, is_abandoned: bool, has_failed: bool, is_stored: bool, is_new: bool, why: str) -> int:
        sequel = super().count_fetch(is_abandoned, has_failed, is_stored, is_new, why)
        if self._is_for_cache and self.sent_at is not None and not (is_abandoned or has_failed):
            self._waiter.note_duration(time.time() - self.sent_at)
        hints = self._resource.origin.hints
        if sequel & HINT and why:
            hints.note_unstored(why, self._resource.options, self.headers)
        elif sequel & HINT:
            hints.note_new_key(self.call.url, self._name.headers)
        return sequel

    def note_hidden(self) -> None:
        self.call.note_hidden()

    def note_stale(self, age_s: float, is_shared: bool) -> None:
        failure = self._failure.name if is_shared else self.failure_name()
        self._resource.origin.note_hidden_failure(self._name.key, age_s, failure)
