"""Finds out whether a server's worker has begun to serve, and on which event loop.

Until then the application is still loading or in its lifespan's startup, and peerage must not call it.
"""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Iterable
from types import FrameType
from typing import NamedTuple

from ..._base.greenlets import Wakeup
from ._event_loops import ASYNC_SERVERS, RUNNERS, loop_of, task_frames
from ._recognition import MARKERS, awaited_server, recognise
from ._servers import SERVERS, embedding_server
from ._stacks import package_of, place_of, search

LOOP_WAIT_S = 5.0
ACCEPTING = {location for server in SERVERS for location in server.accepting}
LOADERS = {function for server in SERVERS for _, function in server.loading}
LOADING = {"<module>", *LOADERS}
LIFESPAN = {coroutine for server in SERVERS for _, coroutine in server.lifespan}


class Serving(NamedTuple):
    """Says that a worker serves, and on which event loop, if it has one."""

    loop: asyncio.AbstractEventLoop | None = None


def is_starting() -> bool:
    """Return whether this is a process of a known server that does not serve yet."""
    kind = recognise().kind
    return kind == "master" or (kind == "worker" and serving() is None)


def takes_requests() -> bool:
    """Return whether this is a server's worker that has fully started. It never waits, so any thread may call it."""
    found = _find_serving() if recognise().kind == "worker" else None
    if not found or not found.loop:
        return bool(found)
    return not _is_in_startup(task_frames(found.loop)) and not search(_is_in_startup)


def serving() -> Serving | None:
    """Return how this worker serves, or None if it does not yet. Call it in a server's worker."""
    found = _find_serving()
    if found and found.loop and not _is_past_startup(found.loop):
        return None
    return found


def _find_serving() -> Serving | None:
    """Return how this worker serves, although its event loop may still be busy with the startup."""
    if server := embedding_server():
        has_loaded = server.has_loaded()
        if has_loaded is None:
            has_loaded = not search(lambda stack: any(frame.f_code.co_name in LOADING for frame in stack))
        return Serving() if has_loaded else None
    found = search(_of_stack)
    if found is None and (awaited := awaited_server()):
        found = Serving(awaited[0])
    return found


def _of_stack(stack: list[FrameType]) -> Serving | None:
    inside = len(list(itertools.takewhile(lambda frame: place_of(frame) not in MARKERS, stack)))
    # The application may run the server's event loop during its import, although the worker does not serve yet.
    if inside < len(stack) and not any(frame.f_code.co_name in LOADERS for frame in stack[:inside]):
        for frame in stack[inside::-1]:
            if place_of(frame) in ACCEPTING:
                return Serving()
            if frame.f_code.co_name in LOADING:
                break
            if package_of(frame) in RUNNERS and (loop := loop_of(frame)):
                return Serving(loop)
    return None


def _is_in_startup(frames: Iterable[FrameType]) -> bool:
    """Return whether one of these frames loads the application on a server's event loop, or runs its lifespan."""
    return any(package_of(frame) in ASYNC_SERVERS and frame.f_code.co_name in LIFESPAN for frame in frames)


def _is_past_startup(loop: asyncio.AbstractEventLoop) -> bool:
    answers = []
    answered = Wakeup()

    def look() -> None:
        answers.append(not _is_in_startup(task_frames(loop)))
        answered.set()

    try:
        loop.call_soon_threadsafe(look)
    except RuntimeError:  # the loop has been closed
        return False
    return answered.wait(LOOP_WAIT_S) and answers[0]
