"""The node of this process: how it starts, how it ends, and what it needs of Python while it runs.

Making one starts nothing. It starts by `start`, or with the first question that the local store
can't answer, or when a server's worker serves. A forked child finds that the node it inherited belongs
to its parent; it forgets that one, and becomes a node of its own when it asks.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import functools
import logging
import os
import secrets
import sys
import threading
import weakref
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any

from .. import _native
from .._base import greenlets
from .._config import settings
from . import seams, tracing
from .._native import ClosedError
from .inboxes import Inboxes
from .loads import Registry
from .loops import Loops, in_loop, weakly
from .processes import _embedding, _exits
from .processes._autostart import Autostart
from .processes._closing import REFUSAL, Closing
from .processes._refusal import as_part_of_start, refusing
from .processes._role import Role
from .._base.durations import to_ms, wait_clock
from .threads import Threads

if TYPE_CHECKING:
    from .processes._private_cache import PrivateCache
    from .processes._settings_check import SettingsCheck
    from .processes._state.warm_restart import WarmRestart

log = logging.getLogger("peerage")

DRAIN_S = 5.0

_of_process: weakref.WeakSet[Node] = weakref.WeakSet()


class Node:
    """Owns the native node and its Python side: event loops, threads, registered functions."""

    def __init__(self, given: Mapping[str, Any], observer: bool) -> None:
        from .processes._stamps import Stamps

        with refusing():
            checked = settings.check(given)
        greenlets.refuse()
        tracing.find_provider()
        self._reads_environment = False
        self._may_use_default_directory = True
        self._read(given, checked, observer)
        self.role = Role()
        self._jobs, _ = seams.jobs.current, seams.frameworks.current     # the first read imports them
        self._on_notice: dict[int, list[Callable[[str], Any]]] = {}
        self._at_close: list[Callable[[float], float | None]] = []
        self._at_start: dict[Any, tuple[Callable[..., Any], tuple[Any, ...]]] = {}
        self._at_loop: list[tuple[Callable[[], Any], contextvars.Context]] = []
        self._each_second: list[Callable[[], Any]] = []
        self.warn_of_due_runs: Callable[[], None] = lambda: None
        with refusing():
            self.native = _native.Node(settings.native_options(checked, observer), weakly(self._renewed))
        self.registry = Registry(self.native)
        self.stamps = Stamps(self.native, checked.get("release", ""), is_shared=self._has_thread)
        self._keeps_ledger = False
        self.is_under_test = False      # `testing.clean` has given it its settings
        self.life = 0       # how often the native node was replaced
        self.throttles_life = -1        # the `life` in which throttles were last prepared
        self.figures = seams.monitor.current.recorder(self.native)
        self.loops = Loops(self.native, self.registry.serve, weakly(self._begin_on_loop))
        self._lock = threading.RLock()          # starting and closing
        self._reset()
        _of_process.add(self)
        _embedding.guard_forks(suspend_all, start_all)
        self._plan_start()

    def _read(self, given: Mapping[str, Any], checked: Mapping[str, Any], observer: bool) -> None:
        self.given, self.is_observer = dict(given), observer
        self.settings = dict(checked)
        self.enabled: bool = checked["enable_peers"]
        self._may_own = self.enabled and not observer
        self._check = self._new_check()
        self.has_redis = bool(settings.show(checked.get("redis_url")))
        # A native thread runs: for the peers, or for Redis alone.
        self._has_thread = self.enabled or self.has_redis
        self._loaders: int = checked["load_threads"]

    def _new_check(self) -> SettingsCheck:
        from .processes._settings_check import SettingsCheck

        return SettingsCheck(self.settings, is_undecided=self.given.get("enable_peers") is None, may_own=self._may_own,
                             reads_environment=self._reads_environment)

    def note_environment(self) -> None:
        """Hear that the settings are those of the environment."""
        self._reads_environment = True
        self._check = self._new_check()
        self.plan_check()

    def configure(self, given: Mapping[str, Any], observer: bool, *, is_under_test: bool = False) -> None:
        """Other settings and an empty store, for everything that was made of this node."""
        with refusing():
            checked = settings.check(given)
        self.is_under_test = is_under_test
        self.end_work(0.0)
        if self._running:
            self.close(0.0)
        with refusing():
            self.native.reopen(settings.native_options(checked, observer))
        self._read(given, checked, observer)
        self._renewed()
        self._plan_start()

    def isolate(self) -> None:
        """Take the default settings, an empty store, and leases that nobody else wants. No background run goes on."""
        self.loops.cancel_background()
        if self._hub_node is not None:
            self._hub_node.kill_background()
        self.configure({"enable_peers": False, "label": secrets.token_hex(8)}, False, is_under_test=True)

    def forgo_default_directory(self) -> None:
        """Save nothing without PEER_STATE_DIR, because the secret ends with this process. Call it before the start."""
        self._may_use_default_directory = False
        self._renewed()

    def _reset(self) -> None:
        """As before the first start, in this process."""
        from .processes._state.places import Places
        from .processes._state.warm_restart import WarmRestart
        from .processes._status_log import StatusLog
        from .processes._unknown_server import UnknownServer

        self._running = self._closed = self._is_between_servers = False
        self.started_at = 0.0       # when its start ended, by `wait_clock`
        self.closing = Closing(self.loops.lasting)
        self.in_greenlets = greenlets.are_used()
        self._hub_node: greenlets.HubNode | None = None
        self._starter: threading.Thread | None = None
        self.inboxes = Inboxes(self.native)
        self._starting: weakref.WeakKeyDictionary[Any, Any] = weakref.WeakKeyDictionary()
        self._threads = Threads(
            self.native, self._loaders, weakly(self._tick), weakly(self._notice), weakly(self.registry.serve))
        places = Places(self.settings, self.role, may_use_default=self._may_use_default_directory)
        self._restart = WarmRestart(self.native, places, self.role, self._may_own)
        self._status_log = StatusLog(self.native)
        self.unknown_server = UnknownServer(self.native)
        self.private_cache: PrivateCache | None = None
        self._last_lines: list[Callable[[], None]] = []     # they run before the node leaves, also at exit
        self._at_end = weakref.finalize(self, _end, self.native, self._restart, self._threads, self._last_lines)

    def _renewed(self) -> None:
        """The native node is a new one: in a fork's child, or opened again."""
        self._lock = threading.RLock()
        self._at_end.detach()
        self._leave_hub()
        self._reset()
        self.loops.reset()
        self.figures.reset()
        self.life += 1
        self.stamps.renew(self.settings.get("release", ""), is_shared=self._has_thread)
        self.registry.tell_all()
        if self._keeps_ledger:
            self.native.keep_ledger()

    def keep_ledger(self) -> None:
        """Let the engine record the invalidations that dependent results need."""
        if not self._keeps_ledger:
            self.native.keep_ledger()
            self._keeps_ledger = True

    # -- starting ------------------------------------------------------------------------------

    def start(self, demanded: bool, is_startup: bool = False) -> None:
        """`demanded`: not by a question, so it is an error if nobody can be reached."""
        greenlets.refuse()
        self._check_fork()
        if greenlets.are_used() and not self.in_greenlets:     # since this node was made
            self.in_greenlets, self._lock = True, threading.RLock()
            self.registry.tell_all()
        with greenlets.locked(self._lock):
            if self._running:
                if self.is_guest:
                    self._take_role()
                return
            _embedding.check_threads(are_needed=bool(self._at_start))
            if self._closed:
                self.native.reopen(None)
                lock = self._lock
                self._renewed()
                self._lock = lock       # held by this call
            self.check_settings()
            self._take_role()
            ticking = self._status_log.ticking() if self._restart.may_recover() else contextlib.nullcontext()
            with refusing(is_of_environment=self._reads_environment), ticking:
                greenlets.run_blocking(self._restart.start, demanded)
            self._begin_logs()
            self._watch_for_server()
            self._running = True
            self._threads.start()
            tracing.find_provider()
            for function, arguments in list(self._at_start.values()) if self.runs_schedules else ():
                function(*arguments)
            self.started_at = wait_clock()
        if self.in_greenlets:
            self._through_hub()
        if in_loop():
            self.loops.adopt(asyncio.get_running_loop(), demanded or is_startup)

    def check_settings(self) -> None:
        """Refuse to run with a private cache that nobody has asked for, or over saved state that it can't open."""
        with as_part_of_start(is_part=_autostart.is_of_server_start):       # the first request may overtake that start
            self._check.run(self.native)

    def check_switch(self) -> None:
        """The cheap part of `check_settings`, for a call that does not start a node whose peer layer is off."""
        if self._check.is_refused_as_private:
            self.check_settings()

    def plan_check(self) -> None:
        """Let a server check the settings before its first request or task. Until then, `configure` may change them."""
        if self._running:
            return
        self._check.plan(check_all)
        if self._check.is_private_by_accident():
            _autostart.plan(False)

    def _begin_logs(self) -> None:
        from .processes._fork_delay import delaying_forks

        with delaying_forks():
            from .processes._member_log import MemberLog
            from .processes._private_cache import PrivateCache
            from .processes._state import saved_causes, saved_throttles

        self.figures.begin(self)
        self._member_log = MemberLog(self.native)
        self._last_lines += self._member_log.close, self._status_log.look
        if not self.has_redis:      # the results in Redis are meant to outlive a development server
            self._last_lines.append(functools.partial(self.stamps.drop_if_reloaded, self.role))
        if not self.is_guest:
            self._last_lines.append(self.stamps.withdraw_if_edited)
        if self._may_own:
            self._restart.before_each_handoff(
                functools.partial(saved_causes.save, self.native, self.role, self.figures.throttles))
            self._restart.before_each_handoff(functools.partial(saved_throttles.save, self.native, self.role))
        if self._check.is_undecided and self._reads_environment and not self._has_thread:
            self.private_cache = PrivateCache(self.native)
            self._last_lines.append(self.private_cache.check)

    def _watch_for_server(self) -> None:
        is_undeclared = self._may_own and not self.settings.get("role") and self.role.process.kind == "other"
        self.unknown_server.tick(is_guest_by_default=self.is_guest and is_undeclared)

    def _take_role(self) -> None:
        self.role.decide(self.settings.get("role"))
        self.native.set_guest(self.is_guest)
        if self.role.process.kind == "worker":
            _exits.close_with_server(close_all, aclose_all)
        elif self.role.process.master_pid:
            _exits.close_with_pool(close_all)
        if self._may_own and not self.is_guest and "multiprocessing.util" in sys.modules:
            from .processes._fork_delay import delaying_forks

            with delaying_forks():
                from .processes import _forked_child

            _forked_child.close_at_end(close_all)

    @property
    def is_guest(self) -> bool:
        return self.role.is_guest

    @property
    def works_on_snapshots(self) -> bool:
        """Is it a guest between the workers' stop and their start?"""
        return self._restart.stands_in

    def note_write(self) -> None:
        if self._restart.stranded and self.role.is_guest:
            self._restart.stranded.note_write()

    def note_table_write(self) -> None:
        """Hear that the application has written to a watched table, which is in vain without the workers."""
        if self.private_cache:
            self.private_cache.note_table_write()

    def await_worker(self) -> None:
        """In a guest that has just started and found no worker, wait for its network."""
        if self._restart.stranded:
            greenlets.run_blocking(self._restart.stranded.await_worker)

    @property
    def runs_schedules(self) -> bool:
        """A reloader has the code from before the first edit."""
        return self.role.process.kind != "reloader"

    def flush_messages(self) -> None:
        """In a guest, wait until they have arrived: it may end by `os._exit` next."""
        if self.is_guest and self.enabled:
            self.ready()
            greenlets.run_blocking(self.native.flush_messages)

    async def astart(self, demanded: bool, is_startup: bool = True) -> None:
        greenlets.refuse()
        loop = asyncio.get_running_loop()
        if self._has_thread:
            await loop.run_in_executor(None, contextvars.copy_context().run, self.start, demanded)
        else:
            self.start(demanded, is_startup)
        self.loops.adopt(loop, is_startup)

    @property
    def _has_work(self) -> bool:
        """Does it start with the server, and not only with a question?"""
        return self.enabled or bool(self._at_start or self._at_loop)

    @property
    def is_unstarted(self) -> bool:
        """Has it a reason to run, and has been neither started nor closed?"""
        self._check_fork()
        if self._running or self._closed:
            return False
        return bool(self._may_own or self._at_start or self._at_loop or self._check.is_private_by_accident())

    def _plan_start(self) -> None:
        has_jobs = bool(self._at_start or self._at_loop)
        if self._may_own or has_jobs:
            _autostart.plan(has_jobs)
        self.plan_check()

    def offer_loop(self, loop: asyncio.AbstractEventLoop) -> None:
        """Call it on the server's event loop."""
        if self.is_running and self._has_work and not self._closed:
            self.loops.adopt(loop)

    @property
    def is_running(self) -> bool:
        return self._running and not self.native.inherited()

    def ready(self) -> _native.Node:
        """The native node, started if it was not."""
        if not self._running or self.native.inherited():
            self.check_open()
            if not self._running:
                self.start(False)
        if self.role.is_guest and self._restart.is_due():
            greenlets.run_blocking(self._restart.catch_up)
        if self.role.is_guest and self.unknown_server.wants_look:
            self.unknown_server.look()
        return self._through_hub() if self.in_greenlets else self.native

    def needs_caller_to_start(self) -> bool:
        """Return whether this node has peers or Redis, but neither runs nor will be started by a server."""
        if not self._has_thread or self.is_running:
            return False
        self._check_fork()
        return not self._closed and self.role.would_be_script(self.settings.get("role"))

    def _through_hub(self) -> Any:
        """The same, for greenlets. gevent's hub is in the main thread; other threads may wait by themselves."""
        if not greenlets.in_main_hub():
            return self.native
        if self._hub_node is None:
            self._hub_node = greenlets.HubNode(self.native, weakly(self.registry.serve))
        return self.native if greenlets.is_hub_held() else self._hub_node

    def _leave_hub(self) -> None:
        if self._hub_node is not None:
            self._hub_node.end()
            self._hub_node = None

    def at_start(self, key: Any, function: Callable[..., Any], *arguments: Any) -> None:
        """Call a function at each start, and now if the node runs. It replaces the former call of this key. The same call
        again changes nothing."""
        if self._at_start.get(key) == (function, arguments):
            return
        _embedding.check_threads(are_needed=self.is_running)
        self._at_start[key] = function, arguments
        if self.is_running:
            function(*arguments)
        self._plan_start()

    def at_loop(self, function: Callable[[], Any]) -> None:
        """Call a function on the first event loop that starts the node or asks it, and now if there is one.

        It runs in the context of the application's startup, or else of this call, but never in that of a request."""
        self._at_loop.append((function, contextvars.copy_context()))
        loop = self.loops.first()
        if loop is not None and self.is_running:
            loop.call_soon_threadsafe(function)
        self._plan_start()

    def _begin_on_loop(self, is_startup: bool) -> None:
        for function, declared in list(self._at_loop):
            (contextvars.copy_context() if is_startup else declared.copy()).run(function)

    def start_soon(self) -> None:
        """Begin to start, if need be, and don't wait."""
        self.check_switch()
        if self.is_running or not self.enabled:
            return
        self.check_open()
        if self._starter is None or not self._starter.is_alive():
            self.role.decide(self.settings.get("role"))
            self._starter = threading.Thread(target=self._start_apart, name="peerage-start")
            greenlets.start_apart(self._starter)

    def _start_apart(self) -> None:
        try:
            self.start(False)
        except _native.Error as error:
            log.error("the peer layer can't start: %s", error)

    async def loop_client(self) -> _native.LoopClient:
        """The running event loop's client of the started node."""
        await self.aready()
        return self.loops.client(asyncio.get_running_loop())

    async def aready(self) -> None:
        """Start the node if it was not. Many questions at the same time start it once, and none blocks the loop."""
        try:
            loop = asyncio.get_running_loop()
        except RuntimeError:
            greenlets.refuse()
            raise
        if not self._running or self.native.inherited():
            self.check_open()
            starting = self._starting.get(loop)
            if starting is None or (starting.done() and not self._running):
                starting = self._starting[loop] = loop.create_task(self.astart(False, is_startup=False))
            await asyncio.shield(starting)
        if self.role.is_guest and self._restart.is_due():
            await loop.run_in_executor(None, self._restart.catch_up)
        if self.role.is_guest and self.unknown_server.wants_look:
            self.unknown_server.look()

    def _check_fork(self) -> None:
        if self.native.inherited():
            self.native.state()         # makes this process a node of its own

    @property
    def is_closing(self) -> bool:
        """Has its close begun?"""
        return self._closed

    def check_open(self) -> None:
        self._check_fork()
        if self._closed:
            raise ClosedError("the peer layer is closed; make this call before close(), or call configure() to use it again")

    def check_serving(self, lease: str = "") -> None:
        """`check_open`, for a call that a job or an owned name may make while the closing node waits for it."""
        if not (self.closing.is_under_way and self.is_running):
            self.check_open()
        elif self.closing.seconds_left(lease) <= 0:
            raise ClosedError(REFUSAL)

    # -- ending ----------------------------------------------------------------------------------

    def at_close(self, function: Callable[[float], float | None]) -> None:
        """Call a function before the node leaves, with the time that it may take. It may return a shorter time for the
        next ones. The newest comes first, so schedules end before the leases that they use."""
        self._at_close.append(function)

    def before_leaving(self, function: Callable[[], None]) -> None:
        """Call a function once, before the running node leaves. Unlike `at_close`, that includes a plain exit."""
        self._last_lines.append(function)

    def end_work(self, drain: float) -> None:
        """End schedules and leases, which may need the others for it."""
        for call in reversed(self._at_close):
            drain = greenlets.run_yielding(call, drain) or drain

    def _begin_closing(self) -> None:
        """Let nothing begin any more, but go on serving the work that runs."""
        if not self._closed:
            self.closing.begin()
        self._closed = True

    def close(self, drain: float) -> None:
        self._begin_closing()
        self._is_between_servers = False
        self.end_work(drain)
        self.closing.end()
        if self.native.inherited():
            return
        with greenlets.locked(self._lock):
            while self._last_lines:
                self._last_lines.pop()()
            greenlets.run_yielding(self._restart.close, to_ms(drain))
            self._running = False
            self.loops.forget_first()
        greenlets.run_yielding(self._threads.join)
        self._leave_hub()
        if in_loop():
            self._drop(asyncio.get_running_loop())

    def suspend(self, drain: float) -> None:
        """Leave, but start again at the next question."""
        self.close(drain)
        self.native.reopen(None)
        self._renewed()

    async def aclose(self, drain: float) -> None:
        loop = asyncio.get_running_loop()
        if self._has_thread:
            await loop.run_in_executor(None, self.close, drain)
        else:
            self._begin_closing()
            await loop.run_in_executor(None, self.end_work, drain)      # it may wait for tasks of this loop
            self.close(drain)
        self._drop(loop)

    def _drop(self, loop: Any) -> None:
        self.loops.drop(loop)
        self.inboxes.drop(loop)

    # -- what the native part asks of Python ---------------------------------------------------

    def _tick(self) -> None:
        """Once a second, on the callback thread."""
        self._restart.catch_up()
        self.figures.tick()
        self._member_log.tick()
        self._status_log.tick()
        self._watch_for_server()
        if self.private_cache:
            self.private_cache.check()
        tracing.find_provider()
        for function in list(self._each_second):
            function()
        if self.role.has_changed() and not self._closed:
            self._take_role()
            if self.role.process.kind == "reloader":
                greenlets.start_thread("leave", self.suspend, 0.0)

    def each_second(self, function: Callable[[], Any]) -> None:
        """Call a function on the callback thread, at least once a second."""
        self._each_second.append(function)

    def on_members(self, callback: Callable[[], Any]) -> None:
        """Call back, on the callback thread, whenever the members have changed."""
        self.on_notice(_native.NOTICE_MEMBERS, lambda line: callback())

    def on_notice(self, kind: int, callback: Callable[[str], Any]) -> None:
        """Call back, on the callback thread, with the line of each notice of this kind."""
        self._on_notice.setdefault(kind, []).append(callback)

    def _notice(self, kind: int, level: int, line: str, asker: _native.Asker) -> None:
        if kind == _native.NOTICE_LOG:
            self._member_log.hear(level, line)
            self.figures.hear(level, line)
        elif kind == _native.NOTICE_ASKED:
            self.native.tell(asker, self.answer(line))
        elif kind == _native.NOTICE_MEMBERS:
            self._member_log.note_change()
        elif kind == _native.NOTICE_POOL:
            self._threads.add_loader()
        elif kind == _native.NOTICE_GIVEN_UP:
            self.registry.report_given_up(line.encode())
        for callback in list(self._on_notice.get(kind, ())):
            try:
                self._jobs.check_connections()
                callback(line)
            except BaseException:       # sys.exit() in one callback must not keep the news from the others
                log.exception("a callback failed")

    def answer(self, question: str) -> bytes | None:
        """Answer another worker's question about this process (STATS in docs/dev/PROTOCOL.md). None: it does not know
        the question."""
        return seams.monitor.current.answer(self, question)


