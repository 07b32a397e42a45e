"""Enters and leaves a throttle without a `with` statement, for callers that judge the outcome themselves.

    slot = enter(throttle, cost=900)  # the estimate
    ...                               # the slot may outlive the call, as with a stream
    slot.settle(120)
    slot.leave(SUCCEEDED)

The throttle's `expected` does not apply. A slot that is garbage-collected is released at its last cost, and
counts neither as a success nor as a failure. A slot without any limit usually sends no message, so other workers'
callers of the same name don't count it.
"""

from __future__ import annotations

import math
from typing import Any

from .. import _native
from .._base.durations import BOUNDED_S_MAX
from .._base.greenlets import run_to_end
from . import _arguments, _waits
from ._block import FAILED, NEITHER, SUCCEEDED, Block
from ._throttle import PLAIN_COST, Throttle

__all__ = ["FAILED", "NEITHER", "SUCCEEDED", "Slot", "aenter", "enter"]


class Slot:
    """One running block. Any thread or task may end it. Only the first `leave`, `aleave` or `leave_nowait` counts."""

    __slots__ = ("_block", "_tickets")

    def __init__(self, block: Block, ticket: _native.Ticket) -> None:
        self._block = block
        self._tickets = [ticket]  # a list, so that of several threads only one can pop the ticket

    def settle(self, cost: int) -> None:
        """Set the block's real cost, a whole number from 0 to 10**9. The last value is charged when the block ends.

        This never waits. It does nothing once the block has ended, or if the throttle has no quota."""
        cost = _arguments.cost(cost)
        for ticket in self._tickets.copy():
            self._block._correct(cost, ticket)

    def leave(self, outcome: int, label: str = "") -> None:
        """End the block, and wait briefly until the decider knows. The monitors show the `label` of a failure, such as
        "HTTP 503"."""
        ticket = self._take_ticket(outcome, label)
        if ticket is not None and self._block._give_back(ticket, outcome):
            self._block._after_exit()

    async def aleave(self, outcome: int, label: str = "", *, is_aborted: bool = False) -> None:
        """End the block from an event loop. If `is_aborted`, let the request's socket close before freeing the slot."""
        ticket = self._take_ticket(outcome, label)
        if ticket is None:
            return
        if is_aborted:
            await self._block._aexit_with_error(ticket, outcome)
        elif self._block._give_back(ticket, outcome):
            await self._block._after_aexit(True)

    def leave_nowait(self, outcome: int, label: str = "") -> None:
        """End the block without waiting for the decider, as a finalizer, a timer or a loop's callback must."""
        ticket = self._take_ticket(outcome, label)
        if ticket is not None:
            self._block._give_back(ticket, outcome, False)

    def _take_ticket(self, outcome: int, label: str) -> _native.Ticket | None:
        try:
            ticket = self._tickets.pop()
        except IndexError:
            return None
        if outcome == FAILED:
            self._block._note_failure(label)
        return ticket


def enter(throttle: Throttle, cost: int | None = None, wait_s: float | None = None) -> Slot:
    """Wait for the caller's turn, or raise ThrottledError. A `cost` is as for `Throttle.turn`, so it needs a quota.

    `wait_s` replaces the throttle's `wait`."""
    return run_to_end(aenter(throttle, cost, wait_s, is_async=False))


async def aenter(
    throttle: Throttle, cost: int | None = None, wait_s: float | None = None, *, is_async: bool = True
) -> Slot:
    """Do the work of `enter`. It suspends only with `is_async`."""
    wait_ms = throttle._wait_ms
    if wait_s is not None:
        wait_ms = _arguments.UNLIMITED if wait_s > BOUNDED_S_MAX else math.ceil(wait_s * 1000)
    cost = PLAIN_COST if cost is None else throttle.turn(cost).cost
    if not _waits.is_prepared(throttle._node):
        await _waits.aprepare(throttle._node, is_async=is_async)
    ticket = None
    try:
        ticket = throttle._enqueue_slot(wait_ms, cost, True)
        if throttle._claim(ticket) is not True:
            if is_async:
                await throttle._await_turn(ticket)
            else:
                throttle._wait_for_turn(ticket)
        return Slot(throttle, ticket)
    except BaseException:
        if ticket is not None:
            throttle._abandon(ticket)
        raise


def quota_of(throttle: Throttle) -> int:
    """Return the size of the throttle's quota, or 0 if it has none."""
    *_, quota, _refill_ms = throttle._engine_limits
    return quota


def wait_seconds(throttle: Throttle) -> float:
    return math.inf if throttle._wait_ms < 0 else throttle._wait_ms / 1000


def inherited_options(throttle: Throttle) -> dict[str, Any]:
    """Return the options that the throttle of a model or a path takes over from this one."""
    failures = throttle._limits.get("failures")
    return {"failures": failures, "rest": throttle._rest_ms / 1000, "wait": wait_seconds(throttle)}
