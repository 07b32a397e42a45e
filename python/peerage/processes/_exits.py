"""Some servers end a worker gracefully, yet without running `atexit`. Its node would seem to have crashed."""

from __future__ import annotations

import functools
import os
import signal
import sys
from collections.abc import Awaitable, Callable
from typing import Any


def close_with_server(close: Callable[[], None], aclose: Callable[[], Awaitable[None]]) -> None:
    """Call it in a server's worker."""
    if "uvicorn.server" in sys.modules:
        _close_with_uvicorn(aclose)
    if "granian" in sys.modules:
        _close_with_granian(close, os.getpid())


@functools.cache
def _close_with_uvicorn(aclose: Callable[[], Awaitable[None]]) -> None:
    """uvicorn raises SIGTERM again after its shutdown, and has no hook but the application's lifespan."""
    server = sys.modules["uvicorn.server"].Server
    own_shutdown = server.shutdown

    @functools.wraps(own_shutdown)
    async def shutdown(self: Any, *args: Any, **kwargs: Any) -> None:
        await own_shutdown(self, *args, **kwargs)
        if signal.SIGTERM in getattr(self, "_captured_signals", ()):
            await aclose()

    server.shutdown = shutdown


@functools.cache
def _close_with_granian(close: Callable[[], None], pid: int) -> None:
    """Its workers are forked by multiprocessing, and end by `os._exit`. A finalizer holds for one `pid`."""
    sys.modules["multiprocessing.util"].Finalize(None, close, exitpriority=0)
