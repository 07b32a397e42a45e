"""Sends a shielded client's request through its transport, which usually leads to a hook.

A transport with I/O of its own, such as a mock, leads to none. Its requests are covered from above, with a hidden
route. Only a request shows which kind a foreign transport is:

    not known yet       the request takes its turn above. If it reaches a hook, it is cached there
    has reached one     the hook does everything, also for later transports of its class
    has reached none    as if it were not known yet, also for later transports of a subclass of the library's own
"""

from __future__ import annotations

import abc
import weakref
from collections.abc import Awaitable, Callable
from typing import Any

from ..._adapters.http.urls import split_url, target_of
from ..._base.greenlets import restore
from .. import _registry
from .._caching.invalidation import invalidate
from .._dispatch import SAFE_METHODS, Cover
from .._model.calls import Call
from .._model.routes import Route
from .._paths.generations import Paths
from .._registry import Scope
from .._sending.answers import Answer
from .._shield_settings import Shield

_reaches_hook: weakref.WeakKeyDictionary[type, bool] = weakref.WeakKeyDictionary()  # by the class of a transport


class Transport:
    """What is known of one transport or adapter of a shielded client."""

    def __init__(self, shield: Shield, inner: object, *, is_of_library: bool, is_async: bool) -> None:
        self.cover = Cover((shield,))
        self.route = Route(("transport",), hidden_by=type(inner).__qualname__)
        self._shield = shield
        self._class = type(inner)
        self._is_async = is_async
        self._has_reached = False
        self.leads_to_hook = _reaches_hook.get(self._class, is_of_library)

    async def send(self, request: Any, target: str, send: Callable[[], Awaitable[Any]]) -> Any:
        """Send a request that is expected to reach a hook, and return the library's response."""
        scope = Scope(self.cover, target)
        response = await self.send_in(scope, send)
        if not scope.is_reached and request.method not in SAFE_METHODS:
            url = str(request.url)
            own = target_of(url)
            changed = Paths({own}, child=own if response.status_code < 400 else None)
            await invalidate(self.cover.fleets_of(url), changed, None, is_async=self._is_async)
        return response

    def scope_below_turn(self, url: str) -> Scope:
        """Return the scope for a request that has already got its turn in the client's throttle."""
        throttle = self._shield.throttle_of(target_of(url).origin)
        return Scope(self.cover._replace(held="" if throttle is None else throttle.name), split_url(url)[3])

    async def send_in(self, scope: Scope, send: Callable[[], Awaitable[Any]]) -> Any:
        token = _registry.scope.set(scope)
        try:
            response = await send()
        finally:
            restore(token)
            if scope.is_reached and not self._has_reached:
                self._has_reached = True
                self.leads_to_hook = True
                _reaches_hook[self._class] = True
        self.leads_to_hook = self._has_reached
        if not self._has_reached:
            _reaches_hook.setdefault(self._class, False)
        return response


class TransportCall(Call):
    """A request that is covered above its transport. If it reaches a hook after all, the response is that hook's."""

    transport: Transport
    scope: Scope | None = None
    _is_uncached = False

    @abc.abstractmethod
    def response_of(self, answer: Answer) -> Any:
        """Return the library's response."""

    @property
    def has_reached_hook(self) -> bool:  # type: ignore[override]
        return self.scope is not None and self.scope.is_reached

    async def respond(self) -> Any:
        answer = await self.transport.cover.answer(self)
        if self._is_uncached and self.scope is not None and not self.has_reached_hook:
            super().note_hidden()
        return self.response_of(answer)

    def note_hidden(self) -> None:
        self._is_uncached = True

    async def send_below(self, send: Callable[[], Awaitable[Any]]) -> Any:
        self.scope = self.transport.scope_below_turn(self.url)
        response = await self.transport.send_in(self.scope, send)
        self.can_read_ahead = self.can_read_ahead and not self.scope.is_reached
        return response

    def is_as_keyed(self) -> bool:
        """Return False if a hook has seen the request, because the transport may then have added what the key lacks."""
        return self.scope is None or not (self.scope.is_reached or self.scope.has_others)
