"""The bus: what one worker publishes, every worker's subscribers get.

    rooms = peerage.bus("rooms")

    async with rooms.subscribe("general", websocket.send_json, lost=resync):
        rooms.publish("general", {"text": "hello"})

A subscriber gets each message once and in its publisher's order, or is told that some may be missing.
"""

from __future__ import annotations

import asyncio
import contextvars
import inspect
import logging
import threading
import time
from collections import deque
from collections.abc import Awaitable, Callable, Generator
from functools import partial
from typing import Any

from .. import _native
from .._base import checks
from .._base.moved import exported
from .._native import Error
from .._node.inboxes import wait
from .._keys.keys import KEY_BYTES_MAX, named
from .._node.loops import in_loop, weakly
from .._node.node import Node
from .._adapters.django.connections import check_connections, doubt_connections, start_check

log = logging.getLogger("peerage")

TURN = 100                  # after so many messages in a row, other tasks on the event loop run
# A web server learns only in a turn of the loop that a client has gone, and asyncio logs each write from the fifth on.
# So a subscriber takes short turns, until it has been behind for a while.
SHORT_TURN, SHORT_TURNS_S = 4, 1.0
Item = tuple[str, Any]      # ("message", value) or ("lost", reason)

# Those of LostError, by the numbers of the native part.
REASONS = {1: "link", 2: "worker", 3: "slow", 4: "closed", 5: "unreadable"}


