"""Waits out a request's pauses, charges its cost, and obeys the pauses that its response asks for.

native/binding/http_turns.c enters the throttles, and leaves them after a plain success.

A pause for credentials or for a model is a throttle of its own (pause_scopes.py). A request enters such a throttle only
while this worker's copy says that it is paused. Usually nothing is paused, so the names need not be computed.
"""

from __future__ import annotations

import time
from collections.abc import Iterator

from ..._adapters.http.headers import Headers
from ..._base.interruptions import expected, ignoring
from ..._errors.throttled import ThrottledError
from ..._native import Error, paused_ms
from ..._throttles import _slots, _waits
from ..._throttles._throttle import PLAIN_COST, Throttle
from .._model.calls import Call
from .._model.views import RequestView, ResponseView
from . import waits
from .credentials import Credentials
from .pause_scopes import Scopes
from .pauses import Pause
from .turns import Gate, Turn, new_throttle


class Limits:
    """The throttles of one request: that of its client's shield, and that of its named origin. It may have none."""

    def __init__(self, call: Call) -> None:
        self.call = call

    @property
    def turns(self) -> tuple[Turn, ...]:
        return self.call.turns

    # Entering.

    async def prepare(self, turn: Turn) -> None:
        await _waits.aprepare(turn.parts.node, is_async=self.call.is_async)

    def costs_of(self, turn: Turn) -> tuple[int, ...]:
        """Return the estimated cost for each of the turn's throttles."""
        estimate = turn.options.cost
        cost = None if estimate is None else estimate.ask(RequestView(self.call), None)
        return tuple(PLAIN_COST if (each := _bounded(cost, gate.throttle)) is None else each for gate in turn.gates)

    async def await_pauses(self, turn: Turn, until: float) -> None:
        await self._pass(turn, self._scopes(turn).obeyed(), until)

    async def keeps_slots(self, turn: Turn, until: float) -> bool:
        """Return whether the turn keeps its slots. Free them if a pause has begun that the request can wait out."""
        try:
            await self._pass(
                turn, [name for name in self._scopes(turn).obeyed() if name != turn.name], time.monotonic()
            )
        except expected(ThrottledError) as refusal:
            if refusal.reason != "paused" or refusal.retry_after > self.call.pause_s_max(until):
                raise
            self._settle(turn, 0)
            await self.leave(_slots.NEITHER, kept=len(self.call.slots) - len(turn.gates))
            return False
        return True

    async def _pass(self, turn: Turn, names: list[str], until: float) -> None:
        """Wait until none of these throttles is paused, or raise ThrottledError."""
        call = self.call
        for name in names:
            if paused_ms(turn.native, name):
                terms = new_throttle(turn.parts.node, name), None, call.pause_s_max(until)
                with waits.counted(call):
                    slot = await _slots.aenter(*terms) if call.is_async else _slots.enter(*terms)
                slot.leave_nowait(_slots.NEITHER)

    def _scopes(self, turn: Turn) -> Scopes:
        return Scopes(turn.parts, self.call, Credentials(self.call, turn.options))

    # Costs. Charge them before `leave`.

    @property
    def settles(self) -> bool:
        return any(turn.settles for turn in self.turns)

    def settle(self, response: ResponseView) -> None:
        """Charge the cost that the option `used` returns."""
        for turn in self.turns:
            if turn.settles and turn.options.used is not None:
                self._settle(turn, turn.options.used.ask(response, None))

    def refund(self) -> None:
        """Set the request's cost to 0, because it was never sent."""
        for turn in self.turns:
            self._settle(turn, 0)

    def _settle(self, turn: Turn, cost: int | None) -> None:
        for gate, ticket in self.call.slots.copy() if turn.is_priced else ():
            if gate in turn.gates and (bounded := _bounded(cost, gate.throttle)) is not None:
                _slots.Slot(gate.throttle, ticket).settle(bounded)

    # Leaving. Only the first call counts.

    async def leave(self, outcome: int, label: str = "", *, is_aborted: bool = False, kept: int = 0) -> None:
        for gate, slot, reported in self._take_slots(outcome, kept):
            if outcome == _slots.SUCCEEDED and gate.succeeded_at is not None:
                gate.succeeded_at[0] = time.monotonic()
            if not gate.is_limited:
                slot.leave_nowait(reported, label)
            elif self.call.is_async:
                await slot.aleave(reported, label, is_aborted=is_aborted)
            else:
                slot.leave(reported, label)

    def leave_nowait(self, outcome: int) -> None:
        """Give the slots back without waiting, as a finalizer or a timer must."""
        for _, slot, reported in self._take_slots(outcome, 0):
            slot.leave_nowait(reported)

    def _take_slots(self, outcome: int, kept: int) -> Iterator[tuple[Gate, _slots.Slot, int]]:
        """Pop and yield the slots in reverse order, each with the outcome to report. Another thread may pop some."""
        slots = self.call.slots
        while len(slots) > kept:
            try:
                gate, ticket = slots.pop()
            except IndexError:
                return
            yield gate, _slots.Slot(gate.throttle, ticket), _slots.NEITHER if gate.is_spared else outcome

    def have_succeeded_within(self, seconds: float) -> bool:
        """Return whether this process has counted a success for the request's circuit breaker that recently."""
        cells = (gate.succeeded_at for turn in self.turns for gate in turn.gates)
        return any(time.monotonic() - cell[0] < seconds for cell in cells if cell is not None)

    # Pauses.

    def declares_failure(self, response: ResponseView) -> bool:
        """Return whether the option `failed` takes this response for a failure."""
        return any(turn.options.failed.ask(response, None) for turn in self.turns if turn.options.failed is not None)

    async def obey(self, pause: Pause | None, headers: Headers) -> None:
        """Begin the pause that a response asks for. Call it before `leave`, so that no waiting request slips in."""
        call = self.call
        if pause is not None:
            for turn in self.turns:
                await waits.tell(self._begin_pause(turn, pause, headers), call.news_s, is_async=call.is_async)

    async def _begin_pause(self, turn: Turn, pause: Pause, headers: Headers) -> None:
        for name, duration in self._scopes(turn).paused_by(pause, headers):
            throttle = new_throttle(turn.parts.node, name, rest=turn.parts.own._rest_ms / 1000)
            with ignoring(Error):
                await throttle._pause_for(duration, pause.cause, is_async=self.call.is_async)


def _bounded(cost: int | None, throttle: Throttle) -> int | None:
    """Cap a cost at the whole quota, so that one call overdraws the quota by at most one period."""
    quota = _slots.quota_of(throttle)
    return min(cost, quota) if cost is not None and quota else None
