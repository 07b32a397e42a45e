"""Peers: what an application sees of its node. It makes the caches and counters, starts and closes the
node, and says who the others are and who owns what."""

from __future__ import annotations

import atexit
import inspect
import sys
from collections.abc import Callable, Mapping
from datetime import tzinfo
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar
from weakref import WeakValueDictionary

from .. import _native
from .._base import checks, durations
from .._config import settings
from .._config import environment
from .._base.expected import ExpectedOption
from .._cache.cache import Cache, is_property
from .._base.durations import Seconds
from .._base.moved import exported
from .._cache.functions.functions import Definition
from .._keys.keys import Key, Vary, channel_name
from .._node.node import DRAIN_S, Node
from .._node.processes._refusal import refusing
from .._config.options import Options

if TYPE_CHECKING:       # each is imported by the method that needs it
    from typing_extensions import Unpack

    from .._coordination.bus import Bus
    from .._coordination.counters import Counter
    from .._monitoring.explain import Place
    from .._coordination.leases._schedule_registry import Schedules
    from .._coordination.leases.lease import Lease
    from .._coordination.leases.leases import Leases
    from .._coordination.leases.once import Once
    from .._coordination.owned.owned import Owned
    from .._coordination.owned.placement import Names
    from .._coordination.owned.relays import Relays
    from .._coordination.presence import Presence
    from .._throttles._throttle import Throttle

T = TypeVar("T")
F = TypeVar("F", bound=Callable[[], Any])
STATES = ("new", "discovering", "joining", "ready", "draining", "closed", "conflict")


class _MemberFields(NamedTuple):
    address: str
    node_id: int
    started_ms: int
    self: bool
    suspect: bool
    joining: bool
    draining: bool
    observer: bool
    owns: bool


@exported
class Member(_MemberFields):
    """One member, as this node knows it. `suspect`: it has not answered lately, and may be gone. `joining`: it owns
    nothing yet. `draining`: it is leaving. `observer`: it never owns anything. `guest`: it is no worker, and owns keys
    only while the fleet has none. `zone`: a hash of its `PEER_ZONE`, or 0. `coordinates`: it may be the coordinator.
    The last three are attributes only, so a member unpacks into nine values."""

    coordinates: bool = False
    guest: bool = False
    zone: int = 0

    def __str__(self) -> str:
        return self.address


