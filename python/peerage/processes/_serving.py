"""Finds out, from another thread, whether a server's worker has begun to serve, and on which event loop.

Until then the application is still loading or in its lifespan's startup, and peerage must not call it.
"""

from __future__ import annotations

import asyncio
import itertools
from types import FrameType
from typing import NamedTuple

from ..greenlets import Wakeup
from . import _uwsgi
from ._recognition import MARKERS, awaited_server, embedded, recognise
from ._stacks import ASYNC_SERVERS, RUNNERS, loop_of, package_of, place_of, search, task_frames

LOOP_WAIT_S = 5.0
# Where servers without an event loop wait for requests.
ACCEPTING = {
    ("gunicorn.workers.sync", "run"), ("gunicorn.workers.gthread", "run"), ("gunicorn.workers.ggevent", "run"),
    ("granian.server.mp", "_spawn_wsgi_worker"), ("waitress.server", "run"), ("socketserver", "serve_forever"),
}  # fmt: skip
LOADING = {"<module>", "load_wsgi", "load_target"}
# The coroutines of servers that wait for the application's lifespan.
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
    if found is None and (awaited := awaited_server()):
        found = Serving(awaited[0])
    return None if found and found.loop and not _is_past_startup(found.loop) else found


def _of_stack(stack: list[FrameType]) -> Serving | None:
    inside = len(list(itertools.takewhile(lambda frame: place_of(frame) not in MARKERS, stack)))
    for frame in stack[inside::-1] if inside < len(stack) else ():
        if place_of(frame) in ACCEPTING:
            return Serving()
        if frame.f_code.co_name in LOADING:
            break
        if package_of(frame) in RUNNERS and (loop := loop_of(frame)):
            return Serving(loop)
    return None


def _is_past_startup(loop: asyncio.AbstractEventLoop) -> bool:
    answers, answered = [], Wakeup()

    def look() -> None:
        frames = task_frames(loop)
        answers.append(not any(package_of(one) in ASYNC_SERVERS and one.f_code.co_name in LIFESPAN for one in frames))
        answered.set()

    try:
        loop.call_soon_threadsafe(look)
    except RuntimeError:        # it has been closed
        return False
    return answered.wait(LOOP_WAIT_S) and answers[0]
