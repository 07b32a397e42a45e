"""Says which caches and throttles apply to a request. native/binding/http_requests.c derives the request's role."""

from __future__ import annotations

from typing import NamedTuple

from .._adapters.http.urls import target_of
from .._base.bounded import BoundedDict
from .._node.node import Node
from ._caching.invalidation import Fleets, invalidate
from ._caching.store import nodes_with_stores
from ._model.calls import Call
from ._paths.generations import Paths
from ._sending.turns import MODEL_CHARS_MAX, TURNS_REMEMBERED, Turn
from ._shield_settings import Shield

SAFE_METHODS = "GET", "HEAD", "OPTIONS", "TRACE"


class Cover(NamedTuple):
    """The shields that apply to one request: the client's, then the named origin's. There is at least one.

    The first cache among them answers a read, and each throttle is entered once."""

    shields: tuple[Shield, ...]
    held: str  # the name of a throttle that the request has already entered
    turns: dict[str | None, tuple[Turn, ...]]  # cached by model, if the turns depend on nothing else

    @classmethod
    def of(cls, *shields: Shield, held: str = "") -> Cover:
        return cls(shields, held, BoundedDict(TURNS_REMEMBERED))

    def fleets_of(self, url: str) -> Fleets:
        """Return the nodes and caches in which a write to a URL invalidates.

        A client without a cache belongs to the fleet of its throttle.
        """
        fleets: dict[Node, list[bytes]] = {}
        for shield in self.shields:
            for store in shield.stores[:1]:
                fleets.setdefault(store.node, []).append(store.cache_name)
        if fleets:
            return fleets
        throttle = self.shields[0].throttle_of(target_of(url).origin)
        return dict.fromkeys(nodes_with_stores() if throttle is None else [throttle._node], ())

    async def invalidate(self, url: str, *, with_parents: bool, is_async: bool) -> None:
        """Invalidate the path of a write that no exchange sees."""
        own = target_of(url)
        paths = Paths({own}, child=own if with_parents else None)
        await invalidate(self.fleets_of(url), paths, None, is_async=is_async)

    def turns_of(self, call: Call) -> tuple[Turn, ...]:
        turns: dict[str, Turn] = {}
        for shield in self.shields:
            throttle = shield.throttle_of(call.origin)
            if throttle is not None and throttle.name != self.held:
                earlier = turns.get(throttle.name)
                adds_cost = shield.options.is_priced and not (earlier and earlier.is_priced)
                if earlier is None or adds_cost or shield.options.throttle_patterns:
                    turns[throttle.name] = shield.turn_of(throttle, call)
        found = tuple(turns.values())
        if all(shield.has_one_throttle for shield in self.shields) and len(call.model or "") <= MODEL_CHARS_MAX:
            self.turns[call.model] = found
        return found
