"""Connections to other workers, for whole requests. Each carries one at a time, and is used again.

The native part opens them, proves both sides to each other, and seals the messages (native/shell/api/relay.c). They use
the port and the addresses of the node. Messages are plain values, such as the events of ASGI. If the other side does
not read, neither does this one, so TCP makes the sender wait.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections import defaultdict, deque
from collections.abc import Awaitable, Callable
from typing import Any
from weakref import WeakValueDictionary

from ... import _native
from ..._native import Error, UnreachableError
from ..bus import Subscription
from ..._node.node import Node
from ._dials import Dials, expire_after

RELAYS = b"\0relays"        # as include/peerage.h says
TOGETHER_BYTES = 1 << 16    # messages that leave in one write
QUEUED_BYTES = 1 << 18      # then `drain` waits
IDLE_MAX = 32               # for each worker
IDLE_S = 30.0
DIAL_S = 1.0
LATE_S = 2.0                # for relays that others open before they have heard that this worker ends
LAST_S = 1.0                # between two messages of a worker that is gone
UNKNOWN_S = 5.0             # a new worker may ask before this one has heard of it


# The side with the name sends these besides the events of the application. The other side ends with END, too, if it was
# asked for MORE.
REFUSED = 0         # the name is not here, and nothing has begun
MORE = 1            # send what the client sends
END = 2
FAILED = 3          # the application raised an exception
MOVED = 4           # the name has left this worker in the middle of it
PROBE = "", None    # a question for no set of names


class Connection:
    """To the application of another worker. Every method may raise an UnreachableError: the connection has ended."""

    def __init__(self, native: _native.Relay) -> None:
        self._native, self.loop = native, asyncio.get_running_loop()
        self._messages: deque[Any] = deque()
        self._came, self._left = asyncio.Event(), asyncio.Event()
        self._reads, self._writes, self._leaves_soon, self._is_open = True, False, False, True
        self._waiting = 0           # bytes to write
        self._later: deque[Any] = deque()       # messages for which the native part has no room
        self._is_last = False
        self.opened_at, self.used_at = self.loop.time(), 0.0
        self.is_answering = False       # a request has come on it, and its answer has not ended
        self.loop.add_reader(native.fileno(), self._read)

    @property
    def node_id(self) -> int:
        """Of the other worker."""
        return self._native.node_id

    @property
    def is_idle(self) -> bool:
        """Can another request use it?"""
        return self._is_open and not self._messages

    @property
    def is_full(self) -> bool:
        return self._is_open and (self._waiting > QUEUED_BYTES or bool(self._later))

    @property
    def waiting(self) -> int:
        """Bytes that are not written yet, if all messages are bytes."""
        return self._waiting + sum(map(len, self._later))

    async def begin(self) -> None:
        """Both workers prove themselves. A node also does that while it shuts down, so its application must then refuse
        a question: only a relay that it has taken tells whether a request has begun."""
        while not self._native.is_open:
            self._check()
            await _next(self._came)
        self.send(PROBE, now=True)
        if await self.receive() != REFUSED or not self.is_idle:
            raise UnreachableError("the other worker takes no requests at the moment")

    def _check(self) -> None:
        if not self._is_open:
            raise UnreachableError("the connection to the other worker has ended")

    # -- reading ---------------------------------------------------------------------------------

    def _read(self) -> None:
        if self._messages:          # nobody has taken the last ones
            self._reads = False
            self.loop.remove_reader(self._native.fileno())
            return
        messages, is_open = self._native.read()
        self._messages.extend(messages)
        self._came.set()
        if not is_open:
            self.close()

    async def receive(self, is_over: Callable[[], bool] = bool) -> Any:
        """The next message, or None if nobody wants it any more (see `wake`)."""
        while not is_over():
            if self._messages:
                return self._messages.popleft()
            self._check()
            if not self._reads:
                self._reads = True
                self.loop.add_reader(self._native.fileno(), self._read)
            timer = self.loop.call_later(LAST_S, self.close) if self._is_last else None
            await _next(self._came)
            if timer is not None:
                timer.cancel()
        return None

    def wake(self) -> None:
        """Let each `receive` ask whether it is over."""
        self._came.set()

    def expect_end(self) -> None:
        """The other worker is gone. Its last messages may still be on their way, if the client here is slow."""
        self._is_last = True
        self._came.set()

    # -- writing -----------------------------------------------------------------------------------

    def send(self, message: Any, now: bool = False) -> None:
        """Unless it leaves now, what is sent in one step of the event loop leaves together."""
        self._check()
        if self.is_full:
            self._later.append(message)
            return
        self._waiting = self._native.send(message)
        if now or self._waiting > TOGETHER_BYTES:
            self._flush()
        elif not self._leaves_soon:
            self._leaves_soon = True
            self.loop.call_soon(self._flush)

    async def drain(self) -> None:
        """Wait while too much waits to be written."""
        while self.is_full:
            await _next(self._left)
        self._check()

    async def written(self) -> None:
        """Wait until nothing waits to be written any more."""
        while self._is_open and (self._waiting or self._later):
            await _next(self._left)

    def _flush(self) -> None:
        self._leaves_soon = False
        if not self._is_open:
            return
        try:
            self._waiting = self._native.flush()
            while self._later and self._waiting <= QUEUED_BYTES:
                self._native.send(self._later.popleft())
                self._waiting = self._native.flush()
        except UnreachableError:
            self._messages.extend(self._native.read()[0])       # its last message may say that nothing has begun
            self.close()
            return
        except (TypeError, _native.TooBigError):        # of a message that waited: its request can't go on without it
            self.close()
            raise
        if bool(self._waiting) != self._writes:
            self._writes = not self._writes
            if self._writes:
                self.loop.add_writer(self._native.fileno(), self._flush)
            else:
                self.loop.remove_writer(self._native.fileno())
        if not self.is_full:
            self._left.set()

    def close(self) -> None:
        """Messages that have come can still be received."""
        if self._is_open:
            self._is_open = False
            with contextlib.suppress(UnreachableError):
                self._native.flush()
            self.loop.remove_reader(self._native.fileno())
            self.loop.remove_writer(self._native.fileno())
            self._native.close()
            self._came.set()
            self._left.set()


async def _next(event: asyncio.Event) -> None:
    event.clear()
    await event.wait()


Answer = Callable[[Connection, Any], Awaitable[None]]


class Relays:
    """The connections of one node, on the event loop where its names run. A worker that stands still, or whose host has
    vanished, closes none. So they end when the fleet says that their worker is dead."""

    def __init__(self, node: Node) -> None:
        self._node, self._watches_members = node, False
        self._answers: dict[str, Answer] = {}
        self._reset()

    def _reset(self) -> None:
        self._loop: asyncio.AbstractEventLoop | None = None
        self._idle: defaultdict[int, list[Connection]] = defaultdict(list)
        self._dials: WeakValueDictionary[int, Dials] = WeakValueDictionary()        # while somebody dials
        self._used: set[Connection] = set()
        self._served: dict[Connection, asyncio.Task[None]] = {}
        self._sweeps: asyncio.TimerHandle | None = None

    async def begin(self, name: str, answer: Answer) -> None:
        """Answer the requests of other workers for this set of names."""
        if not self._watches_members:
            self._watches_members = True
            self._node.on_members(self._hear_of_members)
        self._answers[name] = answer
        loop = asyncio.get_running_loop()
        if self._loop is not loop:
            self._reset()
            self._loop = loop
            self._subscription = Subscription(self._node, RELAYS, lambda _: self._accept(), lambda _: self._accept())
            self._sweep()
            await self._subscription

    async def end(self, name: str, patience: float) -> None:
        """Answer no more requests of this set. After the last set, close all connections. `patience`: seconds for clients
        to take answers that are complete."""
        self._answers.pop(name, None)
        if self._answers or self._loop is None:
            return
        self._loop.call_later(LATE_S, self._subscription.close)
        with contextlib.suppress(asyncio.TimeoutError):
            await asyncio.wait_for(asyncio.gather(*(connection.written() for connection in self._served)), patience)
        if self._sweeps is not None:
            self._sweeps.cancel()
        for task in self._served.values():
            task.cancel()
        for connection in self._served:
            _turn_away(connection)
        for connection in [*self._served, *self._used, *(one for idle in self._idle.values() for one in idle)]:
            connection.close()
        self._reset()

    def _hear_of_members(self) -> None:
        """On a thread of peerage."""
        loop = self._loop
        if loop is not None:
            with contextlib.suppress(RuntimeError):     # the loop is closed
                loop.call_soon_threadsafe(self._close_dead)

    def _close_dead(self) -> None:
        live = {member.node_id for member in self._node.native.members()}
        for connection in list(self._served):
            if connection.node_id not in live:
                connection.loop.call_at(connection.opened_at + UNKNOWN_S, self._close_unknown, connection)
        for connection in self._used:
            if connection.node_id not in live:
                connection.expect_end()

    def _close_unknown(self, connection: Connection) -> None:
        with contextlib.suppress(Error):        # the node has closed
            if connection in self._served and all(one.node_id != connection.node_id for one in self._node.native.members()):
                _turn_away(connection)

    # -- to other workers ---------------------------------------------------------------------------

    async def open(self, address: str, node_id: int) -> Connection:
        async def dial() -> Connection:
            return self._take_idle(node_id) or await self._dial(address, node_id)

        return self._take_idle(node_id) or await self._dials.setdefault(node_id, Dials(DIAL_S)).run(dial)

    def _take_idle(self, node_id: int) -> Connection | None:
        idle = self._idle[node_id]
        while idle:
            connection = idle.pop()
            if connection.is_idle:
                self._used.add(connection)
                return connection
            connection.close()
        return None

    async def _dial(self, address: str, node_id: int) -> Connection:
        connection = Connection(self._node.native.open_relay(address, node_id))
        timer = asyncio.create_task(expire_after(DIAL_S, connection.close))
        try:
            await connection.begin()
        except BaseException:
            connection.close()
            raise
        finally:
            timer.cancel()
        self._used.add(connection)
        return connection

    def give_back(self, node_id: int, connection: Connection) -> None:
        self._used.discard(connection)
        idle = self._idle[node_id]
        if connection.is_idle and len(idle) < IDLE_MAX:
            connection.used_at = connection.loop.time()
            idle.append(connection)
        else:
            connection.close()

    def _sweep(self) -> None:
        """Close what nobody has needed for long."""
        loop = asyncio.get_running_loop()
        for node_id, idle in list(self._idle.items()):
            used = [one for one in idle if one.is_idle and loop.time() - one.used_at < IDLE_S]
            for connection in set(idle) - set(used):
                connection.close()
            self._idle[node_id] = used
            if not used:
                del self._idle[node_id]
        self._sweeps = loop.call_later(IDLE_S, self._sweep)

    # -- from other workers ----------------------------------------------------------------------------

    def _accept(self) -> None:
        with contextlib.suppress(Error):        # the node has closed
            while (native := self._node.native.accept_relay()) is not None:
                connection = Connection(native)
                connection._read()          # something may have come before the loop watches it
                if self._loop is None:
                    _turn_away(connection)
                else:
                    self._served[connection] = asyncio.create_task(self._serve(connection))

    async def _serve(self, connection: Connection) -> None:
        try:
            with contextlib.suppress(UnreachableError):
                while True:
                    name, question = await connection.receive()
                    connection.is_answering = True
                    await self._answers.get(name, _refuse)(connection, question)
                    connection.is_answering = False
        finally:
            connection.close()
            self._served.pop(connection, None)


def _turn_away(connection: Connection) -> None:
    """Close it, and refuse the request that may be on its way. Otherwise its client could not tell whether it has run."""
    if not connection.is_answering:
        with contextlib.suppress(UnreachableError):
            connection.send(REFUSED)
            connection.send(REFUSED)        # the first may pass for the answer to PROBE
        connection._messages.clear()        # a request that has come must not run any more
    connection.close()


async def _refuse(connection: Connection, question: Any) -> None:
    connection.send(REFUSED)
