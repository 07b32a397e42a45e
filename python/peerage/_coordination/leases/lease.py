"""`peerage.lease(name).hold()`: work that only one worker may do at a time."""

from __future__ import annotations

import asyncio
import contextlib
import math
from collections.abc import Callable
from typing import Any, Literal

from ..._base import checks, durations
from ..._native import ClosedError, Error, UnsupportedError
from ..._base.durations import Seconds
from ..._base.greenlets import Wakeup, run_to_end
from ..._base.moved import exported
from ..._node.loops import in_loop, next_change
from ..._node.processes._closing import REFUSAL
from . import _guard
from .clock import boot_time
from .keeper import Claim, Keeper
from .leases import Leases
from .postgresql import PostgresArbiter

NOTE_CHARS_MAX = 1024
CONFIRM_S = 10.0        # for the text of `done`, which must not get lost
ANSWER_S = 1.0          # the shortest wait for a first answer. With less, not even a free lease might be granted


@exported
class LeaseLost(Error):
    """This worker does not have the lease any more. Another one may have it."""


@exported
class LeaseTimeout(Error, TimeoutError):
    """The lease was not granted within `wait`. The text says why."""


@exported
class Held:
    """A lease that this worker has. In an `if`, it is false when another worker has done already what `done` names."""

    def __init__(self, keeper: Keeper, claim: Claim) -> None:
        self._keeper, self._claim = keeper, claim

    def __repr__(self) -> str:
        return f"<peerage.Held {self.name!r}, epoch {self.epoch}, {self._claim.state}>"

    def __bool__(self) -> bool:
        return self._claim.state != "done"

    @property
    def name(self) -> str:
        """The name of the lease."""
        return self._claim.name

    @property
    def epoch(self) -> int:
        """A number that grows each time a worker gets this lease. Send it along with what you write to other systems, and
        let them refuse smaller ones."""
        return self._claim.epoch

    @property
    def is_valid(self) -> bool:
        """Does this worker still have the lease?"""
        return self._keeper.holds(self._claim)

    def check(self) -> None:
        """LeaseLost if this worker does not have the lease any more. It takes microseconds, so a plain function can call
        it before each step."""
        if not self.is_valid:
            raise self._lost()

    def _lost(self) -> LeaseLost:
        has_ended = self._claim.state in ("ended", "done")
        reason = self._claim.reason or ("it has ended" if has_ended else "not confirmed in time")
        return LeaseLost(f'the lease "{self.name}" is lost: {reason}')

    def guard(self, cursor: Any) -> None:
        """Call it first in a transaction of your own. Until that transaction ends, nobody else can get the lease.
        LeaseLost if another worker has got it meanwhile. So even a worker that stalled can't write too late.

        `cursor` is a cursor or connection of psycopg or Django, or a session or connection of SQLAlchemy. Outside of a
        transaction, as under autocommit, it is a RuntimeError. `PEER_ARBITER` must be the same PostgreSQL database; with
        another arbiter it is an UnsupportedError."""
        if not _guard.lock(cursor, *self._question()):
            raise self._lost()

    async def aguard(self, cursor: Any) -> None:
        """`guard`, for an async cursor, connection or session of psycopg, SQLAlchemy or asyncpg."""
        if not await _guard.alock(cursor, *self._question()):
            raise self._lost()

    def _question(self) -> tuple[str, tuple[Any, ...]]:
        arbiter = self._keeper.arbiter
        if not isinstance(arbiter, PostgresArbiter):
            raise UnsupportedError(
                "this lease is not kept in PostgreSQL, and guard needs the application's own PostgreSQL database as "
                "PEER_ARBITER; elsewhere, store held.epoch with what you write, and refuse smaller ones")
        self.check()
        return arbiter.guard(self.name, self._claim.session, self.epoch)


