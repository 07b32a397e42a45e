"""Sorts requests into reads, writes and those that bypass the cache, and answers local hits."""

from __future__ import annotations

import contextlib
from typing import NamedTuple

from .._adapters.http.headers import CONDITIONS
from .._adapters.http.urls import target_of
from .._base.interruptions import expected
from .._base.warn_once import warn_once
from .._native import Error, bypassing, directives
from .._node.node import Node
from .._node.writes import new_tuple
from ._caching import contradictions, inflated_bodies
from ._caching.invalidation import Fleets
from ._caching.origin_counts import Origin
from ._caching.reads import Directives, Read
from ._caching.resources import Resource
from ._caching.store import Name, SlowFleetError, found_in, nodes_with_stores
from ._caching.writes import write
from ._keys import unshared_origins
from ._model import cache_rules
from ._model.cache_status import HIT, UNCACHED_METHOD, CacheStatus, bypassed
from ._model.calls import Call
from ._model.entries import fresh_reply
from ._model.inference import model_of
from ._sending.answers import Answer, not_cached_answer, stored_answer
from ._sending.fetch import Fetch
from ._sending.throttling import Limits, Turn, limits_of
from ._shield_settings import Shield

MAY_READ = "GET", "HEAD", "POST"
SAFE_METHODS = "GET", "HEAD", "OPTIONS", "TRACE"
NOTABLE_HEADERS = {b"cache-control", b"authorization", *CONDITIONS, *cache_rules.PASSING_HEADERS}

_UNCOUNTED = contextlib.nullcontext()


