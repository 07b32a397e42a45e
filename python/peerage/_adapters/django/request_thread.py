"""Builds the cache key of an async call on the thread of its Django request.

Django runs a request's sync middleware and its queries on one thread. The event loop sees nothing of that thread's
connections and thread-locals, so a tenant that lives there is unknown on the loop. A tenant that async code has set may
in turn be unknown on the thread. So the key is built in both places, and the thread's key wins unless only the loop
knows a tenant.

asgiref keeps the values of a `Local` in the context, but shows them only on a thread to which it has carried that
context itself. It has not done so for a loop that got its task by `run_coroutine_threadsafe`. So `adopt_locals` makes
the values visible on the loop before the loop is asked.

The thread may itself be waiting for the call, so it gets one second to answer. A cache operation waits longer only if
the thread's key has won over a different key before, and the loop knows no tenant.
"""

from __future__ import annotations

import asyncio
import contextvars
import enum
import functools
import logging
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any, NamedTuple, TypeVar, cast

import asgiref.sync
from asgiref.sync import SyncToAsync, sync_to_async
from django.conf import settings

from ..._base.bounded import BoundedDict
from ..._base.interruptions import expected
from ..._base.warn_once import warn_once
from .settings import switch

T = TypeVar("T")

log = logging.getLogger("peerage")

SETTING = "PEERAGE_KEYS_NEED_THREAD"
# The wait for the thread is split into steps, so that a stall of the event loop uses up only one step.
STEPS = 10
STEP_S = 0.1
CHOICES_MAX = 4096
# The request's thread counts as having no tenant only if this many new threads give the same answer as it does. One
# would not be enough: it may reuse the id of a thread that has ended, under which the application still keeps a tenant.
NEW_THREADS = 8
CURE = f"If no key depends on that thread, set {SETTING} = False"
WAITS = (
    "An async call waits for its request's thread, which has the tenant. If that thread waits for the call, both "
    "hang; use async_to_sync"
)


class Failure(enum.Enum):
    """Stands for a result that the event loop or the thread could not give."""

    RAISED = enum.auto()  # the function has raised, as it may where there is no tenant
    NO_THREAD = enum.auto()  # the task has outlived its request, or runs on its thread, so no query could run either
    BUSY = enum.auto()  # the thread has not answered in time


class Found(NamedTuple):
    value: Any  # the function's result in the place that has won, or Failure.RAISED
    is_busy: bool = False  # the loop has won only because the thread has not answered in time

    def value_or(self, function: Callable[[], T]) -> T:
        """Return the value. If there is none, call the function again, so that it raises for its caller."""
        if self.value is Failure.RAISED:
            return function()
        return cast("T", self.value)


def is_wanted() -> bool:
    """Return whether Django is in use, and the site has not declared that its keys need no thread."""
    return settings.configured and switch(settings, SETTING, default=True)


def adopt_locals() -> None:
    """Make the `Local` values of the task's context visible on this thread, as `sync_to_async` does when it returns."""
    if restore := getattr(asgiref.sync, "_restore_context", None):
        # `restore` asks each value for its class, which would evaluate a lazy object of the application.
        restore(
            {
                variable: value
                for variable, value in contextvars.copy_context().items()
                if type(value).__module__ == "asgiref.local"
            }
        )


def _tried(function: Callable[[], Any]) -> Any:
    try:
        return function()
    except expected(Exception):
        return Failure.RAISED


_tried_on_thread = sync_to_async(_tried)


@functools.cache
def _announce() -> None:
    log.info("Async calls wait for their request's thread, because their keys may name a tenant there. %s", CURE)


async def ask(function: Callable[[], Any], *, has_deadline: bool = True) -> Any:
    """Call the function on the thread that runs this task's queries, and return its result or a Failure."""
    if _is_this_thread():
        return Failure.NO_THREAD
    _announce()
    deadline = _Deadline() if has_deadline else None
    try:
        return await _tried_on_thread(function)
    except asyncio.CancelledError:
        if deadline is not None and deadline.stop():
            return Failure.BUSY
        warn_once(
            "An async call was cancelled, as by a timeout, while it waited for its request's thread, which may "
            f"have its tenant. {CURE}"
        )
        raise
    except expected(RuntimeError):  # asgiref has no thread for this task
        return Failure.NO_THREAD
    finally:
        if deadline is not None:
            deadline.stop()


class _Deadline:
    """Cancels the current task when the wait for the thread times out, as `asyncio.timeout` does from Python 3.11 on.

    A second task with `asyncio.wait` would make each async cache operation a third slower.
    """

    def __init__(self) -> None:
        self._task: Any = asyncio.current_task()
        self._cancellations = getattr(self._task, "cancelling", int)()
        self._has_cancelled = False
        self._timer = asyncio.get_running_loop().call_later(STEP_S, self._step, STEPS - 1)

    def _step(self, left: int) -> None:
        if left:
            self._timer = asyncio.get_running_loop().call_later(STEP_S, self._step, left - 1)
        else:
            self._has_cancelled = self._task.cancel()

    def stop(self) -> bool:
        """Stop the timer, and return whether only it has cancelled the task. Python 3.10 can't see other causes."""
        self._timer.cancel()
        has_cancelled, self._has_cancelled = self._has_cancelled, False
        return has_cancelled and getattr(self._task, "uncancel", int)() <= self._cancellations