@exported
class Lease:
    """Work that only one worker may do at a time.

        async with peerage.lease("leader").hold() as held:      # cancelled when the lease is lost
            print("this worker leads", held.epoch)

        with peerage.lease("migrate").hold(done="release-42") as held:
            if held:                                            # false: another worker has done it
                print("migrate the database here")

    `peerage.lease` and `Peers.lease` make it."""

    def __init__(self, leases: Leases, name: str, best_effort: bool) -> None:
        if not isinstance(best_effort, bool):
            raise TypeError(f"best_effort has the type {checks.kind(best_effort)}; pass True or False")
        self.name, self._leases, self._best_effort = checks.readable("a lease", name), leases, best_effort

    def __repr__(self) -> str:
        return f"<peerage.Lease {self.name!r}>"

    def hold(
        self, *, wait: Seconds | None = None, done: str | None = None, fence: Literal["exit"] | None = None
    ) -> Hold:
        """Wait for the lease, and have it while the body of `with` or `async with` runs.

        - `wait`: how long to wait for it, then a LeaseTimeout. 0 asks once. By default there is no limit.
        - `done`: a text that says what the body does. When it has ended without an exception, the arbiter keeps
          the text until another replaces it. Others who ask for the lease with the same text get a false `Held`, and have nothing to do.
        - `fence="exit"`: if the lease is lost and the body does not end, the process ends.

        If the lease is lost, an async body is cancelled, and LeaseLost is raised. A plain body goes on, so it calls
        `held.check()` before each step. An UnsupportedError says why the arbiter can't be used."""
        limit = math.inf if wait is None else durations.duration("wait", wait)
        if isinstance(done, str) and len(done) > NOTE_CHARS_MAX:
            raise ValueError(f"done has {len(done):,} characters; pass a text of at most {NOTE_CHARS_MAX} characters")
        if done is not None:
            checks.readable("done", done)
        if fence not in (None, "exit"):
            raise ValueError(f"pass another value for fence: None or 'exit', not {checks.shown(fence)}")
        closing = self._leases.node.closing
        hold = Hold(self._keeper(), self.name, limit, lambda note: note == done, done=done, exits=fence is not None,
                    closes_in=closing.seconds_left(self.name))
        closing.note_lease(self.name)
        return hold

    def _keeper(self) -> Keeper:
        return self._leases.keeper(self._best_effort, lease=self.name)


