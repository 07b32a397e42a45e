"""The context manager. Its `__exit__` and `__aexit__` are in native/binding/throttles.c."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from typing import Any

from .. import _native, checks, options
from ..checks import Seconds
from ..node import Node
from . import _arguments, _waits
from ._refusals import NO_ROOM, refusal

# An exit waits until the decider knows of it, so that the next caller in any worker finds the slot free and the failure
# counted. After this time the news travels on without the caller.
EXIT_MS_MAX = 100
ABORT_S = 0.01  # for the upstream to notice an aborted request
SUCCEEDED = 1  # the engine's `enum throttle_outcome`
RESUME = -1


class Throttle(_native.Blocks):
    """Limits a block of code for all workers together. `peerage.throttle` and `Peers.throttle` make it.

        origin = peerage.throttle("origin", concurrency=8, rate="30/s", failures=10)

        with origin:        # or `async with origin:`
            ...

    Entering waits for the caller's turn, or raises `ThrottledError`. Any number of threads, tasks and greenlets may use
    one object. It is not reentrant: a nested block needs a slot of its own."""

    def __init__(
        self,
        node: Node,
        name: str,
        *,
        concurrency: int | None,
        rate: str | float | None,
        burst: int,
        wait: Seconds | None,
        failures: int | None,
        rest: Seconds,
        expected: type[Exception] | Iterable[type[Exception]],
    ) -> None:
        self.name = name
        self._node = node
        self._has_slots = concurrency is not None
        self._rest_ms = _arguments.rest_ms(rest)
        super().__init__(
            node.native,
            options.exception_classes(expected),
            _arguments.name_bytes(name),
            _arguments.optional_count("concurrency", concurrency),
            _arguments.interval_us(rate),
            _arguments.burst_count(burst, rate),
            _arguments.optional_count("failures", failures),
            self._rest_ms,
            _arguments.wait_ms(wait),
        )

    def __repr__(self) -> str:
        return f"<peerage.Throttle {self.name!r}>"

    def __enter__(self) -> Throttle:
        if not _waits.is_prepared(self._node):
            _waits.prepare(self._node)
        ticket = None
        try:
            ticket = self._enqueue()
            while (verdict := self._claim(ticket)) is False:
                _waits.wait(self._node, ticket)
            if verdict is not True:
                raise refusal(self.name, *verdict)
            return self
        except BaseException:
            if ticket is not None:
                self._abandon(ticket)
            raise

    async def __aenter__(self) -> Throttle:
        if not _waits.is_prepared(self._node):
            await _waits.aprepare(self._node)
        ticket = None
        try:
            ticket = self._enqueue()
            while (verdict := self._claim(ticket)) is False:
                await _waits.await_engine(self._node, ticket)
            if verdict is not True:
                raise refusal(self.name, *verdict)
            return self
        except BaseException:
            if ticket is not None:
                self._abandon(ticket)
            raise

    def _after_exit(self) -> None:
        _waits.wait(self._node, None, EXIT_MS_MAX)

    async def _after_aexit(self, is_awaited: int) -> None:
        if is_awaited:
            await _waits.await_engine(self._node, None, EXIT_MS_MAX)

    async def _aexit_with_error(self, ticket: _native.Ticket, outcome: int) -> None:
        """Give the slot back a moment later, because asyncio closes an aborted request's socket only in its next turn.

        Otherwise another worker's request could reach the upstream first."""
        try:
            may_be_overtaken = self._has_slots and self._node.enabled and outcome != SUCCEEDED
            await asyncio.sleep(ABORT_S if may_be_overtaken else 0)
        finally:
            is_awaited = self._give_back(ticket, outcome)
        await self._after_aexit(is_awaited)

    def pause(self, duration: Seconds | bytes | None) -> None:
        """Let nobody enter for this time, in any worker. Blocks that run go on, and a longer pause stays.

        `duration` may also be the value of a `Retry-After` header, as seconds or as a date. A text pauses for at most a
        day. None, or a text that can't be read, pauses for `rest`."""
        self._change_pause(_arguments.pause_ms(duration, self._rest_ms))

    async def apause(self, duration: Seconds | bytes | None) -> None:
        """`pause`, from an event loop."""
        await self._achange_pause(_arguments.pause_ms(duration, self._rest_ms))

    def resume(self) -> None:
        """End a pause, in all workers. An open circuit breaker stays open."""
        self._change_pause(RESUME)

    async def aresume(self) -> None:
        """`resume`, from an event loop."""
        await self._achange_pause(RESUME)

    def stats(self) -> dict[str, Any]:
        """Return this worker's `running`, `waiting`, `entered` and `refused` callers, and the `paused_seconds` and
        `breaker_open` of the fleet. All are 0 unless the name is among the 200 that this worker has used last."""
        for row in _native.throttle_rows(self._node.native):
            if row.pop("name") == self.name:
                return row
        return {"running": 0, "waiting": 0, "entered": 0, "refused": 0, "paused_seconds": 0.0, "breaker_open": False}

    def _change_pause(self, pause_ms: int) -> None:
        if not _waits.is_prepared(self._node):
            _waits.prepare(self._node)
        self._record_pause(pause_ms)
        _waits.wait(self._node, None)

    async def _achange_pause(self, pause_ms: int) -> None:
        if not _waits.is_prepared(self._node):
            await _waits.aprepare(self._node)
        self._record_pause(pause_ms)
        await _waits.await_engine(self._node, None)

    def _record_pause(self, pause_ms: int) -> None:
        if not self._pause(pause_ms):
            raise _native.FullError(f"there is no room for the throttle {checks.shown(self.name)}: {NO_ROOM}")