def _is_this_thread() -> bool:
    """Return whether this event loop runs on the request's own thread, as when a sync view calls `asyncio.run`. If
    asgiref does not reveal that, the deadline ends the wait."""
    request = SyncToAsync.thread_sensitive_context.get(None)
    executor = request and SyncToAsync.context_to_thread_executor.get(request)
    return threading.current_thread() in getattr(executor, "_threads", ())


class KeySource:
    """Chooses between the event loop and the request's thread for one source of keys, such as a KEY_FUNCTION.

    Its methods take `make`, which gives the keys of one call, and `probe`, which gives a hashable value that depends on
    the tenant as `make` does, but not on the call.
    """

    def __init__(self) -> None:
        self._has_chosen_thread = False  # a thread's answer has once been preferred to a different answer of the loop
        # Whether the loop wins, keyed by the results of `probe` on the loop and on the thread.
        self._choices: dict[tuple[Any, Any], bool] = BoundedDict(CHOICES_MAX)

    async def make(self, make: Callable[[], T], probe: Callable[[], Any]) -> T:
        """Return what `make` gives on the request's thread, unless only the event loop knows a tenant."""
        found = await self.find(make, probe)
        if found.is_busy:
            warn_once(
                "An async call has made its key on the event loop, because its request's thread was busy for a "
                f"second. If that thread waits for the call, use async_to_sync. {CURE}"
            )
        return found.value_or(make)

    async def make_unless_busy(self, make: Callable[[], T]) -> T | None:
        found = await self.find(make, make)
        return None if found.is_busy else found.value_or(make)

    async def ask(self, make: Callable[[], bytes]) -> bytes | None:
        """Return what `make` gives on the thread, b"" if it gives nothing there, or None if the thread is busy."""
        if (found := await ask(make)) is Failure.BUSY:
            return None
        return found if type(found) is bytes else b""

    async def find(self, make: Callable[[], Any], probe: Callable[[], Any]) -> Found:
        """Return the result of `make` in the place whose key wins."""

        def on_thread() -> tuple[Any, Any]:
            there = _tried(make)
            return there, None if there == here else _tried(probe)

        # Call both before the wait, because another task may change the loop's tenant meanwhile.
        here = _tried(make)
        probed_here = _tried(probe)
        answer = await ask(on_thread)
        if type(answer) is Failure and self._has_chosen_thread and here == await _without_tenant(make):
            if answer is Failure.BUSY:
                warn_once(WAITS)
                answer = await ask(on_thread, has_deadline=False)
            else:
                warn_once(
                    "An async call has made its key without a tenant, because it has no request's thread. A task "
                    "that outlives its request must set the tenant itself"
                )
        if type(answer) is Failure:
            return Found(here, is_busy=answer is Failure.BUSY)
        there, probed = answer
        if there == here:
            return Found(there)
        if there is Failure.RAISED or (
            here is not Failure.RAISED and await self._chooses_loop((probed_here, probed), make, here, there)
        ):
            return Found(here)
        self._has_chosen_thread = True
        return Found(there)

    async def _chooses_loop(self, probed: tuple[Any, Any], make: Callable[[], Any], here: Any, there: Any) -> bool:
        """Choose between two different keys. That needs a new thread, so the choice is cached per pair of tenants."""
        if (is_loop := self._choices.get(probed)) is None:
            is_loop = await _is_tenant_on_loop(make, here, there)
            if probed[0] != probed[1]:
                self._choices[probed] = is_loop
        return is_loop


async def _is_tenant_on_loop(make: Callable[[], Any], here: Any, there: Any) -> bool:
    """Return whether the event loop knows the tenant, rather than the request's thread.

    If both know one, the loop's tenant wins only if this task has set it. A thread-local of the loop's thread may be
    left over from the import of a module.
    """
    if here == (bare := await _without_tenant(make)):
        return False
    is_set_by_task = bool(here != contextvars.Context().run(_tried, make))
    return is_set_by_task or (there == bare and all(bare == each for each in await _on_new_threads(make, NEW_THREADS)))


async def _without_tenant(make: Callable[[], Any]) -> Any:
    """Return what `make` gives on a new thread, which has this task's context and no tenant of its own."""
    return (await _on_new_threads(make, 1))[0]


async def _on_new_threads(make: Callable[[], Any], count: int) -> list[Any]:
    """Return what `make` gives on each of this many new threads, which all live at once."""
    executors = [ThreadPoolExecutor(1) for _ in range(count)]
    try:
        return [await sync_to_async(_tried, thread_sensitive=False, executor=each)(make) for each in executors]
    finally:
        for executor in executors:
            executor.shutdown(wait=False)
