"""The adapter for granian.

`multiprocessing` starts its workers, and they end by `os._exit`. From Python 3.14 on they are spawned, not forked, and
then lack their master's objects.
"""

from __future__ import annotations

import functools
import importlib
import os
import sys
from collections.abc import Awaitable, Callable
from types import FrameType

from ... import _native
from ..._patches import install
from .._stacks import callers, local
from .base import (
    Frames,
    Grace,
    ServerAdapter,
    ServerProcess,
    ShutdownListener,
    grace_before_kill,
    master,
    multiprocessing_worker,
    patch_lifespan,
)

MASTER = ("granian.server.mp", "serve")
WORKER = ("granian.server.mp", "wrapped")
UNKNOWN_TIMEOUT = (
    "granian does not tell a spawned worker its kill timeout, so a scheduled run gets 30 s to finish. "
    "To change that, set --workers-kill-timeout or GRANIAN_WORKERS_KILL_TIMEOUT"
)


def _worker(frame: FrameType) -> ServerProcess:
    has_reloader = any(caller.f_code.co_name == "_serve_with_reloader" for caller in callers(frame))
    return multiprocessing_worker(in_development=has_reloader or "--reload" in sys.argv)


class Granian(ServerAdapter):
    markers = {WORKER: _worker, MASTER: master}
    accepting = (("granian.server.mp", "_spawn_wsgi_worker"),)
    loading = ("load_target",)
    lifespan = "startup", "shutdown"
    loop_package = "granian"
    script_module = "granian"

    def __init__(self) -> None:
        self._is_worker = False

    def grace(self, frames: Frames) -> Grace | None:
        if MASTER in frames:  # a forked worker has inherited the master's stack
            return grace_before_kill(local(frames[MASTER], "self", "workers_kill_timeout"))
        if WORKER not in frames:
            return None
        timeout = kill_timeout()
        return grace_before_kill(timeout)._replace(advice="" if timeout else UNKNOWN_TIMEOUT)

    def patch_exit(
        self,
        frames: Frames,
        shutdown: ShutdownListener,
        close: Callable[[], None],
        aclose: Callable[[], Awaitable[None]],
    ) -> None:
        if "granian" in sys.modules:
            _close_with_process(close, os.getpid())
        self._is_worker = WORKER in frames

    def is_stopping(self) -> bool:
        """Return whether SIGTERM has arrived. granian's own callbacks run only after the last request."""
        if self._is_worker:
            with install("granian.exit"):
                return _native.Node.watch_sigterm()
        return False

    def patch_for_jobs(self, frames: Frames, shutdown: ShutdownListener) -> None:
        if "granian.asgi" in sys.modules:
            patch_lifespan("granian.lifespan", "granian.asgi:LifespanProtocol", "shutdown")


@functools.cache
def _close_with_process(close: Callable[[], None], pid: int) -> None:
    """Close the nodes in a finalizer of `multiprocessing`. A finalizer holds only for the process that has made it."""
    with install("granian.exit"):
        importlib.import_module("multiprocessing.util").Finalize(None, close, exitpriority=0)


def kill_timeout() -> object:
    """Return the seconds after which the master kills a spawned worker, as granian's own parser reads them from the
    inherited command line and environment. Return None if they have none, as when a program calls `Granian(...)`."""
    try:
        cli = importlib.import_module("granian.cli").cli
        options = [option for option in cli.params if option.name == "workers_kill_timeout"]
        command = type(cli)("granian", params=options)
    except (ImportError, AttributeError):
        return None
    context = command.make_context(
        "granian", sys.argv[1:], auto_envvar_prefix="GRANIAN", resilient_parsing=True, ignore_unknown_options=True
    )
    return context.params.get("workers_kill_timeout")
