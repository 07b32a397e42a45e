"""Starts the nodes of a server's worker once it serves, without a hook or a request. On an idle site, schedules would
otherwise not run, one worker would hold the only replica of everything, and a command would find no worker at all."""

from __future__ import annotations

import _thread
import atexit
import contextlib
import logging
import os
import sys
import threading
import time
from asyncio import AbstractEventLoop
from collections.abc import Awaitable, Callable
from types import FrameType
from typing import Any, Protocol

from ... import _native
from ..._base import greenlets
from . import _exits
from ._masters import identity, vouch_for
from ._recognition import is_pool_child, is_tool, recognise
from ._refusal import as_part_of_start
from ._servers import SERVERS, embedding_server
from ._serving import serving, takes_requests
from ._stacks import local, place_of, search
from ._stops import stops

log = logging.getLogger("peerage")

LOOK_S = 0.5
LOOK_MAX_S = 5.0
WARN_S = 10.0  # a script has this time to start its server or its node
# A script that has imported one of these modules may start a server later.
WEB_MODULES = [name for server in SERVERS for name in (server.framework_module, server.script_module) if name]


class Startable(Protocol):
    """The part of a node that `Autostart` uses."""

    warn_of_due_runs: Callable[[], None]

    @property
    def is_unstarted(self) -> bool: ...

    def start(self, demanded: bool) -> None: ...

    def offer_loop(self, loop: AbstractEventLoop) -> None: ...


class Autostart:
    """Waits in a thread until this process serves, and then starts its nodes.

    Call `cancel` before the process closes its nodes. A later start would claim snapshots, and lose them at exit."""

    def __init__(
        self, nodes: Callable[[], list[Startable]], close: Callable[[], None], aclose: Callable[[], Awaitable[None]]
    ) -> None:
        self._nodes = nodes
        self._close = close
        self._aclose = aclose
        self._pid = 0  # the process that has planned the start
        self._watcher: object = None  # a thread ends when this is no longer its token
        self._is_joining = False
        self._is_late = False  # the start was planned in a worker that was already taking requests
        self._lock = threading.Lock()
        os.register_at_fork(after_in_child=self._inherit)

    def plan(self, has_jobs: bool) -> None:
        """Plan the start, because a node has work to do. A master passes the plan on to its workers."""
        if has_jobs:
            _exits.expect_jobs()
        server = embedding_server()
        if (self._watcher and not self._is_joining) or (server and server.why_threads_stall()) or _is_before_server():
            return
        process = recognise()
        if server and not server.allows_autostart(process):
            return
        self._pid = os.getpid()
        may_serve = has_jobs or any(name in sys.modules for name in WEB_MODULES)
        if process.kind == "worker" or (process.kind == "other" and may_serve and not is_tool()):
            self._is_late = takes_requests()
            self._begin()

    @property
    def is_of_server_start(self) -> bool:
        """Whether a start is pending that was planned before this worker took requests."""
        return self._watcher is not None and not self._is_late

    def cancel(self) -> None:
        """Drop the planned start, or wait for it if it has begun."""
        self._watcher = None
        if self._is_joining:
            with self._lock:
                pass

    def _inherit(self) -> None:
        self._watcher = None
        self._is_joining = False
        if self._pid == os.getppid() and recognise().kind == "master":  # the child still has the master's stack
            self._begin()

    def _begin(self) -> None:
        if not self._is_joining:
            self._lock = threading.Lock()  # a new lock is a gevent lock if gevent has patched the process
        token = object()
        self._watcher = token
        atexit.unregister(self.cancel)
        atexit.register(self.cancel)
        with contextlib.suppress(RuntimeError):  # no thread can be started; the first lookup starts the node
            # A threading.Thread would raise at its end if gevent patched the process meanwhile.
            _thread.start_new_thread(self._watch, (token, time.sleep, greenlets.are_used()))

    def _watch(self, token: object, sleep: Callable[[float], None], is_greenlet: bool) -> None:
        began = time.monotonic()
        while self._watcher is token:
            sleep(min(max((time.monotonic() - began) / 20, LOOK_S), LOOK_MAX_S))
            if is_greenlet != greenlets.are_used():
                if hub := search(_main_hub):  # a greenlet must take over from this thread
                    hub.loop.run_callback_threadsafe(lambda: self._begin() if self._watcher is token else None)
            elif self._watcher is token and self._look(token, time.monotonic() - began) and self._watcher is token:
                self._watcher = None

    def _look(self, token: object, waited_s: float) -> bool:
        """Start the nodes if the worker serves. Return whether there is nothing more to wait for."""
        process = recognise()
        kind = process.kind
        if kind == "worker":
            _exits.close_with_server(self._close, self._aclose)
            if found := serving():
                if found.loop:
                    stops.watch_loop(found.loop)
                self._join(token, found.loop)
                return True
            if process.master_pid and not process.in_development:
                _say_is_worker(process.master_pid)
        elif kind != "other" or not any(node.is_unstarted for node in self._nodes()):
            return True
        if waited_s > WARN_S and (kind == "worker" or not (is_pool_child() or is_tool())):
            for node in self._nodes():
                if node.is_unstarted:
                    node.warn_of_due_runs()
        return False

    def _join(self, token: object, loop: AbstractEventLoop | None) -> None:
        with self._lock:
            self._is_joining = True
            try:
                if self._watcher is token:
                    with as_part_of_start(is_part=self.is_of_server_start):
                        for node in self._nodes():
                            _start(node, loop)
            finally:
                if self._watcher is token:
                    self._watcher = None
                self._is_joining = False


def _is_before_server() -> bool:
    """Return whether an embedded Python is still in `sitecustomize`. uWSGI may fork before it can be recognized."""
    return not sys.orig_argv and getattr(getattr(sys.modules.get("site"), "__spec__", None), "_initializing", False)


def _say_is_worker(master_pid: int) -> None:
    """Announce that this process is a worker, so that a leaving worker waits for it and hands its entries over."""
    with contextlib.suppress(OSError):
        if master := identity(master_pid):
            vouch_for(master)


def _start(node: Startable, loop: AbstractEventLoop | None) -> None:
    try:
        if node.is_unstarted:
            node.start(False)
    except _native.Error as error:
        log.error("the peer layer can't start: %s", error)
    if loop is not None:
        with contextlib.suppress(RuntimeError):  # the loop has been closed
            loop.call_soon_threadsafe(node.offer_loop, loop)


def _main_hub(stack: list[FrameType]) -> Any:
    """Return gevent's main hub, if this is its stack."""
    is_main = stack and place_of(stack[-1]) == ("gevent.hub", "run") and local(stack[-1], "self", "main_hub")
    return local(stack[-1], "self") if is_main else None
