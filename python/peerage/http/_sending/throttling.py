"""Keeps one request within its throttles, books its cost, and obeys the pauses that its response asks for.

A pause for credentials or for a model is a throttle of its own (pause_scopes.py). A request enters such a throttle
only while this worker's copy says that it is paused. That copy is current after any grant, so the request looks again
once it has its slots. Most of the time nothing is paused, and then nobody needs those names.
"""

from __future__ import annotations

import math
import time

from ..._adapters.http.headers import Headers
from ..._base.bounded import BoundedDict
from ..._base.interruptions import expected, ignoring
from ..._base.warn_once import warn_once
from ..._errors.throttled import ThrottledError
from ..._monitoring.diagnosis.internal import RETRY_AFTER
from ..._native import Error, has_pauses, paused_ms
from ..._throttles import _slots, _waits
from ..._throttles._throttle import Throttle
from .._model.calls import Call, once
from .._model.views import RequestView, ResponseView
from .._options.options import Options
from . import waits
from .credentials import Credentials
from .pause_scopes import Scopes
from .pauses import Pause
from .throttle_parts import Parts, new_throttle

NAMES_REMEMBERED = 1024

_succeeded_at: dict[str, float] = BoundedDict(NAMES_REMEMBERED)  # for each breaker, by `time.monotonic`


class Limits:
    """The throttles of one request: that of its client's shield, and that of its named origin. It may have none."""

    refused_by = ""  # the name of a throttle
    wait_s = 0.0
    are_set = False  # without any limit, a stream needs no slot
    are_scarce = False  # a repeated fetch would take a slot, a turn or a part of a quota
    settles = False
    counts_streams = False
    has_predicate = False

    def __init__(self, turns: list[Turn]) -> None:
        self._turns = turns
        for turn in turns:
            self.wait_s += turn.wait_s
            self.has_predicate |= turn.failed is not None
            if turn.limits:
                self.are_set = True
                self.are_scarce |= not turn.limits.isdisjoint(("concurrency", "rate", "quota"))
                self.settles |= turn.used is not None
                self.counts_streams |= turn.used is not None or "concurrency" in turn.limits

    @property
    def names(self) -> list[str]:
        return [turn.name for turn in self._turns]

    async def enter(self) -> None:
        """Wait for the request's turn in each throttle, or raise ThrottledError."""
        for turn in self._turns:
            self.refused_by = turn.name
            await turn.enter()
        self.refused_by = ""

    async def leave(self, outcome: int, label: str = "", *, is_aborted: bool = False) -> None:
        """Give the slots back. Only the first call counts."""
        for turn in self._turns:
            await turn.leave(outcome, label, is_aborted=is_aborted)

    def leave_nowait(self, outcome: int) -> None:
        """Give the slots back without waiting, as a finalizer or a timer must."""
        for turn in self._turns:
            turn.leave_nowait(outcome)

    def settle(self, response: ResponseView) -> None:
        """Book what the option `used` says. Call it before `leave`."""
        for turn in self._turns:
            if turn.used is not None:
                turn.settle(turn.used.ask(response, None))

    def have_succeeded_within(self, seconds: float) -> bool:
        """Return whether this process has counted a success for the request's circuit breaker that recently."""
        return any(time.monotonic() - turn.succeeded_at < seconds for turn in self._turns)

    def refund(self) -> None:
        """Book that the request has cost nothing, because it was never sent. Call it before `leave`."""
        for turn in self._turns:
            turn.settle(0)

    def declares_failure(self, response: ResponseView) -> bool:
        """Return whether the option `failed` takes this response for a failure."""
        return any(turn.failed.ask(response, None) for turn in self._turns if turn.failed is not None)

    async def obey(self, pause: Pause | None, headers: Headers) -> None:
        """Begin the pause that a response asks for. Call it before `leave`, so that no waiting request slips in."""
        if pause is not None:
            for turn in self._turns:
                await turn.obey(pause, headers)


class NoLimits(Limits):
    """Enters a request's only throttle, which has no limits. A Turn is made only if something may be paused."""

    _slot: _slots.Slot | None = None  # set if the request has entered without a Turn

    def __init__(self, throttle: Throttle, call: Call, options: Options) -> None:
        self._of_turn = throttle, call, options
        self.wait_s = _slots.wait_seconds(throttle)

    @once
    def _turns(self) -> list[Turn]:  # type: ignore[override]
        return [Turn(*self._of_turn)]

    async def enter(self) -> None:
        self._slot = _slots.enter_freely(self._of_turn[0])
        if self._slot is None:
            await super().enter()

    async def leave(self, outcome: int, label: str = "", *, is_aborted: bool = False) -> None:
        if self._slot is None:
            await super().leave(outcome, label, is_aborted=is_aborted)
        else:
            self._slot.leave_nowait(outcome, label)


def limits_of(throttle: Throttle, call: Call, options: Options) -> Limits:
    """Return the limits of a request that has only one throttle."""
    if throttle._limits or options.throttle_patterns or options.is_priced or options.failed is not None:
        return Limits([Turn(throttle, call, options)])
    return NoLimits(throttle, call, options)


