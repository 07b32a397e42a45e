"""Sends a shielded client's request through its transport, which usually leads to a hook.

A transport that does its own I/O, such as a mock, reaches no hook. Its requests are covered above the transport, with a
hidden route. Only sending a request shows which kind a custom transport is:

    not known yet       the request enters its throttle above the transport. If it reaches a hook, it is cached there
    has reached a hook  the hook does everything, also for later transports of its class
    has reached none    as if it were not known yet, also for later transports of a subclass of the library's own
"""

from __future__ import annotations

import abc
import weakref
from collections.abc import Callable
from typing import Any

from ..._adapters.http.urls import split_url, target_of
from ..._base.greenlets import restore
from .. import _registry
from .._dispatch import SAFE_METHODS, Cover
from .._model.calls import Call, Reply
from .._model.routes import Route
from .._registry import Scope
from .._shield_settings import Shield

_reaches_hook: weakref.WeakKeyDictionary[type, bool] = weakref.WeakKeyDictionary()  # by the class of a transport


class Transport:
    """What is known of one transport or adapter of a shielded client."""

    def __init__(self, shield: Shield, inner: object, *, is_of_library: bool, is_async: bool) -> None:
        self.cover = Cover.of(shield)
        self.route = Route(("transport",), hidden_by=type(inner).__qualname__)
        self.shield = shield
        self._class = type(inner)
        self._is_async = is_async
        self.has_reached = False
        self.leads_to_hook = _reaches_hook.get(self._class, is_of_library)

    async def invalidate_unseen(self, request: Any, response: Any) -> None:
        """Invalidate after a request that was expected to reach a hook, and has not."""
        if request.method not in SAFE_METHODS:
            has_succeeded = response.status_code < 400
            await self.cover.invalidate(str(request.url), with_parents=has_succeeded, is_async=self._is_async)

    def learn(self, *, has_reached: bool) -> None:
        """Record whether a request has reached a hook. Once one has, the transport always counts as reaching a hook."""
        self.has_reached = self.leads_to_hook = self.has_reached or has_reached
        if self.has_reached:
            _reaches_hook[self._class] = True
        else:
            _reaches_hook.setdefault(self._class, False)


class Passage(Scope):
    """The scope of one request, for the `with` statement in which its transport runs."""

    __slots__ = ("_token", "_transport")

    def __init__(self, transport: Transport, cover: Cover, target: str) -> None:
        self._transport = transport
        self.cover = cover
        self.target = target
        self.is_reached = self.has_others = False

    def __enter__(self) -> Passage:
        self._token = _registry.scope.set(self)
        return self

    def __exit__(self, error_class: object, _error: object, _trace: object) -> None:
        restore(self._token)
        if not self._transport.has_reached and (self.is_reached or error_class is None):
            self._transport.learn(has_reached=self.is_reached)


class TransportCall(Call):
    """A request that is covered above its transport. If it reaches a hook after all, the response is that hook's."""

    transport: Transport
    scope: Scope | None = None
    _is_uncached = False

    @abc.abstractmethod
    def response_of(self, reply: Reply | None) -> Any:
        """Return the library's response."""

    async def respond(self) -> Any:
        reply = await self.arun(self.transport.cover)
        if self._is_uncached and self.scope is not None and not self.has_reached_hook:
            super().note_hidden()
        return self.response_of(reply)

    def note_hidden(self) -> None:
        self._is_uncached = True

    async def send_below(self, send: Callable[..., Any], request: Any, /, **options: Any) -> Any:
        """Call the transport's own method, in the scope of a request that has already entered the client's throttle."""
        shield = self.transport.shield
        throttle = shield.throttle_of(target_of(self.url).origin)
        cover = Cover.of(shield, held="" if throttle is None else throttle.name)
        self.scope = passage = Passage(self.transport, cover, split_url(self.url)[3])
        try:
            with passage:
                response = await send(request, **options) if self.is_async else send(request, **options)
        finally:
            self.has_reached_hook = passage.is_reached
        self.can_read_ahead = self.can_read_ahead and not passage.is_reached
        return response

    def is_as_keyed(self) -> bool:
        """Return False if a hook has seen the request, because the transport may then have added what the key lacks."""
        return self.scope is None or not (self.scope.is_reached or self.scope.has_others)
