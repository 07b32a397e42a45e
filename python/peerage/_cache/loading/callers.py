"""Defines how the caller of a function waits: as a thread, a greenlet or a task.

Each kind of caller has coroutine methods, so that the rules of a load are written once. Only the methods of a task ever
suspend, and `greenlets.run_to_end` drives the others.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from itertools import chain, starmap
from typing import Any

from ... import _native
from ..._base import greenlets
from ..._native import LOADING, NO_WAIT, PASS, READING_ORIGIN, SKIP_LOADS, ClosedError, Hit, Load, LoopClient, Manifest
from ..._node.loops import next_change
from ..._node.node import Node
from ..._node.writes import Change, Outcome, Place
from .. import asking
from ..terms import Request, Terms
from . import preloaded  # noqa: F401
from .answers import Answer, Verdict, decode
from .attempt import run_blocking
from .screen import Receiver

WINDOW = 256  # both values are those of native/shell/client/batch.c, which does the same for threads
LINGER_S = 0.01


class Caller:
    """Asks the node on behalf of a thread or a greenlet."""

    is_async = False

    def __init__(self, node: Node) -> None:
        self.node = node

    def holds_hub(self) -> bool:
        """Return whether no other greenlet runs while this caller waits for the node."""
        return not self.is_async and greenlets.is_hub_held()

    async def ask(
        self,
        terms: Terms,
        request: Request,
        claims: list[object],
        at_owner: bool = False,
        outer: Receiver | None = None,
    ) -> Answer:
        """Ask for one key. If the node has closed, the caller continues without the cache.

        A signal handler may raise as soon as the engine returns. So the answer goes into `claims` before any bytecode
        runs, and `Attempt.give_up` finds its load there. `outer` is the run that uses the answer."""
        if outer is not None:
            request = request._replace(reading=request.reading | READING_ORIGIN)
        try:
            if self.is_async:
                claims[:] = [await asking.ask_from_loop(self.node, request)]
            else:
                claims[:] = starmap(self.node.ready().ask, (request,))
        except ClosedError:
            return Verdict.UNCACHED
        if outer is not None:
            self._report(outer, [(request.key, request.channel)], claims)
        if type(claims[0]) is Load:
            return claims[0]
        return await self.read(terms, (request.key, request.channel), request.flags, claims[0], at_owner)

    async def read(self, terms: Terms, place: Place, flags: int, said: object, at_owner: bool) -> Answer:
        """Turn the engine's reply into an Answer, and fetch the pieces of a large value."""
        answer = decode(said, at_owner)
        if type(answer) is Hit and type(answer[0]) is Manifest:
            return await self._read_pieces(terms, place, flags, answer)
        return answer

    async def ask_batch(
        self, terms: Terms, places: list[Place], common: Request, claims: list[object], outer: Receiver | None = None
    ) -> list[Answer]:
        """Ask for many keys, as `peerage_ask_batch` does."""
        claims.clear()
        if outer is not None:
            common = common._replace(reading=common.reading | READING_ORIGIN)
        try:
            if places:
                await self._send_batch(places, common, claims)
        except ClosedError:
            return [Verdict.UNCACHED] * len(places)
        if outer is not None:
            self._report(outer, places, claims)
        answers = [said if type(said) is Load else decode(said) for said in claims]
        for at, answer in enumerate(answers):
            if type(answer) is Hit and type(answer[0]) is Manifest:
                answers[at] = await self._read_pieces(terms, places[at], common.flags, answer)
        return answers

    def _report(self, outer: Receiver, places: list[Place], claims: list[object]) -> None:
        """Add the origin of each answer that has one to the outer run, and leave only the answer in `claims`."""
        for at, said in enumerate(claims):
            if type(said) is tuple:
                claims[at], origin = said
                if outer.add_answer(self.node.native, *places[at], origin) is False:
                    claims[at] = PASS

    async def _send_batch(self, places: list[Place], common: Request, claims: list[object]) -> None:
        native: Any = self.node.ready()
        if not isinstance(native, greenlets.HubNode):
            if self.holds_hub():  # never wait for a greenlet's request, whose answer only the hub could read
                common = common._replace(flags=common.flags | NO_WAIT)
            claims.extend(chain.from_iterable(starmap(native.ask_batch, ((places, places, common),))))
            return
        from gevent.event import Event  # type: ignore[import-untyped]

        event = Event()

        async def sleep(seconds: float) -> None:
            native.wait(event.wait, None if seconds == math.inf else seconds)
            event.clear()

        claims += await _Requests(self.node.native, native.client, event.set, sleep).ask(places, common)

    async def lookup(self, terms: Terms, place: Place, flags: int) -> Hit | None:
        if self.is_async:
            hit = await asking.alookup(self.node, terms, *place, flags)
        else:
            hit = asking.lookup(self.node, terms, *place, flags)
        if type(hit) is not Hit:
            return None
        return hit

    async def change(self, *changes: Change) -> Outcome:
        return asking.change(self.node, *changes)

    async def _read_pieces(self, terms: Terms, place: Place, flags: int, manifest: Hit) -> Answer:
        from ..large_values import read

        whole = await run_blocking(self.is_async, read, self.node.native, terms, place, flags, manifest)
        return whole or Verdict.INCOMPLETE


class TaskCaller(Caller):
    """Asks the node on behalf of a task of an event loop."""

    is_async = True

    async def _send_batch(self, places: list[Place], common: Request, claims: list[object]) -> None:
        client = await self.node.loop_client()
        event = asyncio.Event()
        batch = _Requests(self.node.native, client, event.set, lambda seconds: next_change(event, seconds))
        claims += await batch.ask(places, common)

    async def change(self, *changes: Change) -> Outcome:
        return await asking.achange(self.node, *changes)


@dataclass(eq=False, repr=False)
class _Requests:
    """Sends the requests of one batch through the client of an event loop or hub. `wake` ends a `sleep`."""

    _node: _native.Node
    _client: LoopClient
    wake: Callable[[], None]
    _sleep: Callable[[float], Awaitable[None]]
    answers: list[object] = field(default_factory=list)
    open: set[Any] = field(default_factory=set)
    holds_load: bool = False
    error: BaseException | None = None

    async def ask(self, places: list[Place], common: Request) -> list[object]:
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
            before = len(self.open)
            lingers = may_wait and self.holds_load
            await self._sleep(LINGER_S if lingers else math.inf)
            if lingers and len(self.open) == before:
                break
        if self.error is not None:
            raise self.error

    def _leave(self) -> None:
        while self.open:
            self._client.leave(self.open.pop())


class _Slot:
    """Receives the answer to one request of a batch. It has a future's methods, at a fraction of its cost."""

    __slots__ = ("_at", "_batch")

    def __init__(self, batch: _Requests, at: int) -> None:
        self._batch = batch
        self._at = at

    def done(self) -> bool:
        return False

    def set_result(self, answer: object) -> None:
        batch = self._batch
        batch.answers[self._at] = answer
        batch.holds_load |= type(answer) is Load
        batch.open.discard(self)
        batch.wake()

    def set_exception(self, error: BaseException) -> None:
        self._batch.error = error
        self.set_result(LOADING)