@exported
class LostError(Error):
    """Messages may be missing here. `reason` is "link" (this worker was cut off, or has stalled), "worker" (another
    worker has died), "slow" (more than 10,000 messages or 16 MiB waited for this subscriber), "unreadable" (this release
    can't read a message of another one), or "closed" (this worker has closed its peer layer, and nothing more will
    come)."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
        self.reason = reason

    def __str__(self) -> str:
        return f"messages may be missing: {self.reason}"


@exported
class Bus:
    """Messages for all workers.

        import asyncio

        rooms = peerage.bus("rooms")

        async with rooms.subscribe("general", print, lost=print):
            rooms.publish("general", "hello")
            await asyncio.sleep(1)          # as long as you want to hear

    `peerage.bus` and `Peers.bus` make it."""

    def __init__(self, node: Node, name: str) -> None:
        self._node, self.name = node, name
        self._prefix = named("a bus", name, None) + b"="

    def __repr__(self) -> str:
        return f"<peerage.Bus {self.name!r}>"

    def publish(self, topic: str | bytes, message: Any) -> None:
        """Send a message to all who have subscribed to the topic. Any thread and any event loop may call it. A worker
        never waits; a guest, which may end at any time, waits until the message has arrived.

        A message is plain data of at most 1 MiB: text, numbers, lists, dicts, dates and so on. Any other object
        is a TypeError, and a larger message a TooBigError. A FullError says that there are more than 257 members, and a
        ClosedError that this one has closed its peer layer."""
        self._node.start_soon()
        self._node.native.publish(self._topic(topic), message)
        self._node.flush_messages()

    def subscribe(
        self, topic: str | bytes, callback: Callable[[Any], Any] | None = None, *,
        lost: Callable[[str], Any] | None = None,
    ) -> Subscription:  # fmt: skip
        """Get the messages of a topic. With a callback, `await` the result, or use it in `async with`, which also ends it.
        Without one, read the messages by `async for`. In a thread, use `with` and `for`.

        Messages that are published from then on arrive once and in their publisher's order. Where some may be missing,
        `lost(reason)` is called, or the iteration raises a LostError. Both can go on with the next message. LostError
        explains the reasons.

        Callbacks are functions or coroutine functions, and those of one subscription run one after the other. On an
        event loop they run there, all others on a thread of peerage. An exception of a callback is logged, unless it
        repeats within a minute, and the next message comes. All subscribers in a process get the same object, so they
        must not change it. Inside a plain callback, `with` does not wait until the other workers know of the new
        subscriber."""
        if callback is None and lost is not None:
            raise TypeError("lost= belongs to a callback, and none was given; pass one, or leave lost= out and catch the "
                            "LostError that an iteration raises")
        if callback is not None and lost is None:
            raise TypeError("lost= is missing: a callback needs lost=, a function of the reason, which is called where "
                            "messages may be missing")
        for function in (callback, lost):
            if function is not None:
                checks.function("a callback is a function", function)
        return Subscription(self._node, self._topic(topic), callback, lost)

    def _topic(self, topic: str | bytes) -> bytes:
        return checks.bounded("a topic", topic, KEY_BYTES_MAX, self._prefix)


@exported
class Subscription:
    """One subscriber of a topic. `Bus.subscribe` makes it."""

    def __init__(
        self, node: Node, topic: bytes, callback: Callable[[Any], Any] | None, lost: Callable[[str], Any] | None
    ) -> None:
        self._node, self._topic = node, topic
        self._callback, self._lost = callback, lost
        self._context = contextvars.copy_context()      # callbacks see that of their subscriber
        self._native: _native.Subscription | None = None
        self._inbox: _native.Inbox | None = None
        self._loop: asyncio.AbstractEventLoop | None = None
        self._task: asyncio.Task[None] | None = None
        self._subscribed: Any = None                    # a future or an event, set when it has begun
        self._called = 0                                # how often a callback was called in this turn
        self._hurries_from = 0.0
        self._items: deque[Item] = deque()              # of an iteration
        self._waiter: asyncio.Future[None] | None = None

    # -- beginning and ending --------------------------------------------------------------------

    def __await__(self) -> Generator[Any, None, Subscription]:
        return self._abegin().__await__()

    async def _abegin(self) -> Subscription:
        self._check_new()
        await self._node.aready()
        self._loop = asyncio.get_running_loop()
        self._subscribed = self._loop.create_future()
        self._begin(self._node.inboxes.of_loop())
        try:
            await self._subscribed
        except BaseException:
            self.close()
            raise
        return self

    def _check_new(self) -> None:
        if self._subscribed is not None:
            raise RuntimeError("this subscription has begun already: subscribe again for another one")

    def _begin(self, inbox: _native.Inbox) -> None:
        self._inbox = inbox
        if self._callback is None:      # it ends when nobody iterates over it any more
            self._native = inbox.subscribe(self._topic, weakly(self._keep), weakly(self._on_other))
        else:
            in_context: Callable[..., Any] = self._context.run
            on_message = partial(in_context, self._callback) if self._loop is not None else partial(self._call, "message")
            self._native = inbox.subscribe(self._topic, on_message, self._on_other)
            inbox.kept.add(self._native)

    def close(self) -> Closing:
        """End it at once. No callback is called any more, and one that still runs in a task is cancelled. `await` the
        result to wait for that task."""
        native, self._native = self._native, None
        if native is not None and self._inbox is not None:
            native.close()
            self._inbox.kept.discard(native)
        if self._subscribed is not None:
            self._tell_subscribed()         # another task may wait for its beginning
        self._wake()
        task = self._task
        if task is None or task.done() or (in_loop() and task is asyncio.current_task()):
            return Closing(None)
        task.cancel()
        return Closing(task)

    async def __aenter__(self) -> Subscription:
        return await self

    async def __aexit__(self, *error: object) -> None:
        await self.close()

    def __enter__(self) -> Subscription:
        self._check_new()
        if in_loop():
            raise RuntimeError("a plain `with` or `for` would block the event loop; use `async with` or `async for`")
        if any(map(inspect.iscoroutinefunction, (self._callback, self._lost))):
            raise TypeError("a callback is async, and a thread has no event loop to run it; pass plain functions, or "
                            "subscribe with `async with`")
        self._node.ready()
        try:
            self._begin_here()
        except BaseException:
            self.close()
            raise
        return self

    def _begin_here(self) -> None:
        if self._callback is not None:
            self.begin_apart()
            if not self._node.inboxes.in_callback():    # their thread would wait for itself
                self._subscribed.wait()
            return
        self._subscribed = threading.Event()
        self._begin(_native.Inbox(self._node.native))
        while not self._subscribed.is_set():
            self._receive()

    def begin_apart(self) -> None:
        """Begin on the thread of plain callbacks, and don't wait."""
        self._subscribed = threading.Event()
        self._begin(self._node.inboxes.of_thread())

    def __exit__(self, *error: object) -> None:
        self.close()

    # -- callbacks -------------------------------------------------------------------------------

    def _on_other(self, kind: str, argument: Any) -> None:
        """Handle what the native part says besides messages (`subscribe` in native/binding/inbox.c)."""
        if kind == "subscribed":
            self._tell_subscribed()
        elif kind == "failed":
            self._log(argument)
        elif self._callback is None:
            self._keep(argument, kind)
        else:
            work = argument if kind == "result" else self._call(kind, argument)
            if inspect.isawaitable(work) and self._loop is not None and self._native is not None:
                self._native.hold()     # nothing else is delivered until it has ended
                self._called, self._hurries_from = 0, time.monotonic() + SHORT_TURNS_S
                self._await(work)

    def _await(self, work: Awaitable[Any]) -> None:
        self._task = self._context.run(asyncio.get_running_loop().create_task, self._work(work))

    def _tell_subscribed(self) -> None:
        if self._loop is None:
            self._subscribed.set()
        elif not self._subscribed.done():
            self._subscribed.set_result(None)

    async def _work(self, work: Awaitable[Any] | None) -> None:
        while work is not None:
            try:
                if start_check():
                    work = after_a_turn(work)
                await work
            except Exception as error:
                self._log_once(error)
            except asyncio.CancelledError as error:
                if self._native is None or getattr(asyncio.current_task(), "cancelling", int)():
                    raise
                # It awaited something that was cancelled. Python 3.10 can't tell whether this task was, so a new one goes on.
                self._log(error)
                asyncio.get_running_loop().call_soon(self._go_on)
                return
            work = self._next_work()

    def _go_on(self) -> None:
        work = self._next_work()
        if work is not None:
            self._await(work)

    def _next_work(self) -> Awaitable[Any] | None:
        """Call the callbacks for what has come meanwhile. Returns the first result that must be awaited."""
        while True:
            self._called += 1
            if self._called >= (TURN if time.monotonic() >= self._hurries_from else SHORT_TURN):
                self._called = 0
                return asyncio.sleep(0)
            if (item := self._take()) is None:
                return None
            work = self._call(*item)
            if inspect.isawaitable(work):
                return work

    def _call(self, kind: str, argument: Any) -> Any:
        assert self._callback is not None and self._lost is not None
        try:
            if self._loop is None:
                check_connections()
            if kind == "message":
                return self._context.run(self._callback, argument)
            return self._context.run(self._lost, REASONS[argument])
        except (Exception, asyncio.CancelledError) as error:        # it may have asked a cancelled task for its result
            (self._log_once if self._loop is None else self._log)(error)

    def _log(self, error: BaseException, left_out: int = 0) -> None:
        log.error("a callback of the topic %s failed%s", self._topic.decode("utf-8", "replace"),
                  f", and {left_out} more like it" if left_out else "", exc_info=error)

    def _log_once(self, error: BaseException) -> None:
        """Log an exception unless it is a repeat. This is for a callback that can wait for a client: if clients vanish,
        it fails for each of them, and for each message that is still queued."""
        doubt_connections()
        if (left_out := self._node.inboxes.failures.admit(error)) is not None:
            self._log(error, left_out)

    def _take(self) -> Item | None:
        """The next item, if there is one."""
        while self._native is not None:
            item = self._native.take()
            if item is None or item[0] != "subscribed":
                return item
            self._tell_subscribed()
        return None

    # -- iteration -------------------------------------------------------------------------------

    def _keep(self, argument: Any, kind: str = "message") -> None:
        self._items.append((kind, argument))
        if self._loop is not None and self._subscribed.done() and self._native is not None:
            self._native.hold()         # the others wait in the native part, where their number is limited
        self._wake()

    def _wake(self) -> None:
        if self._waiter is not None and not self._waiter.done():
            self._waiter.set_result(None)

    async def __anext__(self) -> Any:
        if self._subscribed is None:
            await self
        while (item := self._items.popleft() if self._items else self._take()) is None:
            if self._native is None:
                raise StopAsyncIteration
            self._waiter = asyncio.get_running_loop().create_future()
            await self._waiter
        return self._read(item)

    def __iter__(self) -> Subscription:
        if self._callback is not None:
            raise TypeError("this subscription has a callback: subscribe without one to iterate")
        return self

    __aiter__ = __iter__

    def __next__(self) -> Any:
        if self._subscribed is None:
            self.__enter__()
        while not self._items:
            if self._native is None:
                raise StopIteration
            self._receive()
        return self._read(self._items.popleft())

    def _receive(self) -> None:
        """Wait for messages, on the thread that wants them."""
        assert self._inbox is not None
        wait(self._inbox)
        self._inbox.run()

    def _read(self, item: Item) -> Any:
        kind, argument = item
        if kind == "message":
            return argument
        if REASONS[argument] == "closed":
            self.close()
        raise LostError(REASONS[argument])


async def after_a_turn(work: Awaitable[Any]) -> None:
    try:
        await asyncio.sleep(0)
    except BaseException:
        if inspect.iscoroutine(work):
            work.close()
        raise
    await work


class Closing:
    """The end of a subscription. Nobody has to wait for it."""

    def __init__(self, task: asyncio.Task[None] | None) -> None:
        self._task = task

    def __await__(self) -> Generator[Any, None, None]:
        if self._task is not None:
            yield from asyncio.wait({self._task}).__await__()
