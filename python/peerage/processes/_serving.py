"""Finds out, from another thread, whether a server's worker has begun to serve, and on which event loop.

Until then the application is still loading or in its lifespan's startup, and peerage must not call it.
"""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Iterator
from types import FrameType
from typing import Any, NamedTuple

from ..greenlets import Wakeup
from . import _uwsgi
from ._recognition import MARKERS, embedded, recognise
from ._stacks import local, package_of, place_of, search

LOOP_WAIT_S = 5.0
# Where servers without an event loop wait for requests.
ACCEPTING = {
    ("gunicorn.workers.sync", "run"), ("gunicorn.workers.gthread", "run"), ("gunicorn.workers.ggevent", "run"),
    ("granian.server.mp", "_spawn_wsgi_worker"), ("waitress.server", "run"), ("socketserver", "serve_forever"),
}  # fmt: skip
LOADING = {"<module>", "load_wsgi", "load_target"}
ASYNC_SERVERS = {"gunicorn", "uvicorn", "hypercorn", "granian", "aiohttp"}
# Their coroutines that wait for the application's lifespan.
LIFESPAN = {"startup", "wait_for_startup", "setup", "shutdown", "wait_for_shutdown", "cleanup"}


class Serving(NamedTuple):
    loop: asyncio.AbstractEventLoop | None = None


def is_starting() -> bool:
    """Is this a process of a known server, and does it not serve yet?"""
    kind = recognise().kind
    return kind == "master" or (kind == "worker" and serving() is None)


def serving() -> Serving | None:
    """Call it in a server's worker. None: not yet."""
    if uwsgi := _uwsgi.module():
        return Serving() if uwsgi.workers()[uwsgi.worker_id() - 1]["apps"] else None
    if embedded():      # the server is written in C, and has no frames
        return None if search(lambda stack: any(frame.f_code.co_name in LOADING for frame in stack)) else Serving()
    found = search(_of_stack)
    return None if found and found.loop and not _is_past_startup(found.loop) else found


def _of_stack(stack: list[FrameType]) -> Serving | None:
    inside = len(list(itertools.takewhile(lambda frame: place_of(frame) not in MARKERS, stack)))
    for frame in stack[inside::-1] if inside < len(stack) else ():
        if place_of(frame) in ACCEPTING:
            return Serving()
        if frame.f_code.co_name in LOADING:
            break
        if loop := _loop_of(frame):
            return Serving(loop)
    return None


def _loop_of(frame: FrameType) -> asyncio.AbstractEventLoop | None:
    """uvloop has no frames of its own, so ask those that run it."""
    if package_of(frame) in (*ASYNC_SERVERS, "asyncio", "uvloop", "taskgroup"):
        for names in ("loop",), ("self",), ("self", "loop"), ("self", "_loop"):
            found = local(frame, *names)
            if isinstance(found, asyncio.AbstractEventLoop) and found.is_running():
                return found
    return None


def _is_past_startup(loop: asyncio.AbstractEventLoop) -> bool:
    answers, answered = [], Wakeup()

    def look() -> None:
        frames = (frame for task in asyncio.all_tasks() for frame in _awaited(task.get_coro()))
        answers.append(not any(package_of(one) in ASYNC_SERVERS and one.f_code.co_name in LIFESPAN for one in frames))
        answered.set()

    try:
        loop.call_soon_threadsafe(look)
    except RuntimeError:        # it has been closed
        return False
    return answered.wait(LOOP_WAIT_S) and answers[0]


def _awaited(coroutine: Any) -> Iterator[FrameType]:
    while frame := getattr(coroutine, "cr_frame", None):
        yield frame
        coroutine = coroutine.cr_await