class Hold:
    """For `with` and `async with`, once. There is nothing to do if `is_done` is true of the text that the arbiter keeps
    with the name. The texts `begun` and `done` are written before the body and after it. After `closes_in` seconds, the
    wait ends with a ClosedError."""

    def __init__(
        self, keeper: Keeper, name: str, limit: float, is_done: Callable[[str], bool], *,
        begun: str | None = None, done: str | None = None, exits: bool = False, closes_in: float = math.inf,
    ) -> None:  # fmt: skip
        self._keeper, self._name, self._limit, self._is_done = keeper, name, limit, is_done
        self._begun, self._done, self._exits = begun, done, exits
        self._closes_at = boot_time() + closes_in
        self._claim: Claim | None = None
        self._wakeup, self._has_given_up = Wakeup(), False

    def give_up(self) -> None:
        """Called by another thread: a plain `with` that still waits gets its LeaseTimeout now."""
        self._has_given_up = True
        self._wakeup.set()

    def _begin(self, tell: Callable[[], None]) -> Claim:
        if self._claim is not None:
            raise RuntimeError("this hold() has been entered before; each `with` needs a hold() of its own")
        self._claim = Claim(self._name, self._is_done, tell, self._exits)
        self._keeper.want(self._claim)
        return self._claim

    def _wait_left(self, claim: Claim, since: float) -> float:
        """In seconds. A limit of 0 has no time: it ends with the first answer."""
        if claim.state != "waiting" or self._has_given_up:
            return 0.0
        limit = self._limit if claim.answers else max(self._limit or math.inf, ANSWER_S)
        return min(since + limit, self._closes_at) - boot_time()

    async def _wait(self, seconds: float, is_async: bool) -> None:
        """Wait for a change of the claim. This and its callers suspend only with `is_async`, and block otherwise."""
        if is_async:
            await next_change(self._change, seconds)
        else:
            self._wakeup.wait(seconds)

    async def _enter(self, claim: Claim, *, is_async: bool) -> Held:
        """Wait for the lease, and write `begun`. After an exception, the caller must end the claim."""
        since = boot_time()
        while (left := self._wait_left(claim, since)) > 0:
            await self._wait(left, is_async)
        state, reason = claim.state, claim.reason
        if state == "refused":
            raise UnsupportedError(reason)
        if state == "closed":
            raise ClosedError(reason)
        if state == "waiting" and boot_time() >= self._closes_at:
            raise ClosedError(REFUSAL)
        if state == "waiting":
            raise LeaseTimeout(f'the lease "{claim.name}" was not granted: {reason or "no answer yet"}')
        held = Held(self._keeper, claim)
        if state == "lost":         # while the event loop was busy
            raise held._lost()
        await self._write(claim, self._begun, is_async=is_async)
        return held

    async def _write(self, claim: Claim, text: str | None, *, is_async: bool) -> None:
        if text is None or claim.state == "done":
            return
        until = boot_time() + CONFIRM_S
        self._keeper.write(claim, text)
        while claim.state == "held" and claim.note != text and boot_time() < until:
            await self._wait(until - boot_time(), is_async)
        if claim.note != text:
            raise LeaseLost(f'the arbiter did not confirm "{claim.name}": {text}')

    # -- with ---------------------------------------------------------------------------------

    def __enter__(self) -> Held:
        if in_loop() and self._keeper.is_in_use(self._name):
            raise RuntimeError(f'a task may need this event loop to end the lease "{self._name}": use `async with`')
        claim = self._begin(self._wakeup.set)
        try:
            return run_to_end(self._enter(claim, is_async=False))
        except BaseException:
            self._keeper.end(claim)
            raise

    def __exit__(self, kind: Any, error: BaseException | None, trace: Any) -> None:
        assert self._claim is not None
        try:
            if kind is None and self._claim.state != "done":
                Held(self._keeper, self._claim).check()
                run_to_end(self._write(self._claim, self._done, is_async=False))
        finally:
            self._keeper.end(self._claim)

    # -- async with -----------------------------------------------------------------------------

    async def __aenter__(self) -> Held:
        self._loop, self._change = asyncio.get_running_loop(), asyncio.Event()
        self._task, self._body_runs, self._cancelled = asyncio.current_task(), False, False
        self._cancelling = getattr(self._task, "cancelling", int)()
        claim = self._begin(self._tell_loop)
        try:
            held = await self._enter(claim, is_async=True)
        except BaseException:
            self._keeper.end(claim)
            raise
        self._body_runs = True
        self._hear()            # it may be lost already
        return held

    def _tell_loop(self) -> None:
        with contextlib.suppress(RuntimeError):     # the loop is closed, and its tasks with it
            self._loop.call_soon_threadsafe(self._hear)

    def _hear(self) -> None:
        assert self._claim is not None
        self._change.set()
        if self._body_runs and self._claim.state == "lost" and not self._cancelled:
            self._cancelled = True
            self._task.cancel()  # type: ignore[union-attr]

    async def __aexit__(self, kind: Any, error: BaseException | None, trace: Any) -> None:
        assert self._claim is not None
        self._body_runs, held = False, Held(self._keeper, self._claim)
        try:
            if self._cancelled and not self._is_cancelled_by_others() and kind in (None, asyncio.CancelledError):
                raise held._lost() from None
            if kind is None and self._claim.state != "done":
                held.check()
                await self._write(self._claim, self._done, is_async=True)
        finally:
            self._keeper.end(self._claim)

    def _is_cancelled_by_others(self) -> bool:
        """Take back the one cancellation that was ours. Python 3.10 can't tell them apart."""
        uncancel = getattr(self._task, "uncancel", None)
        return uncancel is not None and uncancel() > self._cancelling