class Cover(NamedTuple):
    """All that applies to one request: its client's shield, then that of its named origin. It has at least one.

    The first cache among them answers a read, and each throttle is entered once."""

    shields: tuple[Shield, ...]
    held: str = ""  # the name of a throttle in which the request has its turn already

    async def answer(self, call: Call) -> Answer:
        """Return the answer to a request, or raise its library's error."""
        notable = NOTABLE_HEADERS.intersection(dict(call.headers))
        if b"authorization" in notable:
            unshared_origins.note_authorization(call)
        shield = self.shields[0] if self.shields[0].stores else self.shields[-1]
        if not shield.stores:
            return await self._send(call, bypassed("uncached"), None)
        resource = shield.resource_of(call) if call.method in MAY_READ else None
        if resource is None and call.method == "POST" and shield is not self.shields[-1] and self.shields[-1].stores:
            shield = self.shields[-1]
            resource = shield.resource_of(call)
        if resource is None:
            origin = shield.counts_of(target_of(call.url).origin)
            return await origin.counted(call, self._send(call, UNCACHED_METHOD, origin), UNCACHED_METHOD)
        origin = resource.origin
        asked = directives(call.headers) if b"cache-control" in notable and shield.options.obeys_callers else {}
        reason = _why_passed(call, resource, notable, asked)
        if reason:
            return await self._pass_by(call, resource, reason, asked)
        store = resource.store
        tenant = b"" if store.names.variation is None else await store.tenant()
        parts = shield.keys.parts_of(store.node, call, resource.origin_name, tenant)
        digest, keyed, key, hit, age_s = store.find_here(resource.generations, resource.terms, parts)
        has_conditions = not notable.isdisjoint(CONDITIONS)
        if hit is not None and age_s is not None and not asked and not has_conditions:
            origin.count_hit()
            reply, fresh_s = fresh_reply(hit)
            return stored_answer(call, inflated_bodies.for_caller(reply, call, resource), age_s, fresh_s, HIT)
        call.cap_s = self.shields[-1].options.timeout_s  # only a named origin has this option
        former = b""
        if key is None:
            try:
                key, former = await store.entry_key(resource.generations, digest, call)
            except expected(Error) as error:
                _log_unavailable(error)
                return await self._pass_by(call, resource, "unavailable", asked)
        name = new_tuple(Name, (key, digest, keyed, resource.terms, tenant, former))
        read = Read(resource, call, name, self._limits_of(call, resource.origin_name), asked)
        answer = await origin.counted(call, read.answer(found_in(hit, name), has_conditions=has_conditions))
        if answer.is_own and answer.reply.status in contradictions.STATUSES:
            await contradictions.heed(answer, resource, call, self.fleets_of(call.url))
        return answer

    async def _pass_by(self, call: Call, resource: Resource, reason: str, asked: Directives) -> Answer:
        """Return the answer to a read that bypasses the cache."""
        status = bypassed(reason)
        answering = _not_cached(call) if b"only-if-cached" in asked else self._forward(call, status, resource.origin)
        answer = await resource.origin.counted(call, answering, status)
        if answer.is_own and answer.reply.status in contradictions.STATUSES:
            await contradictions.heed(answer, resource, call, self.fleets_of(call.url))
        return answer

    def fleets_of(self, url: str) -> Fleets:
        """Return the nodes and caches in which a write to a URL invalidates.

        A client without a cache belongs to the fleet of its throttle.
        """
        fleets: dict[Node, list[bytes]] = {}
        for shield in self.shields:
            if store := shield.stores.get(False):
                fleets.setdefault(store.node, []).append(store.cache_name)
        if fleets:
            return fleets
        throttle = self.shields[0].throttle_of(target_of(url).origin)
        return dict.fromkeys(nodes_with_stores() if throttle is None else [throttle._node], ())

    def _limits_of(self, call: Call, origin: str) -> Limits:
        turns: dict[str, Turn] = {}
        for shield in self.shields:
            throttle = shield.throttle_of(origin)
            if throttle is not None and throttle.name != self.held:
                if len(self.shields) == 1:
                    return limits_of(throttle, call, shield.options)
                earlier = turns.get(throttle.name)
                adds_cost = shield.options.is_priced and not (earlier and earlier.is_priced)
                if earlier is None or adds_cost or shield.options.throttle_patterns:
                    turns[throttle.name] = Turn(throttle, call, shield.options)
        return Limits(list(turns.values()))

    async def _send(self, call: Call, status: CacheStatus, origin: Origin | None) -> Answer:
        """Send a request that is no read, and return its answer. For a client without a cache, `origin` is None."""
        fleets = None if call.method in SAFE_METHODS or self._only_asks_model(call) else self.fleets_of(call.url)
        if not fleets:
            return await self._forward(call, status, origin)
        fetch = Fetch(call, self._limits_of(call, target_of(call.url).origin), is_write=True)
        with _UNCOUNTED if origin is None else origin.sending(fetch):
            await write(fetch, fleets)
        return fetch.answer(status)

    def _only_asks_model(self, call: Call) -> bool:
        """Return whether a request goes to a model, and changes nothing. A site's /api/messages may look the same."""
        path = target_of(call.url).path
        return not any(shield.options.may_cache_get(path) for shield in self.shields) and model_of(call) is not None

    async def _forward(self, call: Call, status: CacheStatus, origin: Origin | None) -> Answer:
        fetch = Fetch(call, self._limits_of(call, target_of(call.url).origin))
        with _UNCOUNTED if origin is None else origin.sending(fetch):
            await fetch.run([])
        return fetch.answer(status)


async def _not_cached(call: Call) -> Answer:
    return not_cached_answer(call)


def _log_unavailable(error: Error) -> None:
    if isinstance(error, SlowFleetError):
        warn_once(f"A shielded client has sent a request uncached, because {error}")
    else:
        warn_once(f"Shielded clients send their requests uncached, because the cache fails: {error}")


def _why_passed(call: Call, resource: Resource, notable: set[bytes], asked: Directives) -> str:
    """Return why a read bypasses the cache, as the `detail` of its `Cache-Status`, or "" if it does not."""
    if bypassing.get():
        return "bypass"
    if b"no-store" in asked:
        return "no-store"
    if resource.terms.ttl_s == 0:
        return "ttl"
    if call.body is None:
        return "stream"
    if call.route.hidden_by and resource.options.identity is None:
        call.note_hidden()
        return "transport"
    if notable and (passing := notable & cache_rules.PASSING_HEADERS):
        return min(passing).decode()
    if call.method == "POST" and not notable.isdisjoint(CONDITIONS):
        return "conditional"
    return unshared_origins.why(resource.origin_name, resource.options)
