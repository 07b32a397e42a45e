"""How the caller of a function waits: as a thread, a greenlet or a task.

All have coroutine methods, so that the rules of a load are written once. Only those of a task ever suspend, and
`greenlets.run_to_end` drives the others.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Awaitable, Callable
from itertools import chain, starmap
from typing import Any, TypeVar

from .. import _native, asking, greenlets
from .._changes import Change, Outcome, Place
from .._native import LOADING, PASS, SKIP_LOADS, ClosedError, Hit, Load, LoopClient
from ..loops import next_change
from ..node import Node
from ..terms import Request, Terms

WINDOW = 256        # both as in native/shell/client/batch.c, which does the same for threads
LINGER_S = 0.01

T = TypeVar("T")


class Caller:
    """A thread or a greenlet."""

    is_async = False

    def __init__(self, node: Node) -> None:
        self.node = node

    async def ask(self, request: Request, claims: list[Any]) -> Any:
        """PASS if the node has closed: the caller goes on as without a cache.

        A signal's handler may raise as soon as the engine returns. So the answer goes into `claims` without a step in
        Python, and `lose` finds its load there."""
        try:
            claims[:] = starmap(self.node.ready().ask, (request,))
        except ClosedError:
            return PASS
        return claims[0]

    def lose(self, claims: list[Any]) -> None:
        """Give the loads among these answers to the next callers."""
        while claims:
            if type(answer := claims.pop()) is Load:
                self.node.native.lose(answer.load_id)

    async def ask_batch(self, places: list[Place], common: Request, claims: list[Any]) -> None:
        """Add an answer for each key to `claims`, as `peerage_ask_batch` gives them."""
        native: Any = self.node.ready()
        if not isinstance(native, greenlets.HubNode):
            claims.extend(chain.from_iterable(starmap(native.ask_batch, ((places, places, common),))))
            return
        from gevent.event import Event  # type: ignore[import-untyped]

        event = Event()

        async def sleep(seconds: float) -> None:
            native.wait(event.wait, None if seconds == math.inf else seconds)
            event.clear()

        claims += await _Requests(self.node.native, native.client, event.set, sleep).ask(places, common)

    async def lookup(self, terms: Terms, place: Place, flags: int) -> Any:
        return asking.lookup(self.node, terms, *place, flags)

    async def change(self, *changes: Change) -> Outcome:
        return asking.change(self.node, *changes)

    async def run_blocking(self, function: Callable[..., T], *arguments: Any) -> T:
        return greenlets.run_blocking(function, *arguments)

    async def read_pieces(self, terms: Terms, place: Place, flags: int, manifest: Hit) -> Hit | None:
        from .._pieces import read

        whole: Hit | None = await self.run_blocking(read, self.node.native, terms, place, flags, manifest)
        return whole


class TaskCaller(Caller):
    is_async = True

    async def ask(self, request: Request, claims: list[Any]) -> Any:
        claims[:] = (await asking.ask_from_loop(self.node, request),)
        return claims[0]

    async def ask_batch(self, places: list[Place], common: Request, claims: list[Any]) -> None:
        client, event = await self.node.loop_client(), asyncio.Event()
        requests = _Requests(self.node.native, client, event.set, lambda seconds: next_change(event, seconds))
        claims += await requests.ask(places, common)

    async def lookup(self, terms: Terms, place: Place, flags: int) -> Any:
        return await asking.alookup(self.node, terms, *place, flags)

    async def change(self, *changes: Change) -> Outcome:
        return await asking.achange(self.node, *changes)

    async def run_blocking(self, function: Callable[..., T], *arguments: Any) -> T:
        return await asyncio.to_thread(function, *arguments)


class _Requests:
    """Those of one batch, through the client of an event loop or hub. `wake` ends a `sleep`."""

    def __init__(
        self,
        node: _native.Node,
        client: LoopClient,
        wake: Callable[[], None],
        sleep: Callable[[float], Awaitable[None]],
    ) -> None:
        self._node, self._client, self.wake, self._sleep = node, client, wake, sleep
        self.answers: list[Any] = []
        self.open: set[Any] = set()
        self.holds_load = False
        self.error: BaseException | None = None

    async def ask(self, places: list[Place], common: Request) -> list[Any]:
        may_wait = not common.flags & SKIP_LOADS
        window = len(places) if may_wait else WINDOW
        try:
            for at in range(0, len(places), window):
                self._send(places[at : at + window], common)
                await self._collect(may_wait=may_wait)
        except BaseException:
            self._leave()
            for answer in self.answers:
                if type(answer) is Load:
                    self._node.lose(answer.load_id)
            raise
        self._leave()
        return self.answers

    def _send(self, places: list[Place], common: Request) -> None:
        for place in places:
            slot: Any = _Slot(self, len(self.answers))
            answer = self._client.ask(common.at(*place), slot)
            self.answers.append(LOADING if answer is None else answer)
            self.holds_load |= type(answer) is Load
            if answer is None:
                self.open.add(slot)

    async def _collect(self, *, may_wait: bool) -> None:
        while self.open and self.error is None:
            before, lingers = len(self.open), may_wait and self.holds_load
            await self._sleep(LINGER_S if lingers else math.inf)
            if lingers and len(self.open) == before:
                break
        if self.error is not None:
            raise self.error

    def _leave(self) -> None:
        while self.open:
            self._client.leave(self.open.pop())


class _Slot:
    """Stands for a future, at a fraction of its cost."""

    __slots__ = ("_at", "_requests")

    def __init__(self, requests: _Requests, at: int) -> None:
        self._requests, self._at = requests, at

    def done(self) -> bool:
        return False

    def set_result(self, answer: Any) -> None:
        requests = self._requests
        requests.answers[self._at] = answer
        requests.holds_load |= type(answer) is Load
        requests.open.discard(self)
        requests.wake()

    def set_exception(self, error: BaseException) -> None:
        self._requests.error = error
        self.set_result(LOADING)