def has_nodes() -> bool:
    return bool(_of_process)


def isolate_all() -> None:
    """Isolate every node of this process for a test."""
    for node in list(_of_process):
        node.isolate()


# -- for the hooks of servers -----------------------------------------------------------------------


def check_all() -> None:
    """Check the settings of each node that has not started."""
    for node in list(_of_process):
        node._check_fork()
        if not node._running and not node._closed:
            node.check_settings()


def start_all() -> None:
    """Start every node of this process whose layer is on or that has a schedule, as a first question would."""
    for node in _starting():
        node.start(False)


async def astart_all() -> None:
    """`start_all`, from an event loop. All start at the same time."""
    await asyncio.gather(*(node.astart(False) for node in _starting()))


def _starting() -> list[Node]:
    """A process may have one server after the other: each test client of a framework is one."""
    for node in list(_of_process):
        node._check_fork()      # a forked worker starts anew, even if its parent was closing the node
        node.role.request_worker()
    check_all()
    return [node for node in _of_process if node._is_between_servers or node._has_work and not node._closed]


def close_all(drain: float = DRAIN_S) -> None:
    """Close every node of this process that runs, until the next `start_all`."""
    for node in _closing():
        node.close(drain)
        node._is_between_servers = True


async def aclose_all(drain: float = DRAIN_S) -> None:
    """`close_all`, from an event loop."""
    closing = _closing()
    await asyncio.gather(*(node.aclose(drain) for node in closing))
    for node in closing:
        node._is_between_servers = True


def suspend_all() -> None:
    """In a server's master, before it forks its workers."""
    check_all()
    for node in list(_of_process):
        if node.is_running:
            node.suspend(DRAIN_S)
        else:
            node.end_work(DRAIN_S)


def running_nodes() -> list[Node]:
    return [node for node in list(_of_process) if node.is_running]


def _closing() -> list[Node]:
    """A cache of this process alone has nobody to leave, and goes on."""
    _autostart.cancel()
    return [node for node in _of_process if node.is_running and (node._has_thread or node._has_work)]


def _end(native: _native.Node, restart: WarmRestart, threads: Threads, last_lines: list[Callable[[], None]]) -> None:
    """At exit, or when nobody uses the node any more."""
    if not native.inherited():
        while last_lines:
            last_lines.pop()()
        restart.close(int(DRAIN_S * 1000))
        threads.join()


def _disown_hubs() -> None:
    for node in list(_of_process):
        if node._hub_node is not None:
            node._hub_node.disown()


os.register_at_fork(after_in_child=_disown_hubs)
_autostart = Autostart(lambda: list(_of_process), close_all, aclose_all)