@exported
class Peers:
    """This process as a node of the fleet. `peerage.get_peers()` returns the one that most applications need.

        own = peerage.Peers(cache_bytes="128MiB")
        pages = own.cache("pages", ttl=10)

    Settings are keyword arguments, named as in the environment, in lower case and without `PEER_`. An unknown name
    raises TypeError, and an invalid value raises SettingError.
    Nothing starts before the first lookup or `start()`, except in an idle worker of a web server.
    Any thread and any event loop may use it. A forked child becomes a node of its own."""

    def __init__(self, *, observer: bool = False, **given: Any) -> None:
        given = settings.hide(given)
        self._node = Node(given, observer)
        self._caches: WeakValueDictionary[Any, Cache] = WeakValueDictionary()
        self._transactions: dict[str, bool] = {}        # by the name of each cache that says True or False
        self._parts: dict[Any, Any] = {}

    def _part(self, cls: Callable[[Any], T], argument: Any) -> T:
        """Made on first use. Two threads may both make one. Nothing has started in it, and both get the same."""
        made: T = self._parts.get(cls) or self._parts.setdefault(cls, cls(argument))
        return made

    @property
    def _leases(self) -> Leases:
        from .._coordination.leases.leases import Leases

        return self._part(Leases, self._node)

    @property
    def _schedules(self) -> Schedules:
        from .._coordination.leases._schedule_registry import Schedules

        return self._part(Schedules, self._leases)

    @property
    def _relays(self) -> Relays:
        from .._coordination.owned.relays import Relays

        return self._part(Relays, self._node)

    @classmethod
    def from_env(cls, env: Mapping[str, str] | None = None, **overrides: Any) -> Peers:
        """A `Peers` with the settings of the environment, or of the dict `env`. Keyword arguments replace single
        settings."""
        is_of_environment = env is None and not overrides
        found, given = environment.variables(env), settings.hide(overrides)
        del env, overrides      # a traceback may show local variables, and these hold the secret
        observer = given.pop("observer", False)
        with refusing(is_of_environment=is_of_environment):
            made = cls(observer=observer, **environment.select(found, given))
        made._node.note_environment()
        return made

    def __repr__(self) -> str:
        if not hasattr(self, "_node"):      # in a traceback that shows why it could not be made
            return "<peerage.Peers, not made>"
        return f"<peerage.Peers {self.address or 'off' if not self.enabled else self.state}>"

    # -- life ------------------------------------------------------------------------------

    def start(self) -> Peers:
        """Join the others as a worker, in about a second. Then this node also knows what they have counted, and who is
        online there. Without it, the node joins at its first lookup. UnreachableError if there is a `REDIS_URL`, but
        neither Redis nor another node answers."""
        self._node.role.request_worker()
        self._node.start(True)
        return self

    async def astart(self) -> Peers:
        """`start`, from an event loop."""
        self._node.role.request_worker()
        await self._node.astart(True)
        return self

    def close(self, drain: Seconds = DRAIN_S) -> None:
        """Leave the others. For at most `drain`, functions may finish and entries move to other nodes. Callers that
        still wait then get a ClosedError. Entries in this process can still be read."""
        self._node.close(durations.duration("drain", drain))

    async def aclose(self, drain: Seconds = DRAIN_S) -> None:
        """`close`, from an event loop."""
        await self._node.aclose(durations.duration("drain", drain))

    def __enter__(self) -> Peers:
        return self.start()

    def __exit__(self, *error: object) -> None:
        self.close()

    async def __aenter__(self) -> Peers:
        return await self.astart()

    async def __aexit__(self, *error: object) -> None:
        await self.aclose()

    def configure(self, *, observer: bool | None = None, **given: Any) -> None:
        """Change these settings, and keep the others. None gives a setting its default. If the node has started, it
        leaves the others. Its caches, counters and decorated functions stay, and are empty."""
        given, node = settings.hide(given), self._node
        kept = {keyword: value for keyword, value in node.given.items() if keyword not in settings.replaced_by(given)}
        node.configure(kept | given, node.is_observer if observer is None else observer,
                       is_under_test=node.is_under_test and not given.get("enable_peers"))

    # -- caches and counters ------------------------------------------------------------------

    def cache(
        self, name: str = "default", *, version: int | str | None = None, vary: Vary = (),
        copies: bool = True, transactions: bool | None = None, **options: Unpack[Options],
    ) -> Cache:  # fmt: skip
        """The cache of this name. Its entries belong to the name, so all caches of one name share them;
        options belong to the object. With equal options it is the same object.

        - `version`: change it when the values get another shape. Entries of other versions are not seen.
        - `vary`: a function without arguments, or several. Their results become part of each key. An example
          is the visitor's language.
        - `copies`: usually each node keeps a copy of what it has read, so `set` and `delete` wait for all nodes. With
          `copies=False`, `set` waits for the two nodes that keep the value, and all others ask these each time. That
          suits sessions, and other values that change as often as they are read. A cache with copies and one
          without share no values, even under one name. But a delete in the one without copies reaches both.
        - `transactions`: once Django or SQLAlchemy is imported, others get no result that was made of uncommitted rows, and
          the invalidations of results happen again after the commit. False turns that off. With True, the commit also
          deletes set values again. One name can't be declared with both True and False.
        - For the other options see `Options`."""
        if not isinstance(name, str) and (callable(name) or isinstance(name, classmethod) or is_property(name)):
            raise TypeError("cache() makes a cache, and is no decorator; write `cache = peerage.cache(...)`, and decorate "
                            "with `@cache.cached`")
        checks.optional_flag("transactions", transactions)
        self._node.plan_check()     # a script may have become a server's worker since it made this object
        made = Cache(self._node, name, version, vary, copies, options, transactions, deletes_copies=True)
        # An invalidation through a declaration without transactions would not be repeated.
        if transactions is not None and self._transactions.setdefault(name, transactions) != transactions:
            raise ValueError(f"the cache {checks.shown(name)} is declared both with transactions=True and with False. "
                             "Declare it once, and import it where you need it")
        return self._caches.setdefault(made.identity, made)

    def counter(self, name: str, *, window: Seconds = 60.0) -> Counter:
        """A counter that is summed over all nodes, and begins anew with each window of time. The same name and window
        are the same counts."""
        from .._coordination.counters import Counter

        return Counter(self._node, name, window)

    def throttle(
        self, name: str, *, concurrency: int | None = None, rate: str | float | None = None, burst: int = 1,
        quota: str | None = None, wait: Seconds | None = 1.0, failures: int | None = None, rest: Seconds = 5.0,
        expected: ExpectedOption = (),
    ) -> Throttle:
        """Return a context manager that limits a block of code for all workers together. Each limit is optional.

        Throttles of one name share their slots, rate, quota, pause and failures. If their limits differ, each caller's own apply.

        - `concurrency`: the most blocks that run at once.
        - `rate`: how many blocks may begin, as in `"30/s"` or `"100/5m"`. A number counts per second.
        - `burst`: how many blocks may begin together after a quiet time. By default, they are evenly spaced.
        - `quota`: a bucket for the costs of blocks, as in `"90000/m"`. It starts full, and refills evenly in that period.
          `Throttle.turn` gives a block its cost.
        - `wait`: how long a caller waits for its turn before it gets a `ThrottledError`. None is unlimited.
        - `failures`: so many exceptions in a row open the circuit breaker.
        - `rest`: an open breaker lets one caller in for each such period, until one succeeds.
        - `expected`: the exceptions that are answers, and count as a success. The default is that of a cache's
          `expected`, such as a 404. Classes add to it, and a predicate replaces it."""
        from .._monitoring.figures import figures_of
        from .._throttles import _reports
        from .._throttles._throttle import Throttle

        figures_of(self._node).describe_throttles = _reports.rows
        return Throttle(self._node, name, concurrency=concurrency, rate=rate, burst=burst, wait=wait, failures=failures,
                        quota=quota, rest=rest, expected=expected)

    # -- what must happen once -------------------------------------------------------------------

    def lease(self, name: str, *, best_effort: bool = False) -> Lease:
        """Work of this name is done by one worker at a time. `PEER_ARBITER` says who decides. If nobody does, `hold`
        raises a SettingError. With `best_effort=True` the workers decide: while they can't reach each other, each side may
        have a holder."""
        from .._coordination.leases.lease import Lease

        return Lease(self._leases, name, best_effort)

    def every(
        self, interval: Seconds, *, offset: Seconds = 0.0, name: str | None = None, grace: Seconds = "1h",
        best_effort: bool = False,
    ) -> Callable[[F], F]:  # fmt: skip
        """Decorate a function without arguments, `def` or `async def`. One worker of the fleet runs it in each
        interval.

            @peerage.every("1d", offset="3h")       # each day at 03:00 UTC
            def send_reminders(): ...

        It begins when the node starts. A plain function runs on a thread of peerage, a coroutine function on the
        application's event loop. No interval is run twice, unless the arbiter loses its data or `best_effort` is set. A run
        that fails or whose worker dies is not repeated before the next one.

        - `interval`: at least a second. Intervals are counted from 1970 in UTC, not from the start of a worker.
        - `offset`: how long after the beginning of each interval.
        - `name`: in place of the function's module and name. Each job needs its own.
        - `grace`: a run that fell due while no worker ran is made up if one starts within this time. Otherwise it is
          logged as missed.
        - `best_effort`: as for `lease`."""
        from .._coordination.leases._timetables import Interval

        return self._schedules.decorator(Interval(interval, offset), name, grace, best_effort)

    def cron(
        self, expression: str, *, tz: str | tzinfo = "UTC", name: str | None = None, grace: Seconds = "1h",
        best_effort: bool = False,
    ) -> Callable[[F], F]:  # fmt: skip
        """`every`, at the times of a cron expression: minute, hour, day, month and weekday in the time zone `tz`.

            @peerage.cron("30 2 * * mon-fri", tz="Europe/Berlin")
            def send_invoices(): ...

        A fixed time of day runs once, also on the days when the clocks change. It needs the package cronsim."""
        from .._coordination.leases._timetables import Cron

        return self._schedules.decorator(Cron(expression, tz), name, grace, best_effort)

    def owned(self, name: str, names: Names, *, best_effort: bool = False) -> Owned:
        """A set of names that have one worker each. Their work runs there, and requests for them are answered there,
        whichever worker gets them.

        - `names`: texts, such as a list, or a function that returns them, `def` or `async def`. All workers must get the
          same names. They ask again every five seconds, and after `Owned.refresh`.
        - `best_effort`: as for `lease`."""
        from .._coordination.owned.owned import Owned

        return Owned(self._node, self._leases, self._relays, name, names, best_effort)

    def once(self, name: str, *, ttl: Seconds) -> Once:
        """Codes that work once, and things that only the first caller may do. They expire after `ttl`."""
        from .._coordination.leases.once import Once

        return Once(self._leases, name, ttl)

    # -- messages and presence ---------------------------------------------------------------------

    def bus(self, name: str) -> Bus:
        """Messages for all workers. Each topic of the bus has its own subscribers."""
        from .._coordination.bus import Bus

        return Bus(self._node, name)

    def presence(
        self, name: str, *, linger: Seconds | None = None, on_change: Callable[[str, Any, bool], Any] | None = None
    ) -> Presence:
        """Says who is there, on any worker.

        - `linger`: how long an id stays in `keys` after its last connection has gone. It holds for everybody in this process
          who uses the name.
        - `on_change(key, id, here)` is called when an id has come (`here` is true) or gone. It runs on a thread of
          peerage."""
        from .._coordination.presence import Presence

        return Presence(self._node, name, linger, on_change)

    # -- the fleet -----------------------------------------------------------------------------

    @property
    def enabled(self) -> bool:
        """Is the peer layer on (`ENABLE_PEERS`)?"""
        return self._node.enabled

    @property
    def state(self) -> str:
        """"new", "discovering", "joining", "ready", "draining", "closed", or "conflict": another node has this
        node's address, so it works alone."""
        return STATES[self._node.native.state()]

    @property
    def address(self) -> str:
        """The address under which others reach this node. Empty before the start, and with the layer off."""
        return self._node.native.address()

    def on_members(self, callback: Callable[[list[Member]], Any]) -> Callable[[list[Member]], Any]:
        """Call a function with the list of live members whenever it changes. It runs on a thread of peerage."""
        checks.function("a callback is a function of the members", callback)
        if inspect.iscoroutinefunction(callback):
            raise TypeError("the callback is async, and a thread has no event loop to run it; pass a plain function")
        native = self._node.native
        self._node.on_members(lambda: callback(_members(native)))
        return callback

    def members(self) -> list[Member]:
        """All members that this node knows, with itself, in the order of their addresses."""
        return _members(self._node.native)

    def owner(self, channel: str | bytes) -> Member | None:
        """The member that owns a channel's keys. None with the layer off, or while no member is known."""
        ranks = self._node.native.owner(channel_name(channel))
        return _member(ranks[0][0]) if ranks else None

    def coordinator(self) -> Member | None:
        """The member for jobs that one node runs for all: the live one with the lowest address that may coordinate
        (`PEER_COORDINATE`). It needs no arbiter, and is no lock: each side of a partition has its own. None with the
        layer off, before the start, and while no member may."""
        found = self._node.native.coordinator()
        return None if found is None else _member(found)

    def on_coordinator(self, callback: Callable[[str | None], Any]) -> Callable[[str | None], Any]:
        """Call a function with the address of each new coordinator, or with None if there is none any more. It runs on
        a thread of peerage."""
        checks.function("a callback is a function of the coordinator's address", callback)
        self._node.on_notice(_native.NOTICE_COORDINATOR, lambda line: callback(line or None))
        return callback

    def stats(self) -> dict[str, Any]:
        """Statistics of this node by name, and its `state` in words. docs/reference/metrics-and-logs.md explains each."""
        stats = self._node.native.stats()
        if polls := self._node.figures.polls():
            from .._databases.polling.status import statistics

            stats |= statistics(polls)
        return {**stats, "state": self.state}

    def explain(self, key: Any, *args: Any, channel: str | bytes | None = None, **kwargs: Any) -> Place:
        """Which workers have a result or a value, and which would answer: `explain(function, *arguments)` for a call of a
        decorated function, `explain(cache.key("name"))` for a key, `explain(view)` for why `cache_page` stores nothing. It
        asks all workers, and blocks until they have answered, or for twice `PEER_TIMEOUT`."""
        from .._monitoring.explain import key_of_call, locate, of_view

        if view := getattr(key, "cached_view", None):
            self._node.ready()
            return of_view(self._node, view)
        if isinstance(getattr(key, "definition", None), Definition):
            key = key_of_call(key, args, kwargs)
        elif args or kwargs or not isinstance(key, Key):
            raise TypeError(f"explain can't use this {checks.kind(key)}; pass a decorated function and its arguments, or a Key alone")
        self._node.ready()
        return locate(self._node, key, channel)


def _member(found: _native.Member) -> Member:
    member = Member._make(found[: len(Member._fields)])
    member.guest, member.zone, member.coordinates = found.guest, found.zone, found.coordinates
    return member


def _members(native: _native.Node) -> list[Member]:
    return [_member(found) for found in native.members()]


@atexit.register
def _end_leases() -> None:
    """Registered on import, so that the application's exit handlers run first and may still hold a lease."""
    if keeper := sys.modules.get("peerage._coordination.leases.keeper"):
        keeper.end_all()
