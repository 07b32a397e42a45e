"""Reads the stacks of this process's threads and tasks."""

from __future__ import annotations

import asyncio
import gc
import sys
from collections.abc import Callable, Iterator
from types import FrameType
from typing import Any, TypeVar

from .. import greenlets

T = TypeVar("T")
ASYNC_SERVERS = {"gunicorn", "uvicorn", "hypercorn", "granian", "aiohttp"}
RUNNERS = {*ASYNC_SERVERS, "asyncio", "uvloop", "taskgroup"}        # packages that run event loops


def search(look: Callable[[list[FrameType]], T | None]) -> T | None:
    """The first true result of `look`, which gets each stack with its innermost frame first."""
    collects = gc.isenabled()
    gc.disable()        # before Python 3.12, a collection inside _current_frames can deadlock
    try:
        # No variable holds the frames. This one is among them, and the cycle would keep its callers' arguments alive.
        found = list(map(look, map(list, map(callers, [greenlets.main_frame(), *sys._current_frames().values()]))))
        return next(filter(None, found), None)
    finally:
        if collects:
            gc.enable()


def running_loops() -> set[asyncio.AbstractEventLoop]:
    """uvloop has no frames of its own, so these are the loops that a frame has in a variable of the usual names."""
    loops = {asyncio._get_running_loop()}
    search(lambda stack: loops.update(
        loop_of(frame) for frame in stack if frame is stack[0] or package_of(frame) in RUNNERS))
    return {loop for loop in loops if loop}


def loop_of(frame: FrameType) -> asyncio.AbstractEventLoop | None:
    for names in ("loop",), ("self",), ("self", "loop"), ("self", "_loop"):
        found = local(frame, *names) if names == ("loop",) or package_of(frame) in RUNNERS else None
        if isinstance(found, asyncio.AbstractEventLoop) and found.is_running():
            return found
    return None


def task_frames(loop: asyncio.AbstractEventLoop) -> Iterator[FrameType]:
    """Of the coroutines that wait in its tasks. They are on no thread's stack."""
    for task in asyncio.all_tasks(loop):
        coroutine: Any = task.get_coro()
        while frame := getattr(coroutine, "cr_frame", None):
            yield frame
            coroutine = coroutine.cr_await


def callers(frame: FrameType | None) -> Iterator[FrameType]:
    while frame is not None:
        yield frame
        frame = frame.f_back


def place_of(frame: FrameType) -> tuple[str, str]:
    """Its module and function."""
    return frame.f_globals.get("__name__") or "", frame.f_code.co_name


def package_of(frame: FrameType) -> str:
    return place_of(frame)[0].partition(".")[0]


def local(frame: FrameType, name: str, *attributes: str) -> object:
    """None if this version of the code has other names."""
    found = frame.f_locals.get(name)
    for attribute in attributes:
        found = getattr(found, attribute, None)
    return found
