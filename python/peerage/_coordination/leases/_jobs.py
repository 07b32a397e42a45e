"""Calls the function of a schedule, on the schedule's thread. If the function returns an awaitable, that runs on the
application's event loop, where the application's connections are, or on a new loop if there is none."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import time
from collections.abc import Awaitable, Callable
from typing import Any

from ..._adapters.django.connections import async_job_connections, job_connections
from ..._base import checks
from ..._base.greenlets import Wakeup
from ..._base.signatures import signature_of
from ..._node.node import Node
from ..._node.processes._shutdown import shutdown
from .lease import Held

CHECK_S = 0.05  # the time between two checks of an async run's lease
STOPPED_S = 2.5  # a loop counts as stopped only after this time, because a server pauses it briefly between phases
GENERATOR = "a schedule can't run a generator: its body would never begin. Remove the `yield`"


class CutError(Exception):
    """Raised when a run is cancelled because the worker shuts down, and can't wait for the run any longer."""


def check(function: Any) -> None:
    """Raise TypeError unless a schedule can run this function."""
    checks.function("a schedule decorates a function without arguments", function)
    for called in (function, type(function).__call__):
        if inspect.isgeneratorfunction(called) or inspect.isasyncgenfunction(called):
            raise TypeError(GENERATOR)
    if hasattr(function, "__wrapped__"):  # its decorator may supply the arguments
        return
    try:
        with contextlib.suppress(ValueError):  # a compiled function may not name its parameters
            signature_of(function).bind()
    except TypeError as error:
        raise TypeError(
            f"a schedule needs a function without arguments: {error}. "
            "Give each parameter a default, or use functools.partial"
        ) from None


def run(function: Callable[[], Any], held: Held, node: Node) -> None:
    with node.closing.running_job():
        with job_connections(keeps=False):
            result = function()
        if inspect.isawaitable(result):
            loop = node.loops.lasting()
            if loop is None or not loop.is_running():
                asyncio.run(_await_while_held(result, held))
            else:
                _run_on(loop, result, held, node)
        elif inspect.isgenerator(result) or inspect.isasyncgen(result):
            raise TypeError(GENERATOR)


class _LastingTask(asyncio.Task[None]):
    """A task that ignores a cancellation while its loop is stopped.

    When `asyncio.run` ends, it stops the loop, cancels all tasks, and waits for them. So it lets this task finish.
    """

    is_awaited = False

    def cancel(self, msg: Any = None) -> bool:
        self.is_awaited |= not self.get_loop().is_running()
        return self.get_loop().is_running() and super().cancel(msg)


def _run_on(loop: asyncio.AbstractEventLoop, pending: Awaitable[Any], held: Held, node: Node) -> None:
    """Run an awaitable on another thread's event loop, and block until it has ended."""
    kind: type[asyncio.Task[Any]]
    if node.is_guest or node.role.is_served:
        kind = _LastingTask
    else:
        kind = asyncio.Task
    tasks: list[asyncio.Task[None]] = []
    has_ended = Wakeup()

    def begin() -> None:
        tasks.append(kind(_await_while_held(pending, held), loop=loop))
        tasks[0].add_done_callback(lambda _: has_ended.set())

    loop.call_soon_threadsafe(begin)
    ran_at = time.monotonic()
    is_cut = False
    while not (tasks and tasks[0].done()):
        if loop.is_closed():
            raise RuntimeError("its event loop was closed")
        is_awaited = tasks and getattr(tasks[0], "is_awaited", False)
        if is_awaited and not (is_cut or node.is_guest or shutdown.allows_waiting()):
            is_cut = True
            loop.call_soon_threadsafe(tasks[0].cancel)
        if loop.is_running():
            ran_at = time.monotonic()
        elif time.monotonic() - ran_at > STOPPED_S:
            node.loops.first_is_temporary = True
            loop.call_soon_threadsafe(lambda: tasks[0].cancel())
            raise RuntimeError("its event loop has stopped; later runs get a loop of their own")
        has_ended.wait(1.0)
    if is_cut and tasks[0].cancelled():
        raise CutError
    tasks[0].result()


async def _await_while_held(pending: Awaitable[Any], held: Held) -> None:
    """Await a run, and cancel it as soon as its lease is lost."""
    loop = asyncio.get_running_loop()
    task = asyncio.current_task()
    timer: asyncio.TimerHandle

    def watch() -> None:
        nonlocal timer
        if held.is_valid:
            timer = loop.call_later(CHECK_S, watch)
        elif task is not None:
            task.cancel()

    held.check()  # the lease may have been lost while the loop was busy
    timer = loop.call_later(CHECK_S, watch)
    try:
        async with async_job_connections():
            await pending
    except asyncio.CancelledError:
        held.check()
        raise
    except SystemExit as error:  # SystemExit would end the application's loop
        raise RuntimeError("the function called sys.exit(); let it return or raise instead") from error
    finally:
        timer.cancel()
