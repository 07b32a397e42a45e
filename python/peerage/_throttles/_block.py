"""Enters and leaves the blocks of a throttle. `__exit__` and `__aexit__` are in native/binding/throttles.c."""

from __future__ import annotations

import asyncio
import time
from typing import Any, TypeVar

from .. import _native
from .._base import checks
from .._base.expected import Expected
from .._base.interruptions import is_own_cancellation
from .._errors.throttled import UNKNOWN_RETRY_S, ThrottledError
from .._node.node import Node
from . import _hints, _reports, _waits

# Leaving a block waits until the decider (the member that runs the throttle) has the report. The next caller in any
# worker then finds the slot free and the failure counted. After this timeout, the caller goes on without waiting.
EXIT_MS_MAX = 100
ABORT_S = 0.01  # the time that the upstream gets to notice an aborted request
NEITHER, SUCCEEDED, FAILED = range(3)  # the engine's `enum throttle_outcome`

# Maps each value of the engine's `enum throttle_answer` to a reason and its explanation.
_REASONS = {
    2: ("concurrency", "its concurrency limit is reached, and no slot became free in time"),
    3: ("rate", "its rate limit is reached"),
    4: ("paused", "it is paused"),
    5: ("breaker", "its circuit breaker is open, after too many failures in a row"),
    6: ("full", _hints.NO_ROOM),
    7: ("closed", "this worker has shut down while the throttle was in use"),
}

B = TypeVar("B", bound="Block")


class Block(_native.Blocks):
    """The context manager of a throttle. A subclass sets these attributes."""

    name: str
    _node: Node
    _limits: dict[str, Any]  # the limits that are set, for monitoring
    _expected: Expected
    _is_single_use = False
    _is_spent = False

    def __enter__(self: B) -> B:
        if self._is_single_use:
            self._spend()
        if not _waits.is_prepared(self._node):
            _waits.prepare(self._node)
        ticket = None
        try:
            ticket = self._enqueue()
            if self._claim(ticket) is not True:
                self._wait_for_turn(ticket)
            return self
        except BaseException:
            if ticket is not None:
                self._abandon(ticket)
            raise

    async def __aenter__(self: B) -> B:
        if self._is_single_use:
            self._spend()
        if not _waits.is_prepared(self._node):
            await _waits.aprepare(self._node)
        ticket = None
        try:
            ticket = self._enqueue()
            if self._claim(ticket) is not True:
                await self._await_turn(ticket)
            return self
        except BaseException:
            if ticket is not None:
                self._abandon(ticket)
            raise

    def _spend(self) -> None:
        if self._is_spent:
            raise RuntimeError("a turn serves only one block; call turn() again for the next one")
        self._is_spent = True

    def _wait_for_turn(self, ticket: _native.Ticket) -> None:
        """Return once the ticket's block has begun, or raise ThrottledError."""
        began = time.monotonic()
        while (verdict := self._claim(ticket)) is False:
            _waits.wait(self._node, ticket)
        self._end_wait(verdict, began)

    async def _await_turn(self, ticket: _native.Ticket) -> None:
        began = time.monotonic()
        while (verdict := self._claim(ticket)) is False:
            await _waits.await_engine(self._node, ticket)
        self._end_wait(verdict, began)

    def _end_wait(self, verdict: bool | tuple[int, int], began: float) -> None:
        if (ended := time.monotonic()) - began > _hints.LONG_WAIT_S:
            _hints.after_long_wait(self._node, self.name, began, ended)
        if isinstance(verdict, tuple):
            raise self._refusal(*verdict)

    def _refusal(self, answer: int, retry_after_ms: int) -> ThrottledError:
        """Return the exception for a refusal. Its message has no time, so that the log can recognize duplicates."""
        reason, explanation = _REASONS[answer]
        if reason == "rate" and "quota" in self._limits:  # the engine has one answer for both
            explanation = f"its quota is spent, or {explanation}" if "rate" in self._limits else "its quota is spent"
        text = f"the throttle {checks.shown(self.name)} has refused this call: {explanation}"
        retry_after = retry_after_ms / 1000 or UNKNOWN_RETRY_S
        error = ThrottledError(text, name=self.name, reason=reason, retry_after=retry_after)
        if retry_after_ms:
            error._ends_at_ms = _native.wall_ms() + retry_after_ms
        _reports.note_refusal(self.name, self._limits, reason)
        _hints.after_refusal(self._node, self.name, reason)
        return error

    def _outcome_of(self, kind: type[BaseException], error: BaseException | None) -> int:
        """Return what a block that ends with this exception means for the circuit breaker."""
        if not isinstance(error, BaseException):  # a direct call of `__exit__` may pass only the class
            error = kind.__new__(kind)
        if not isinstance(error, Exception):
            if not is_own_cancellation(error):
                return NEITHER
        elif self._expected.judge(error):
            # If an inner throttle has refused the call, the upstream's health is unknown.
            return NEITHER if isinstance(error, ThrottledError) else SUCCEEDED
        self._note_failure(_reports.label_of(error))
        return FAILED

    def _note_failure(self, label: str) -> None:
        _reports.note_failure(self._node.native, self.name, self._limits, label)

    def _after_exit(self) -> None:
        _waits.wait(self._node, None, EXIT_MS_MAX)

    async def _after_aexit(self, is_awaited: int) -> None:
        if is_awaited:
            await _waits.await_engine(self._node, None, EXIT_MS_MAX)

    async def _aexit_with_error(self, ticket: _native.Ticket, outcome: int) -> None:
        """Release the slot after a delay, because asyncio closes an aborted request's socket only in its next cycle.

        Otherwise another worker's request could reach the upstream first."""
        try:
            may_be_overtaken = "concurrency" in self._limits and self._node.enabled and outcome != SUCCEEDED
            await asyncio.sleep(ABORT_S if may_be_overtaken else 0)
        finally:
            is_awaited = self._give_back(ticket, outcome)
        await self._after_aexit(is_awaited)
