"""Some servers end a worker gracefully, yet without running `atexit`. Its node would seem to have crashed."""

from __future__ import annotations

import contextlib
import functools
import os
import pkgutil
import signal
import sys
import time
from collections.abc import Awaitable, Callable, Iterator
from typing import Any

from .. import _native, greenlets
from .._config.environment import warn_once
from . import _uwsgi

# A module of the server, and its method that ends the application's lifespan.
LIFESPAN_ENDS = {
    "hypercorn.asyncio.lifespan": ("hypercorn.asyncio.lifespan:Lifespan", "wait_for_shutdown"),
    "granian.asgi": ("granian.asgi:LifespanProtocol", "shutdown"),
    "gunicorn.workers.gasgi": ("gunicorn.asgi.lifespan:LifespanManager", "shutdown"),
}
HANDLERS_WAIT_S = 60.0      # for uWSGI to load the application and install its signal handlers


def close_with_server(close: Callable[[], None], aclose: Callable[[], Awaitable[None]]) -> None:
    """Call it in a server's worker."""
    from ._shutdown import shutdown

    shutdown.learn()
    if "uvicorn.server" in sys.modules:
        _close_with_uvicorn(aclose)
    for server, lifespan in LIFESPAN_ENDS.items():
        if server in sys.modules:
            _finish_runs_before(*lifespan)
    if "granian" in sys.modules:
        _close_with_granian(close, os.getpid())
    if _uwsgi.module():
        if _uwsgi.uses_gevent():
            _close_with_uwsgi_gevent(close)
        else:
            _guard_uwsgi_exit(os.getpid())


@functools.cache
def _close_with_uwsgi_gevent(close: Callable[[], None]) -> None:
    """That loop skips Python's `atexit`, but calls uWSGI's own hook."""
    own_hook = getattr(_uwsgi.module(), "atexit", lambda: None)

    def at_exit() -> None:
        try:
            own_hook()
        finally:
            close()

    _uwsgi.module().atexit = at_exit


@functools.cache
def close_with_celery(close: Callable[[], None]) -> None:
    """The processes of its pool end by `os._exit`. They are guests, but own the keys while there is no worker."""
    if signals := sys.modules.get("celery.signals"):
        signals.worker_process_shutdown.connect(lambda **said: close(), weak=False)


@functools.cache
def _guard_uwsgi_exit(pid: int) -> None:
    """See native/binding/uwsgi_exit.c. uWSGI installs its handlers after its last hook."""

    def retry() -> None:
        until, pause = time.monotonic() + HANDLERS_WAIT_S, greenlets.Wakeup()
        while not _native.Node.guard_exit() and time.monotonic() < until:
            pause.wait(0.01)

    if not _native.Node.guard_exit():
        greenlets.start_thread("exit-guard", retry)


@functools.cache
def _close_with_uvicorn(aclose: Callable[[], Awaitable[None]]) -> None:
    """uvicorn raises its signal again after its shutdown, and has no hook but the application's lifespan. SIGTERM then
    kills the process, and under gunicorn so does SIGINT."""
    from ._shutdown import shutdown as of_process

    server = sys.modules["uvicorn.server"].Server
    own_shutdown = server.shutdown

    @functools.wraps(own_shutdown)
    async def shutdown(self: Any, *args: Any, **kwargs: Any) -> None:
        of_process.is_forced = lambda: self.force_exit
        self.lifespan.shutdown = _after_runs(self.lifespan.shutdown)
        with of_process.ending():
            await own_shutdown(self, *args, **kwargs)
        signals = getattr(self, "_captured_signals", ())
        if signal.SIGTERM in signals or (signals and "gunicorn.workers.base" in sys.modules):
            await aclose()

    server.shutdown = shutdown


@functools.cache
def _finish_runs_before(class_path: str, method: str) -> None:
    try:
        lifespan = pkgutil.resolve_name(class_path)
        setattr(lifespan, method, _after_runs(getattr(lifespan, method)))
    except (ImportError, AttributeError):
        warn_once("This server may end the application's lifespan during a scheduled run. To prevent that, wrap the "
                  "application in peerage.integrations.asgi.Lifespan")


def _after_runs(end_application: Callable[..., Awaitable[None]]) -> Callable[..., Awaitable[None]]:
    """Like a request, a scheduled run needs the application's connections, which its lifespan is about to close."""
    @functools.wraps(end_application)
    async def end(*args: Any) -> None:
        if schedules := sys.modules.get("peerage.leases._schedules"):
            await schedules.finish_runs()
        await end_application(*args)

    return end


@functools.cache
def _close_with_granian(close: Callable[[], None], pid: int) -> None:
    """Its workers are forked by multiprocessing, and end by `os._exit`. A finalizer holds for one `pid`."""
    sys.modules["multiprocessing.util"].Finalize(None, close, exitpriority=0)


@contextlib.contextmanager
def signals_deferred() -> Iterator[None]:
    """Run Python's handlers of stop signals after the block, because they raise. uWSGI has its handlers in C."""
    handlers: dict[int, Any] = {}
    received: dict[int, Any] = {}
    with contextlib.suppress(ValueError):       # not the main thread, so none runs here
        for number in () if _uwsgi.module() else (signal.SIGINT, signal.SIGQUIT, signal.SIGTERM):
            if callable(signal.getsignal(number)):
                handlers[number] = signal.signal(number, received.__setitem__)
    try:
        yield
    finally:
        for restored, handler in handlers.items():
            signal.signal(restored, handler)
        for late, frame in received.items():
            handlers[late](late, frame)
