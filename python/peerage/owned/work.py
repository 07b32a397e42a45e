"""One name that runs here: its task, and the requests and connections that work with it."""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Callable, Coroutine
from typing import Any, TypeVar

from ..leases.lease import LeaseLost

log = logging.getLogger("peerage")

LEAVE_S = 1.0           # for a connection that was told to end
RESTARTS_S = (1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 60.0)

T = TypeVar("T")
Run = Callable[[str, int], Coroutine[Any, Any, Any]]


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


async def run_apart(coroutine: Coroutine[Any, Any, T]) -> T:
    """Run it in a task of its own. If something that it waits for is cancelled, it has failed, and the caller goes on."""
    task = asyncio.create_task(coroutine)
    if await ends_cancelled(task):
        raise RuntimeError("something that it waited for was cancelled")
    return task.result()


async def after_a_turn(coroutine: Coroutine[Any, Any, T]) -> T:
    with contextlib.closing(coroutine):
        await asyncio.sleep(0)
        return await coroutine


class Work:
    def __init__(self, name: str, epoch: int, run: Run | None) -> None:
        self.name, self.epoch, self.since = name, epoch, asyncio.get_running_loop().time()
        self.is_ending = self.is_cancelled = False
        self._has_begun = run is None
        self._visits: dict[asyncio.Task[Any], Callable[[], Any] | None] = {}
        self._task = None if run is None else asyncio.create_task(self._run_on(run), name=f"{name} (owned)")

    async def _run_on(self, run: Run) -> None:
        """Until it returns. If it fails again and again, it begins later each time."""
        self._has_begun, failures = True, 0
        while True:
            began = asyncio.get_running_loop().time()
            try:
                await run_apart(run(self.name, self.epoch))
                return
            except Exception as error:
                if asyncio.get_running_loop().time() - began > RESTARTS_S[-1]:
                    failures = 0
                pause = RESTARTS_S[min(failures, len(RESTARTS_S) - 1)]
                failures += 1
                if not isinstance(error, LeaseLost):        # then this task is about to be cancelled
                    log.exception("the work of %r failed. It begins again in %g s", self.name, pause)
            await asyncio.sleep(pause)

    async def visit(self, coroutine: Coroutine[Any, Any, Any], leave: Callable[[], Any] | None = None) -> None:
        """Run a coroutine that needs this work, such as a request. If the name has to leave, `leave` is called, and the
        coroutine has a second to end. Without `leave`, the name stays until it has ended. A MovedError if it was
        cancelled because the name has left."""
        # The name's function makes what requests need, and its task is created one turn after this object.
        task = asyncio.create_task(coroutine if self._has_begun else after_a_turn(coroutine))
        self._visits[task] = leave
        try:
            if await ends_cancelled(task):
                raise MovedError
        finally:
            del self._visits[task]
        task.result()

    async def end(self, patience: float) -> None:
        """Let nobody in, wait for requests, and end the task."""
        self.is_ending = True
        for visit, leave in list(self._visits.items()):
            if leave is not None:
                leave()
                asyncio.get_running_loop().call_later(min(LEAVE_S, patience), visit.cancel)
        if self._visits and patience:
            await asyncio.wait(list(self._visits), timeout=patience)
        left = [*self._visits, *([self._task] if self._task is not None else [])]
        self.is_cancelled = True
        for task in left:
            task.cancel()
        if left:
            await asyncio.wait(left)
