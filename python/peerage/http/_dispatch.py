"""Finds the cache and the throttles that apply to a request, and starts its exchange."""

from __future__ import annotations

from collections.abc import Coroutine
from typing import Any, NamedTuple

from .._adapters.http.urls import target_of
from .._native import Exchange
from .._node.node import Node
from ._caching.invalidation import Fleets
from ._caching.reads import Read
from ._caching.steps import OTHER, UNCACHED, Steps
from ._caching.store import nodes_with_stores
from ._keys import unshared_origins
from ._model.calls import Call
from ._model.inference import model_of
from ._sending.answers import Answer
from ._sending.throttling import Limits, Turn, limits_of
from ._shield_settings import Shield

MAY_READ = "GET", "HEAD", "POST"
SAFE_METHODS = "GET", "HEAD", "OPTIONS", "TRACE"


class Cover(NamedTuple):
    """All that applies to one request: its client's shield, then that of its named origin. It has at least one.

    The first cache among them answers a read, and each throttle is entered once."""

    shields: tuple[Shield, ...]
    held: str = ""  # the name of a throttle in which the request has its turn already

    def answer(self, call: Call) -> Coroutine[Any, Any, Answer]:
        """Return a coroutine that gives the answer to a request, or raises its library's error."""
        unshared_origins.note_authorization(call)
        last = self.shields[-1]
        shield = self.shields[0] if self.shields[0].stores else last
        resource = shield.resource_of(call) if shield.stores and call.method in MAY_READ else None
        if resource is None and call.method == "POST" and shield is not last and last.stores:
            shield = last
            resource = shield.resource_of(call)
        if resource is not None:
            read = Read(self, call, resource, last.options.timeout_s)  # only a named origin has this option
            return read.run(read.exchange())
        steps = Steps(self, call, shield.counts_of(target_of(call.url).origin) if shield.stores else None)
        steps.fleets = {} if call.method in SAFE_METHODS or self._only_asks_model(call) else self.fleets_of(call.url)
        return steps.run(Exchange(OTHER if shield.stores else UNCACHED, call.method, bool(steps.fleets), None))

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

    def limits_of(self, call: Call) -> Limits:
        origin = target_of(call.url).origin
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

    def _only_asks_model(self, call: Call) -> bool:
        """Return whether a request goes to a model, and changes nothing. A site's /api/messages may look the same."""
        if model_of(call) is None:
            return False
        path = target_of(call.url).path
        return not any(shield.options.may_cache_get(path) for shield in self.shields)
