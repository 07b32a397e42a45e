"""`peers.owned(name, names)`: things that live in one worker each, and can be reached from all."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import inspect
import logging
from collections.abc import Awaitable, Callable, Iterator
from typing import Any, TypeVar

from ..._base import checks
from ..._base.moved import exported
from ..._monitoring.figures import figures_of
from ..._native import UnreachableError
from ..._adapters.lifespan import Application, Message, NodeLifespan, Receive, Scope, Send
from ..._keys.keys import named
from ..leases.lease import LeaseLost
from ..leases.leases import FOR_OWNED, Leases
from ..._node.loops import in_loop
from ..._node.node import DRAIN_S, Node
from ..._adapters.django.connections import acheck_connections
from ..._node.processes._exits import before_loop_stops, is_stop_unannounced, why_loop_stops_abruptly
from ..._node.processes._refusal import refuse, refusing
from ..._node.processes._shutdown import shutdown
from ._upstream.rates import interval_of
from ._upstream.target import Endpoint, Tls
from ._upstream.upstreams import Pace, Pacing, Upstream, Upstreams, checked_keepalive
from .client import Client, answer_here
from .placement import Names, Placement
from .relays import DIAL_S, END, FAILED, MOVED, REFUSED, Connection, Relays
from .requests import RemoteClient, answer_there, has_body, plain_scope
from .streams import Attached, Stream, attach_here, attach_there
from .work import MovedError, Open, Phase, Run, Work

log = logging.getLogger("peerage")

SEARCH_S = 2.0          # for a worker that has the name
SEARCH_AGAIN_S = 0.03
SAVE_CHECK_S = 0.2
F = TypeVar("F", bound=Callable[..., Any])


@exported
class Owned:
    """Names that have one worker each, such as users, game rooms or documents.

        rooms = peerage.owned("rooms", names=["red", "green"])

        @rooms.run                                      # one task for each room in the whole fleet
        async def play(room, epoch): ...

        async def answer(scope, receive, send): ...

        app = rooms.route(answer, by=lambda scope: scope["path"][1:])       # a request is answered where its room runs

    `peerage.owned` and `Peers.owned` make it."""

    def __init__(
        self, node: Node, leases: Leases, relays: Relays, name: str, names: Names, best_effort: bool
    ) -> None:  # fmt: skip
        self.name = checks.readable("a set of owned names", name)
        if not callable(names):
            checks.several("names", names)
        with refusing():
            leases.check(best_effort, FOR_OWNED)
        self._node, self._leases, self._relays = node, leases, relays
        self._names = list(names) if isinstance(names, Iterator) else names
        self._best_effort = best_effort
        self._place = b"owned " + named("a set of owned names", name, None)
        self._open: Open | None = None
        self._run: Run | None = None
        self._attached: Attached | None = None
        self._app: Application | None = None
        self._state: dict[str, Any] | None = None       # of the application's lifespan
        self._placement: Placement | None = None
        figures_of(node).owned.add(self)
        node.at_close(self._close)
        node.each_second(self._watch_loop)
        node.each_second(self._watch_stop)
        node.at_loop(self._begin)

    def __repr__(self) -> str:
        return f"<peerage.Owned {self.name!r}>"

    # -- what runs where the name is ------------------------------------------------------------

    def open(self, function: F) -> F:
        """Decorate `async def function(name, epoch)` with one `yield`. What it does before the `yield` comes before `run`
        and every request of the name. What follows comes after them, and the name is free when that has ended.

        Until the `yield`, requests wait as if no worker had the name. If it fails before, it begins again as `run` does.
        If the name leaves before, it is cancelled. A `run` that fails does not open the name again."""
        if not inspect.isasyncgenfunction(inspect.unwrap(function)):
            raise TypeError("open got a function that is no async generator; decorate an `async def` function with "
                            "one `yield`: load before it, and save after it")

        def begin(name: str, epoch: int) -> Any:
            made = function(name, epoch)        # it may be a context manager already
            return contextlib.asynccontextmanager(lambda: made)() if inspect.isasyncgen(made) else made

        self._open = begin
        self._check_server()
        return function

    def _check_server(self) -> None:
        """Refuse `open` under a server that would never run its last save."""
        if self._open is not None and (problem := why_loop_stops_abruptly()):
            refuse(f"the owned names {self.name!r} can't run the code after the `yield` of `open`, because {problem}")

    def run(self, function: F) -> F:
        """Decorate `async def function(name, epoch)`. It runs once for each name in the whole fleet.

        If the name moves to another worker, or its lease is lost, the function is cancelled, and the name is free when
        it has ended. If it fails, it begins again: within a second, and each time later, up to a minute. If it returns,
        the name stays. `epoch` grows each time when a name begins somewhere, as `Held.epoch`."""
        self._run = _coroutine_function("run", function)
        return function

    def connection(self, function: F) -> F:
        """Decorate `async def function(name, reader, writer)`, which handles the connections of `splice` where the name
        runs. Reader and writer are those of asyncio, and the connection closes when it returns. `run` has begun before.

        If the name moves, the reader comes to its end, and a second later the function is cancelled."""
        self._attached = _coroutine_function("connection", function)
        return function

    def upstream(
        self, name: str, host: str, port: int, *, tls: bool | Tls = False, source: str | None = None,
        keepalive: tuple[str, str] | None = None, pace: Pace | None = None, key: str = "main",
        rate: float | None = None,
    ) -> contextlib.AbstractAsyncContextManager[Upstream]:  # fmt: skip
        """A connection to another server, for `async with` in the function of `run`. With `PEER_HOLDER`, it stays open
        when this worker ends, and the name's next worker on this host resumes it.

        - `source`: the address of this host to connect from.
        - `keepalive`: two words, such as `("PING", "PONG")`. While no worker is attached, a line that begins with the
          first is sent back with the second in its place.
        - `rate`: the most new connections a second to this `host` and `port`, for all workers of this machine together.
        - `pace`: an `async def` function that is awaited before a new connection opens, and before it waits for `rate`.
          With neither, a worker opens 50 a second to all servers together.
        - `key`: tells several connections of one name apart.

        A ConnectionError if it can't connect, LeaseLost if this worker does not have the name."""
        target, words = Endpoint.of(host, port, source, tls), checked_keepalive(keepalive)
        pacing = Pacing(pace, interval_of(rate))
        self.check(name)
        return self._upstreams.open(name, checks.readable("a connection's key", key), target, words, pacing)

    # -- clients -------------------------------------------------------------------------------------

    def route(self, app: Application, *, by: Callable[[Scope], Any]) -> Application:
        """An ASGI application whose requests are answered where their name runs, by `app` of that worker. Put it around
        all other middleware.

        `by` is a function of the scope, `def` or `async def`. It returns the name, or None: `app` answers here. The name
        says where to go, and not who the client is, so `app` checks that as ever.

        If no worker has the name for two seconds, the client gets status 503 with Retry-After. If the worker ends in the
        middle of a request, the client gets 502, and the request is not repeated. A websocket is closed with 1013 in both
        cases, and the client should connect again.

        The request travels between the workers as their other messages do, which by default are
        encrypted. `route` also starts and closes the peer layer with the server, as `peerage.integrations.asgi.Lifespan` does."""
        checks.function("by is a function of the scope", by)
        self._app = app

        async def answer(scope: Scope, receive: Receive, send: Send) -> None:
            if scope["type"] == "lifespan":
                await self._live(app, scope, receive, send)
                return
            name = by(scope)
            if inspect.isawaitable(name):
                await acheck_connections()
                name = await name
            if name is None:
                await app(scope, receive, send)
            else:
                await self._answer(name, scope, Client(scope, receive, send))

        return answer

    async def _live(self, app: Application, scope: Scope, receive: Receive, send: Send) -> None:
        """From the start of the server to its end. Its first request comes when this worker knows where the names are."""
        self._state = scope.get("state")

        async def send_when_ready(event: Message) -> None:
            if event["type"] == "lifespan.startup.complete":
                await self._ready()
            await send(event)

        await NodeLifespan(app)(scope, receive, send_when_ready)

    async def splice(
        self, name: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, first_bytes: bytes = b""
    ) -> None:
        """Connect a client of this worker with the function of `connection`, where the name runs. `first_bytes` are those
        that were read already, for example to find out the name. It returns when the connection has ended.

        If no worker has the name for two seconds, it raises an UnreachableError, and the connection is still open."""
        if self._attached is None:
            raise RuntimeError("splice needs a function for its connections, and has none: "
                               "decorate one with `connection`")
        function = self._attached

        async def here(work: Work) -> None:
            try:
                await work.visit(attach_here(function, name, reader, writer, first_bytes), writer.close)
            except MovedError:
                pass
            except Exception as error:
                self._complain(name, error, writer.is_closing())

        async def there(connection: Connection) -> bool:
            question = name, None, writer.get_extra_info("peername"), first_bytes
            return await attach_there(connection, (self.name, question), reader, writer)

        if not await self._ask(name, here, there):
            raise UnreachableError(f"no worker has {checks.shown(name)} at the moment; try again shortly")
        writer.close()

    # -- where names are ------------------------------------------------------------------------------

    @property
    def here(self) -> dict[str, int]:
        """The names that run in this process, with their epochs. With `open`, those that are past its `yield`."""
        works = {} if self._placement is None else self._placement.works
        return {name: work.epoch for name, work in works.items() if work.phase is Phase.OPEN}

    def where(self, name: str) -> str | None:
        """The address of the worker that has the name, or None."""
        found = None if self._placement is None else self._placement.board.locate(name)
        return None if found is None else found.address

    def check(self, name: str) -> None:
        """LeaseLost if this worker does not have the name any more, as `Held.check`. Call it before a step that must not
        happen twice: after a stall, it takes a moment until `run` is cancelled."""
        if self._placement is None or not self._placement.holds(name):
            raise LeaseLost(f"{checks.shown(name)} is lost: another worker may have it, so stop working on it")

    def refresh(self) -> None:
        """Call this when the names have changed: all workers then ask for them at once, and not only after five seconds."""
        self._node.native.publish(self._place, None)
        self._node.flush_messages()

    # -- asking ----------------------------------------------------------------------------------------

    async def _answer(self, name: str, scope: Scope, client: Client) -> None:
        first = await client.peek() if client.is_websocket or not has_body(scope) else None

        async def here(work: Work) -> None:
            try:
                await answer_here(work, self._application(), scope, client)
            except MovedError:
                await client.refuse(502)

        async def there(connection: Connection) -> bool:
            return await answer_there(connection, (self.name, (name, plain_scope(scope), None, first)), client)

        if not await self._ask(name, here, there):
            await client.refuse(503)

    async def _ask(
        self, name: str, here: Callable[[Work], Awaitable[None]], there: Callable[[Connection], Awaitable[bool]]
    ) -> bool:
        """Have it answered where the name is. False: no worker has taken the name in time."""
        placement, loop = await self._ready(), asyncio.get_running_loop()
        left = SEARCH_S
        while True:
            began = loop.time()
            work = placement.works.get(name)
            other = placement.board.locate(name) if work is None else None
            if work is not None and work.takes_visits:
                await here(work)
                return True
            if other is not None and other.node_id and await self._ask_there(other.address, other.node_id, there):
                return True
            await asyncio.sleep(SEARCH_AGAIN_S)
            left -= min(loop.time() - began, DIAL_S)        # more was spent in the queue of dials
            if left <= 0:
                return False

    async def _ask_there(
        self, address: str, node_id: int, there: Callable[[Connection], Awaitable[bool]]
    ) -> bool:
        try:
            connection = await self._relays.open(address, node_id)
        except UnreachableError:
            return False
        try:
            return await there(connection)
        finally:
            self._relays.give_back(node_id, connection)

    async def _ready(self) -> Placement:
        if self._placement is None or self._placement.loop.is_closed():
            self._check_server()
            await self._node.aready()
            self._node.loops.adopt(asyncio.get_running_loop())      # each request of a test client may have its own
        if self._placement is None or self._placement.loop is not asyncio.get_running_loop():
            raise RuntimeError("the owned names do not run on this event loop: they live on one event loop, the first "
                               "that starts the peer layer. Call them from that one")
        await self._placement.sees_others.wait()
        return self._placement

    # -- answering -----------------------------------------------------------------------------------

    async def _answer_other(self, connection: Connection, question: Any) -> None:
        """A request that came to another worker."""
        name, scope, client, first = question
        work = None if self._placement is None else self._placement.works.get(name)
        if work is None or not work.takes_visits:
            connection.send(REFUSED)
            return
        visitor: Stream | RemoteClient = Stream(connection, client) if scope is None else RemoteClient(scope, connection)
        try:
            if isinstance(visitor, Stream):
                await self._attach(work, visitor, first)
            else:
                client_there = Client(scope, visitor.receive, visitor.send, first)
                await answer_here(work, self._application(), self._own(scope), client_there)
            said = END
        except MovedError:
            said = MOVED
        except Exception as error:
            self._complain(name, error, visitor.is_lost)
            said = FAILED
        visitor.end()
        connection.send(said)
        connection.is_answering = False
        while visitor.asks and await connection.receive() != END:
            pass

    def _complain(self, name: str, error: Exception, has_left: bool) -> None:
        """An OSError also says that the client has gone."""
        if not (has_left and isinstance(error, OSError)):
            log.error("%s: a request for %r failed", self.name, name, exc_info=error)

    async def _attach(self, work: Work, stream: Stream, first: bytes) -> None:
        assert self._attached is not None
        try:
            await work.visit(attach_here(self._attached, work.name, stream.reader, stream.writer, first),
                             stream.writer.close)  # fmt: skip
        finally:
            stream.end()

    def _application(self) -> Application:
        assert self._app is not None
        return self._app

    def _own(self, scope: Scope) -> Scope:
        """The scope with the state that the application has kept in its lifespan here."""
        return scope if self._state is None else {**scope, "state": self._state.copy()}

    # -- with the node ---------------------------------------------------------------------------------

    def _begin(self) -> None:
        """On the first event loop."""
        old = self._placement
        if old is not None and old.loop.is_closed() and not old.keeper.is_inherited:
            old.abandon()
        if old is None or old.loop.is_closed() or old.task.done() or old.keeper.is_inherited:
            before_loop_stops(lambda: self._close(DRAIN_S))      # the node stays open: requests still come
            self._check_server()        # a script may have declared `open` before it started its server
            self._placement = Placement(
                self._node, self._leases.keeper(self._best_effort, FOR_OWNED), f"owned {self.name}", self._place,
                self._names,
                lambda name, epoch: Work(name, epoch, self._run, self._open),
                lambda: self._relays.begin(self.name, self._answer_other))
            self._node.closing.watch_names(self.name, self._placement.works)
            self._upstreams = Upstreams(self._placement, self._node.settings, self.name)
            self._watch_stop()          # the first look begins to watch for the signal

    def _watch_loop(self) -> None:
        placement = self._placement
        if placement is not None and placement.works and placement.loop.is_running() and not placement.is_closing:
            placement.watch.look(len(placement.works))

    def _watch_stop(self) -> None:
        """Close the names if the server stops without saying so. An endless request would keep it from ever telling."""
        placement = self._placement
        if placement is not None and placement.loop.is_running() and not placement.is_closing and is_stop_unannounced():
            asyncio.run_coroutine_threadsafe(self._end_beside_requests(placement), placement.loop)

    async def _end_beside_requests(self, placement: Placement) -> None:
        """Requests get half of the graceful timeout, which leaves the other half for the last save."""
        if not placement.is_closing:
            with shutdown.ending():
                await self._end(placement, shutdown.grace.timeout / 2)

    def _close(self, drain: float) -> None:
        """Give all names to other workers. On the event loop itself nobody can wait for it: that needs `aclose`."""
        placement = self._placement
        if placement is None or placement.task.done() or placement.loop.is_closed() or placement.keeper.is_inherited:
            return
        end = self._end(placement, drain)
        if in_loop():
            self._ending = asyncio.ensure_future(end)
            return
        with self._node.closing.awaiting_save():
            ended = asyncio.run_coroutine_threadsafe(end, placement.loop)
            with contextlib.suppress(concurrent.futures.TimeoutError):
                ended.result(drain + 1)
            while placement.unsaved and placement.loop.is_running() and shutdown.allows_waiting():
                concurrent.futures.wait([ended], SAVE_CHECK_S)
        if unsaved := placement.unsaved:
            log.error("%s: this worker ends before `open` has closed %d names, such as %r", self.name, len(unsaved),
                      unsaved[0])

    async def _end(self, placement: Placement, drain: float) -> None:
        until = placement.loop.time() + drain
        await placement.close(drain)
        await self._relays.end(self.name, until - placement.loop.time())
        if self._upstreams.orphans:
            await self._upstreams.orphans.linger(until - placement.loop.time())


def _coroutine_function(what: str, value: F) -> F:
    if not inspect.iscoroutinefunction(value):
        raise TypeError(f"{what} decorates an `async def` function, not {checks.kind(value)}; add `async` to its `def`")
    return value
