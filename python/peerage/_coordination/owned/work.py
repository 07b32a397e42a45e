"""One name that runs here: what `open` has loaded, the task of `run`, and the requests and connections that work with it."""

from __future__ import annotations

import asyncio
import contextlib
import enum
import logging
import random
from collections.abc import Callable, Coroutine
from typing import Any, TypeVar

from ..bus import after_a_turn
from ..leases.lease import LeaseLost
from ..._node.processes._closing import create_owned_task
from ..._adapters.django.connections import acheck_connections, start_check

log = logging.getLogger("peerage")

LEAVE_S = 1.0           # for a connection that was told to end
RESTARTS_S = (1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 60.0)

T = TypeVar("T")
Run = Callable[[str, int], Coroutine[Any, Any, Any]]
Open = Callable[[str, int], contextlib.AbstractAsyncContextManager[Any]]

_jitter = random.SystemRandom()         # an application may seed `random` alike in all workers


class MovedError(Exception):
    """The work has ended before its visit: another worker may have the name now."""


async def ends_cancelled(task: asyncio.Task[Any]) -> bool:
    """Wait for a task, and cancel it if the caller is cancelled. Returns whether it was cancelled without the caller."""
    try:
        await asyncio.wait((task,))
    except asyncio.CancelledError:
        task.cancel()
        await asyncio.wait((task,))
        raise
    return task.cancelled()


async def result_of(task: asyncio.Task[T]) -> T:
    """Await a task. If something that it waits for is cancelled, it has failed, and the caller goes on."""
    if await ends_cancelled(task):
        raise RuntimeError("something that it waited for was cancelled")
    return task.result()


class Phase(enum.Enum):
    """OPENING -> OPEN -> CLOSING. If `open` fails while the name stays here, it begins again."""

    OPENING = enum.auto()       # before the `yield` of `open`, or in the pause after it has failed
    OPEN = enum.auto()          # `run` and the visits. Without `open`, the only phase
    CLOSING = enum.auto()       # these end, and then what follows the `yield` runs


class Pauses:
    """Before the next attempt of a function that has failed: longer each time, and with jitter, so that names that have
    failed together don't come back together."""

    def __init__(self, name: str) -> None:
        self._name, self._failures, self._began = name, 0, asyncio.get_running_loop().time()

    async def after(self, error: BaseException) -> None:
        loop = asyncio.get_running_loop()
        if loop.time() - self._began > RESTARTS_S[-1]:
            self._failures = 0
        longest = RESTARTS_S[min(self._failures, len(RESTARTS_S) - 1)]
        self._failures += 1
        if not isinstance(error, LeaseLost):        # then this task is about to be cancelled
            log.error("the work of %r failed. It begins again in %g s or sooner", self._name, longest, exc_info=error)
        await asyncio.sleep(_jitter.uniform(longest / 2, longest))
        self._began = loop.time()


class Work:
    def __init__(self, name: str, epoch: int, run: Run | None, open: Open | None = None) -> None:
        self.name, self.epoch, self.since = name, epoch, asyncio.get_running_loop().time()
        self.is_ending = self.is_cancelled = False
        self.at_end: set[Callable[[], Any]] = set()     # called when the name has to leave
        self._run, self._may_close = run, asyncio.Event()
        self._visits: dict[asyncio.Task[Any], Callable[[], Any] | None] = {}
        self._task: asyncio.Task[None] | None = None
        self._attempt: asyncio.Task[Any] | None = None      # of `run`. It outlasts `_task` if that is cancelled twice
        self._opener: asyncio.Task[None] | None = None
        self.phase = Phase.OPENING
        if open is None:
            self._begin()
        else:
            self._opener = create_owned_task(self._keep_open(open), name=f"{name} (open)")

    @property
    def takes_visits(self) -> bool:
        return self.phase is Phase.OPEN and not self.is_ending

    @property
    def is_unsaved(self) -> bool:
        """Has `open` passed its `yield`, and not ended?"""
        return self._opener is not None and self.phase is not Phase.OPENING

    def _begin(self) -> None:
        self.phase, self._has_begun = Phase.OPEN, self._run is None
        if self._run is not None:
            self._task = create_owned_task(self._run_on(self._run), name=f"{self.name} (owned)")

    async def _keep_open(self, open: Open) -> None:
        """Both halves run in this one task, so locks, task groups and context variables may span the `yield`."""
        pauses = Pauses(self.name)
        while not self.is_ending:
            try:
                await acheck_connections()
                async with open(self.name, self.epoch):
                    await self._stay_open()
            except (Exception, asyncio.CancelledError) as error:        # it may have awaited something that was cancelled
                if isinstance(error, asyncio.CancelledError) and (self.is_ending or _is_cancelled()):
                    raise
                if self.is_ending:
                    log.exception("the work of %r failed at its end, so its last changes may be lost", self.name)
                    return
                self.phase = Phase.OPENING
                await pauses.after(error)
            else:
                self.phase = Phase.OPENING

    async def _stay_open(self) -> None:
        try:
            if not self.is_ending:
                self._begin()
                await self._may_close.wait()
        finally:
            self.phase = Phase.CLOSING
            await self._cancel_users()
            if self._attempt is not None:
                await asyncio.wait((self._attempt,))
            await acheck_connections()

    async def _run_on(self, run: Run) -> None:
        """Until it returns."""
        self._has_begun, pauses = True, Pauses(self.name)
        while True:
            try:
                start_check()
                self._attempt = asyncio.create_task(run(self.name, self.epoch))
                await result_of(self._attempt)
                return
            except Exception as error:
                await pauses.after(error)

    async def visit(self, coroutine: Coroutine[Any, Any, Any], leave: Callable[[], Any] | None = None) -> None:
        """Run a coroutine that needs this work, such as a request. If the name has to leave, `leave` is called, and the
        coroutine has a second to end. Without `leave`, the name stays until it has ended. A MovedError if it was
        cancelled because the name has left."""
        # The name's function makes what requests need, and its task is created one turn after this object.
        task = create_owned_task(coroutine if self._has_begun else after_a_turn(coroutine))
        self._visits[task] = leave
        try:
            if await ends_cancelled(task):
                raise MovedError
        finally:
            del self._visits[task]
        task.result()

    async def end(self, patience: float) -> None:
        """Let nobody in, wait for requests, end the task, and close what was opened."""
        self.is_ending = True
        for visit, leave in list(self._visits.items()):
            if leave is not None:
                leave()
                asyncio.get_running_loop().call_later(min(LEAVE_S, patience), visit.cancel)
        for call in list(self.at_end):
            call()
        if self._visits and patience:
            await asyncio.wait(list(self._visits), timeout=patience)
        self.is_cancelled = True
        await self._cancel_users()
        if self._opener is not None:
            self._may_close.set()
            if self.phase is Phase.OPENING:     # a save is never cancelled
                self._opener.cancel()
            await asyncio.wait((self._opener,))

    async def _cancel_users(self) -> None:
        left = [task for task in (*self._visits, self._task) if task is not None and not task.done()]
        for task in left:
            task.cancel()
        if left:
            await asyncio.wait(left)


def _is_cancelled() -> bool:
    """Python 3.10 can't tell."""
    return bool(getattr(asyncio.current_task(), "cancelling", int)())
