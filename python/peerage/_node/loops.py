"""Event loops. Each loop that asks has a client, which brings the answers: the loop watches its one
descriptor. The first loop also runs the async functions that are loaded at their key's owner."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import math
import sys
import traceback
import weakref
from collections.abc import Callable
from typing import Any

from .._native import ClosedError, Load, LoopClient, Node
from . import seams


class Loops:
    """The event loops of this process, as far as they ask this node or load for it."""

    def __init__(self, node: Node, serve: Callable[[Load, bool], Any], has_first: Callable[[bool], Any]) -> None:
        self.node, self._serve, self._has_first = node, serve, has_first
        self.reset()

    def reset(self) -> None:
        """As before the first start: after a fork, and when the node is opened again."""
        self._first: Callable[[], Any] = lambda: None
        self.first_is_temporary = False
        self._background: weakref.WeakSet[asyncio.Task[Any]] = weakref.WeakSet()

    def client(self, loop: Any) -> LoopClient:
        """This loop's client. The loop's own reader handle keeps it."""
        client = self.node.loop_client(loop)
        if client is None:
            client = LoopClient(self.node, loop, weakly(self._load))
            # The reader serves all requests, so it must not have the context of the first one.
            contextvars.Context().run(loop.add_reader, client.fileno(), client.run)
        if self._first() is not loop:
            self.adopt(loop)
        return client

    def adopt(self, loop: Any, is_startup: bool = False) -> None:
        """The first loop that starts or asks the node runs async functions for other nodes. When it is
        closed, the next loop that does so takes its place. `is_startup`: the caller starts the application, and is
        no request."""
        if self.first() is None:
            self.first_is_temporary = seams.frameworks.current.is_bridge_loop(loop) or _is_within_request()
            self._first = weakref.ref(loop)
            self.node.set_load_client(self.client(loop))
            self._has_first(is_startup)

    def first(self) -> Any:
        """The loop that runs async functions for nobody in particular, or None."""
        found = self._first()
        return None if found is None or found.is_closed() else found

    def lasting(self) -> Any:
        """The first loop, unless it ends with one request or task."""
        return None if self.first_is_temporary else self.first()

    def forget_first(self) -> None:
        self._first = lambda: None

    def drop(self, loop: Any) -> None:
        """After close: tell this loop's waiters, then leave the loop alone."""
        client = self.node.loop_client(loop)
        if client is not None:
            client.run()
            loop.remove_reader(client.fileno())
            client.gone()

    # -- loads for other nodes ------------------------------------------------------------------

    def _load(self, load: Load) -> None:
        if (task := self._serve(load, True)) is not None:
            self._background.add(self.keep(load, task))

    def cancel_background(self) -> None:
        """Cancel the loads that are no caller's own task, such as early refreshes. Any thread may call it."""
        for task in list(self._background):
            loop = task.get_loop()
            with contextlib.suppress(RuntimeError):     # the loop is closed
                if loop.is_running() and loop is not asyncio._get_running_loop():
                    loop.call_soon_threadsafe(task.cancel)
                else:
                    task.cancel()

    def keep(self, load: Load, task: asyncio.Task[Any]) -> asyncio.Task[Any]:
        """Let the client, and so the loop, keep the task of a load. If the loop ends, the load is lost, and those who
        wait elsewhere ask again. The client cancels the task if it takes far too long."""
        tasks = self.client(asyncio.get_running_loop()).tasks
        tasks[load.load_id] = task
        task.add_done_callback(lambda _: tasks.pop(load.load_id, None))
        return task


async def next_change(event: asyncio.Event, seconds: float) -> None:
    """Wait until the event is set or the time is over, and clear the event. asyncio.wait_for loses a cancellation that
    comes at the same moment (before Python 3.12)."""
    timer = None if seconds == math.inf else asyncio.get_running_loop().call_later(max(seconds, 0), event.set)
    try:
        await event.wait()
    finally:
        if timer is not None:
            timer.cancel()
    event.clear()


def _is_within_request() -> bool:
    """Was the running loop made within a WSGI request or a Celery task?"""
    return any(
        frame.f_code.co_varnames[: frame.f_code.co_argcount][-1:] == ("start_response",)
        or frame.f_globals.get("__name__") == "celery.app.trace" for frame, _ in traceback.walk_stack(sys._getframe()))


def in_loop() -> bool:
    return asyncio._get_running_loop() is not None


def weakly(method: Any) -> Callable[..., Any]:
    """A bound method that does not keep its object."""
    weak = weakref.WeakMethod(method)

    def call(*args: Any) -> Any:
        found = weak()
        if found is None:
            raise ClosedError("the peer layer is closed")
        return found(*args)

    return call
