"""Lets a server's worker join although no request asks it to. On a quiet site, one worker would otherwise hold the only
replica of everything, and a command would find no worker at all."""

from __future__ import annotations

import _thread
import atexit
import contextlib
import logging
import os
import sys
import threading
import time
from collections.abc import Awaitable, Callable

from .. import _native, greenlets
from . import _exits, _uwsgi
from ._recognition import recognise

log = logging.getLogger("peerage")

IDLE_S = 2.0        # the application's own startup and hooks come first


class IdleJoin:
    """Call `cancel` before the process closes its nodes: a later start would claim snapshots and die with them."""

    def __init__(
        self, join: Callable[[], None], close: Callable[[], None], aclose: Callable[[], Awaitable[None]]
    ) -> None:
        self._join, self._close, self._aclose = join, close, aclose
        self._pid = 0       # of the process that has planned it
        self._is_due = False
        self._lock = threading.Lock()
        os.register_at_fork(after_in_child=self._inherit)

    def plan(self) -> None:
        """A node was made. A master passes the plan on to the workers that it forks."""
        uwsgi = _uwsgi.module()
        if self._pid == os.getpid() or (uwsgi and (_uwsgi.is_master() or not uwsgi.has_threads)):
            return
        process = recognise()
        if process.master_pid and process.kind in ("worker", "master"):
            self._pid = os.getpid()
            if process.kind == "worker":
                self._begin()

    def _inherit(self) -> None:
        self._is_due = False
        if self._pid == os.getppid() and recognise().kind == "master":      # its stack still says so
            self._pid = os.getpid()
            self._begin()

    def _begin(self) -> None:
        self._is_due, self._lock = True, threading.Lock()
        _exits.close_with_server(self._close, self._aclose)
        atexit.register(self.cancel)
        with contextlib.suppress(RuntimeError):     # no more threads; the first lookup still joins
            # A threading.Thread would raise at its end if gevent patched the process meanwhile.
            _thread.start_new_thread(self._wait, (greenlets.are_used(),))

    def _wait(self, is_greenlet: bool) -> None:
        time.sleep(IDLE_S)
        if is_greenlet != greenlets.are_used():     # this thread is of no use to gevent's hub
            return
        while self._is_due and _is_importing():
            time.sleep(IDLE_S)
        with self._lock:
            if self._is_due and is_greenlet == greenlets.are_used() and recognise().kind == "worker":
                try:
                    self._join()
                except _native.Error as error:
                    log.error("the peer layer can't start: %s", error)
            self._is_due = False

    def cancel(self) -> None:
        """Waits for a join that has begun."""
        if self._is_due:
            with self._lock:
                self._is_due = False


def _is_importing() -> bool:
    """`type`, because an attribute would load a lazy module."""
    modules = [module for module in list(sys.modules.values()) if type(module) is type(sys)]
    return any(getattr(vars(module).get("__spec__"), "_initializing", False) for module in modules)
