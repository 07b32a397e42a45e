"""Finds the event loops that run in this process, and the coroutines that wait in them."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Iterator
from types import FrameType
from typing import Any

from ._servers import SERVERS
from ._stacks import local, package_of, search

ASYNC_SERVERS = {server.package for server in SERVERS if server.lifespan}
RUNNERS = {*ASYNC_SERVERS, "asyncio", "uvloop", "taskgroup"}  # packages that run event loops
LOOP_NAMES = ("loop",), ("self",), ("self", "loop"), ("self", "_loop")  # where their frames hold the loop


def running_loops() -> set[asyncio.AbstractEventLoop]:
    """Return the running event loops of all threads. uvloop has no frames, so local variables are searched."""
    loops = {asyncio._get_running_loop()}
    search(
        lambda stack: loops.update(
            loop_of(frame) for frame in stack if frame is stack[0] or package_of(frame) in RUNNERS
        )
    )
    return {loop for loop in loops if loop}


def loop_of(frame: FrameType) -> asyncio.AbstractEventLoop | None:
    """Return the running event loop that a frame holds under one of the usual names."""
    for variable, *attributes in LOOP_NAMES if package_of(frame) in RUNNERS else [("loop",)]:
        if attributes and isinstance(getattr(type(local(frame, variable)), attributes[0], None), property):
            continue  # a property runs the library's code, and those of aiohttp warn that they are deprecated
        found = local(frame, variable, *attributes)
        with contextlib.suppress(AttributeError):  # a loop that another thread is still constructing lacks attributes
            if isinstance(found, asyncio.AbstractEventLoop) and found.is_running():
                return found
    return None


def task_frames(loop: asyncio.AbstractEventLoop) -> Iterator[FrameType]:
    """Yield the frames of the coroutines that wait in a loop's tasks. They are on no thread's stack."""
    for task in asyncio.all_tasks(loop):
        coroutine: Any = task.get_coro()
        while frame := getattr(coroutine, "cr_frame", None):
            yield frame
            coroutine = coroutine.cr_await
