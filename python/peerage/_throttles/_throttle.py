"""Defines `Throttle`, the public class."""

from __future__ import annotations

import sys
from typing import Any

from .. import _native
from .._base import checks
from .._base.durations import Seconds
from .._base.expected import Expected, ExpectedOption
from .._base.greenlets import run_to_end
from .._base.moved import exported
from .._node import throttle_names
from .._node.node import Node
from .._node.processes._state import saved_throttles
from . import _arguments, _hints, _reports, _retry_after, _saved_pauses, _waits
from ._block import Block
from ._turn import Turn

RESUME = -1
PLAIN_COST = 1
NONE_EXPECTED = Expected.of(())  # shared, because a program may create a throttle for each call
UNUSED = {"running": 0, "waiting": 0, "entered": 0, "refused": 0, "paused_seconds": 0.0, "breaker_open": False}


@exported
class Throttle(Block):
    """A throttle limits a block of code for all workers together. `peerage.throttle` and `Peers.throttle` make it.

        origin = peerage.throttle("origin", concurrency=8, rate="30/s", failures=10)

        with origin:        # or `async with origin:`
            ...

    Entering the block waits until the limits allow it, or raises `ThrottledError`. Any number of threads, tasks and
    greenlets may use one throttle object. A throttle is not reentrant: a nested block counts as a second one."""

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
        expected: ExpectedOption,
        quota: str | None = None,
    ) -> None:
        self.name = name
        self._node = node
        self._rest_ms = _arguments.rest_ms(rest)
        self._wait_ms = _arguments.wait_ms(wait)
        self._expected = NONE_EXPECTED if type(expected) is tuple and not expected else Expected.of(expected)
        self._engine_limits: tuple[bytes, int, int, int, int, int, int, int, int] = (
            _arguments.name_bytes(name),
            _arguments.optional_count("concurrency", concurrency),
            _arguments.interval_us(rate),
            _arguments.burst_count(burst, rate),
            _arguments.optional_count("failures", failures),
            self._rest_ms,
            self._wait_ms,
            *_arguments.quota(quota),
        )
        super().__init__(node.native, *self._engine_limits, PLAIN_COST)
        limits = {
            "concurrency": concurrency,
            "rate": rate,
            "burst": burst if burst > 1 else None,
            "quota": quota,
            "failures": failures,
        }
        self._limits = {limit: value for limit, value in limits.items() if value}
        if self._limits:  # shielded clients create a throttle without limits for each user
            _reports.note_limits(name, self._limits)
        if quota is not None:
            saved_throttles.note_quota()

    def __repr__(self) -> str:
        return f"<peerage.Throttle {self.name!r}>"

    def turn(self, cost: int = PLAIN_COST) -> Turn:
        """Return a context manager for one block that takes `cost` from the quota. A plain `with` takes 1.

        `cost` is a whole number from 0 to 10**9. If it is only an estimate, set `turn.cost` inside the block to the
        real cost. If the throttle has no quota, `turn` raises `ValueError`."""
        if "quota" not in self._limits:
            raise ValueError(f"turn() needs a quota, and the throttle {checks.shown(self.name)} has none; pass quota=")
        return Turn(self, cost)

    def pause(self, duration: Seconds | bytes | None) -> None:
        """Let no caller in any worker enter the throttle for this time.

        Blocks that are already running continue. If a longer pause is in effect, it is not shortened.

        `duration` may also be a Unix time, or the value of a `Retry-After` header. A string pauses the throttle for at
        most a day. With None, or a string that can't be parsed, the pause lasts for the throttle's `rest`."""
        run_to_end(self._pause_for(duration, _place_of_caller(), is_async=False))

    async def apause(self, duration: Seconds | bytes | None) -> None:
        """Do what `pause` does, from an event loop."""
        await self._pause_for(duration, _place_of_caller(), is_async=True)

    def resume(self) -> None:
        """End a pause, in all workers. An open circuit breaker stays open.

        For the throttle of a shielded client, this also ends the pauses of its models, patterns and credentials."""
        run_to_end(self._resume(is_async=False))

    async def aresume(self) -> None:
        """Do what `resume` does, from an event loop."""
        await self._resume(is_async=True)

    def stats(self) -> dict[str, Any]:
        """Return a dict of the throttle's statistics.

        `running`, `waiting`, `entered` and `refused` count this worker's callers. `paused_seconds` and `breaker_open`
        apply to all workers. A worker keeps statistics only for the 200 throttles that it has used last, and reports
        zeros for any other.

        If the throttle has a quota, `quota_left` is this worker's estimate of what is left. It is negative if real
        costs have overdrawn the quota, and None until this worker knows of a first use."""
        row = _reports.engine_row(self._node.native, self.name)
        stats: dict[str, Any] = {field: row.get(field, default) for field, default in UNUSED.items()}
        if "quota" in self._limits:
            stats["quota_left"] = row["quota_left"] if row.get("quota") else None
        return stats

    async def _pause_for(self, duration: Seconds | bytes | None, cause: str, *, is_async: bool) -> None:
        await self._change_pause(_retry_after.pause_ms(self.name, duration, self._rest_ms), cause, is_async)

    async def _resume(self, *, is_async: bool) -> None:
        """Resume this throttle, and then the throttles that shielded clients derive from it.

        This throttle is first, because a guest (client-only member) knows all pauses only after the decider replies."""
        await self._change_pause(RESUME, "", is_async)
        prefixes = throttle_names.prefixes_below(self.name)
        if shards := {shard for prefix in prefixes for shard in _native.resume_prefix(self._node.native, prefix)}:
            await self._publish(shards, is_async)

    async def _change_pause(self, pause_ms: int, cause: str, is_async: bool) -> None:
        if not _waits.is_prepared(self._node):
            await _waits.aprepare(self._node, is_async=is_async)
        await self._publish({self._record_pause(pause_ms, cause)}, is_async)

    def _record_pause(self, pause_ms: int, cause: str) -> int:
        """Give the engine a pause or resume, and return the shard in which to save it."""
        if not self._pause(pause_ms):
            _hints.log_lack_of_room()
            raise _native.FullError(f"there is no room for the throttle {checks.shown(self.name)}: {_hints.NO_ROOM}")
        _reports.note_pause(self.name, self._limits, pause_ms, cause)
        return _native.pause_shard_of(self.name.encode())

    async def _publish(self, shards: set[int], is_async: bool) -> None:
        """Wait until all workers have the recorded pauses and resumes, and save these shards."""
        if is_async:
            await _waits.await_engine(self._node, None)
        else:
            _waits.wait(self._node, None)
        for shard in shards:
            await _saved_pauses.save(self._node, shard, is_async=is_async)


def _place_of_caller() -> str:
    """Return the file and line that has called a method of a throttle, such as "app.py:12"."""
    method = sys._getframe(1)
    caller = method.f_back or method
    return f"{caller.f_code.co_filename}:{caller.f_lineno}"