class Turn:
    """One declared throttle of a request, and the slots that the request holds there and in its parts."""

    def __init__(self, throttle: Throttle, call: Call, options: Options) -> None:
        self._declared = throttle
        self._node = throttle._node
        self._call = call
        self._options = options
        self._slots: list[tuple[Throttle, _slots.Slot]] = []
        self._own = throttle  # the narrowest throttle that decides on this request
        self._throttles = [throttle]
        self.limits: set[str] = set()
        if throttle._limits or options.throttle_patterns:  # otherwise no part has a limit either
            self._own = self._parts.own
            self._throttles = self._parts.entered
            for each in self._throttles:
                self.limits.update(each._limits)
        self.name = throttle.name
        self.wait_s = _slots.wait_seconds(self._own)  # for all its queues together
        self.is_priced = options.is_priced and "quota" in self.limits
        self.used = options.used if self.is_priced else None
        self.failed = options.failed
        # Only a function's throttle is not checked in advance.
        if options.is_priced and not self.is_priced and not options.throttle_patterns:
            warn_once("cost= and used= count nothing for a throttle without a quota, and throttle= has returned one")

    @once
    def _parts(self) -> Parts:
        return Parts(self._declared, self._call, self._options)

    @once
    def _scopes(self) -> Scopes:
        return Scopes(self._parts, self._call, Credentials(self._call, self._options))

    async def enter(self) -> None:
        if not _waits.is_prepared(self._node):
            if self._call.is_async:
                await _waits.aprepare(self._node)
            else:
                _waits.prepare(self._node)
        estimate = self._options.cost if self.is_priced else None
        cost = None if estimate is None else estimate.ask(RequestView(self._call), None)
        until = time.monotonic() + self.wait_s
        while True:
            if has_pauses(self._node.native):
                await self._pass(self._scopes.obeyed(), until)  # a paused request must use up no turn of another
            for throttle in self._throttles:
                wait_s = self._left_s(until, waits.QUEUE_SHARE)
                slot = await self._enter(throttle, wait_s, None if cost is None else _bounded(cost, throttle))
                self._slots.append((throttle, slot))
            if not has_pauses(self._node.native) or await self._is_still_unpaused(until):
                return
            self.settle(0)
            await self.leave(_slots.NEITHER)
            self._slots = []

    async def _is_still_unpaused(self, until: float) -> bool:
        """Return False if a pause has begun during the wait for the slots that the request can still wait out."""
        try:
            await self._pass([name for name in self._scopes.obeyed() if name != self.name], time.monotonic())
        except expected(ThrottledError) as refusal:
            if refusal.reason != "paused" or refusal.retry_after > self._left_s(until, waits.PAUSE_SHARE):
                raise
            return False
        return True

    async def _pass(self, names: list[str], until: float) -> None:
        """Wait until none of these throttles is paused, or raise ThrottledError."""
        for name in names:
            if paused_ms(self._node.native, name):
                slot = await self._enter(new_throttle(self._node, name), self._left_s(until, waits.PAUSE_SHARE))
                slot.leave_nowait(_slots.NEITHER)

    async def _enter(self, throttle: Throttle, wait_s: float, cost: int | None = None) -> _slots.Slot:
        has_breaker = throttle is self._own
        began = time.monotonic()
        try:
            if self._call.is_async:
                return await _slots.aenter(throttle, cost, wait_s, has_breaker=has_breaker)
            return _slots.enter(throttle, cost, wait_s, has_breaker=has_breaker)
        finally:
            self._call.count_wait(began)

    def _left_s(self, until: float, share: float) -> float:
        queue_s = waits.queue_s(self._call, share)
        return min(max(until - time.monotonic(), 0.0), math.inf if queue_s is None else queue_s)

    def settle(self, cost: int | None) -> None:
        if self.is_priced:
            for throttle, slot in self._slots:
                if (bounded := _bounded(cost, throttle)) is not None:
                    slot.settle(bounded)

    def leave_nowait(self, outcome: int) -> None:
        for throttle, slot in reversed(self._slots):
            slot.leave_nowait(self._outcome_in(throttle, outcome))

    async def leave(self, outcome: int, label: str = "", *, is_aborted: bool = False) -> None:
        """Give the slots back. The narrowest throttle comes last, because the wait for its news covers the others."""
        if outcome == _slots.SUCCEEDED and "failures" in self.limits:
            _succeeded_at[self._own.name] = time.monotonic()
        for throttle, slot in reversed(self._slots):
            if self._call.is_async:
                await slot.aleave(self._outcome_in(throttle, outcome), label, is_aborted=is_aborted)
            else:
                slot.leave(self._outcome_in(throttle, outcome), label)

    @property
    def succeeded_at(self) -> float:
        return _succeeded_at.get(self._own.name, -math.inf)

    def _outcome_in(self, throttle: Throttle, outcome: int) -> int:
        """Return the outcome to report to one of the request's throttles.

        The breaker of an outer throttle belongs to other requests, so not even a success may reach it.
        """
        return _slots.NEITHER if throttle is not self._own and "failures" in throttle._limits else outcome

    async def obey(self, pause: Pause, headers: Headers) -> None:
        await waits.tell(self._begin_pause(pause, headers), waits.news_s(self._call), is_async=self._call.is_async)

    async def _begin_pause(self, pause: Pause, headers: Headers) -> None:
        for name, duration in self._scopes.paused_by(pause, headers):
            throttle = new_throttle(self._node, name, rest=self._parts.own._rest_ms / 1000)
            with ignoring(Error):
                if self._call.is_async:
                    await _slots.apause(throttle, duration, RETRY_AFTER)
                else:
                    _slots.pause(throttle, duration, RETRY_AFTER)


def _bounded(cost: int | None, throttle: Throttle) -> int | None:
    """Return a cost as at most the whole quota, so that one call leaves a debt of at most one period."""
    quota = _slots.quota_of(throttle)
    return min(cost, quota) if cost is not None and quota else None
