"""Makes a worker close its nodes when it exits.

Some servers shut a worker down gracefully, yet without running `atexit`. The worker's node would seem to have crashed.
The adapters in `_servers` know what each server needs.
"""

from __future__ import annotations

import contextlib
import signal
from collections.abc import Awaitable, Callable, Iterator
from typing import Any

from ._recognition import recognise, server_frames
from ._servers import SERVERS, checked_servers, embedding_server
from ._shutdown import shutdown
from ._stops import stops

_has_jobs = False  # a node of this process, or of its master, has work that a shutdown must wait for


def close_with_server(close: Callable[[], None], aclose: Callable[[], Awaitable[None]]) -> None:
    """Make the server close the nodes before it ends this process. Call it in a server's worker."""
    shutdown.close, shutdown.aclose = close, aclose
    frames = server_frames()
    shutdown.learn(frames)
    checked_servers(frames)
    stops.learn(frames)
    for server in SERVERS:
        server.patch_exit(frames, shutdown)
    if _has_jobs:
        _patch_for_jobs()


def close_with_pool(close: Callable[[], None]) -> None:
    """Make the server close the nodes before it ends this process. Call it in a guest that has a master."""
    for server in SERVERS:
        server.patch_guest_exit(close)


def expect_jobs() -> None:
    """Note that a node has a schedule or an owned name, for which the server's shutdown must leave time."""
    global _has_jobs
    _has_jobs = True
    if embedding_server() is None and recognise().kind == "worker":  # a server that embeds Python has no patch for jobs
        _patch_for_jobs()


def _patch_for_jobs() -> None:
    frames = server_frames()
    for server in SERVERS:
        server.patch_for_jobs(frames, shutdown)


def before_loop_stops(end: Callable[[], Any]) -> None:
    """Call a blocking function in a thread before the running event loop stops, if its server has no lifespan."""
    for server in SERVERS:
        server.before_loop_stops(end)


def why_loop_stops_abruptly() -> str | None:
    """Return why this process's server stops its event loop without warning, with the fix, or else None."""
    frames = server_frames()
    return next(filter(None, (server.why_loop_stops_abruptly(frames) for server in checked_servers(frames))), None)


def is_stop_unannounced() -> bool:
    """Return whether this worker must stop, under a server that calls no hook until its last request has ended."""
    return any(server.is_stop_unannounced() for server in SERVERS)


@contextlib.contextmanager
def signals_deferred() -> Iterator[None]:
    """Run Python's handlers of stop signals only after the block, because they raise and would interrupt it."""
    handlers: dict[int, Any] = {}
    received: dict[int, Any] = {}
    server = embedding_server()
    with contextlib.suppress(ValueError):  # not the main thread, so no handler runs here
        if not (server and server.owns_signals):
            for number in (signal.SIGINT, signal.SIGQUIT, signal.SIGTERM):
                if callable(signal.getsignal(number)):
                    handlers[number] = signal.signal(number, received.__setitem__)
    try:
        yield
    finally:
        for restored, handler in handlers.items():
            signal.signal(restored, handler)
        for late, frame in received.items():
            handlers[late](late, frame)
