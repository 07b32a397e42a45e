"""Recognises web servers by the functions on this process's stacks.

Nothing else tells a server's worker from a command: both import the same modules, and a worker's subprocesses inherit
its environment.
"""

from __future__ import annotations

import gc
import os
import sys
from collections.abc import Callable, Iterator
from types import FrameType
from typing import Literal, NamedTuple

from .. import greenlets
from . import _uwsgi


class Process(NamedTuple):
    """A "master" forks workers, and a "reloader" restarts a development server. `master_pid` names the process that
    outlives a reload, or is 0."""

    kind: Literal["worker", "master", "reloader", "other"]
    master_pid: int = 0
    in_development: bool = False


OTHER = Process("other")


def _spawned_worker(in_development: bool = False) -> Process:
    multiprocessing = sys.modules.get("multiprocessing")
    parent = multiprocessing.parent_process() if multiprocessing else None
    return Process("worker", parent.pid if parent else 0, in_development)


def _local(frame: FrameType, name: str, *attributes: str) -> object:
    """None if this version of the server has other names."""
    found = frame.f_locals.get(name)
    for attribute in attributes:
        found = getattr(found, attribute, None)
    return found


def _gunicorn(frame: FrameType) -> Process:
    return Process("worker", os.getppid(), bool(_local(frame, "self", "cfg", "reload")))


def _gunicorn_fork(frame: FrameType) -> Process:
    return _gunicorn(frame) if _local(frame, "pid") == 0 else _master(frame)


def _uvicorn(frame: FrameType) -> Process:
    return _spawned_worker(bool(_local(frame, "self", "config", "reload")))


def _hypercorn(frame: FrameType) -> Process:
    return _spawned_worker(bool(_local(frame, "config", "use_reloader")))


def _hypercorn_main(frame: FrameType) -> Process:
    return _reloader(frame) if _local(frame, "config", "use_reloader") else _master(frame)


def _granian(frame: FrameType) -> Process:
    is_watched = any(caller.f_code.co_name == "_serve_with_reloader" for caller in _callers(frame))
    return _spawned_worker(is_watched or "--reload" in sys.argv)


def _single(frame: FrameType) -> Process:
    return Process("worker")


def _master(frame: FrameType) -> Process:
    return Process("master", os.getpid())


def _reloader(frame: FrameType) -> Process:
    return Process("reloader", in_development=True)


def _celery_child(frame: FrameType) -> Process:
    return Process("other", os.getppid())       # `celery.connect()` makes it a worker


# By module and function. On one stack, the innermost counts.
MARKERS: dict[tuple[str, str], Callable[[FrameType], Process]] = {
    ("gunicorn.workers.base", "init_process"): _gunicorn,
    ("gunicorn.arbiter", "spawn_worker"): _gunicorn_fork,
    ("gunicorn.app.base", "run"): _master,
    ("uvicorn.server", "run"): _uvicorn,
    ("uvicorn.supervisors.multiprocess", "run"): _master,
    ("uvicorn.supervisors.basereload", "run"): _reloader,
    ("hypercorn.asyncio.run", "asyncio_worker"): _hypercorn,
    ("hypercorn.asyncio.run", "uvloop_worker"): _hypercorn,
    ("hypercorn.run", "run"): _hypercorn_main,
    ("granian.server.mp", "wrapped"): _granian,
    ("daphne.cli", "run"): _single,
    ("daphne.server", "run"): _single,
    ("waitress.server", "run"): _single,
    ("aiohttp.web", "run_app"): _single,
    ("werkzeug.serving", "serve_forever"): _single,
    ("werkzeug._reloader", "restart_with_reloader"): _reloader,
    ("django.core.servers.basehttp", "run"): _single,
    ("django.utils.autoreload", "restart_with_reloader"): _reloader,
    ("billiard.pool", "__call__"): _celery_child,
    # A child of multiprocessing, in which no server has begun.
    ("multiprocessing.process", "_bootstrap"): lambda frame: OTHER,
}

_worker_pid = 0     # of the last server's worker that forked: its children inherit its stack


def recognise() -> Process:
    """What this process is now. A script becomes a worker when it starts its server."""
    if _worker_pid not in (0, os.getpid()):
        return OTHER
    found = _embedded() or _search_stacks()
    if "true" in (os.environ.get("WERKZEUG_RUN_MAIN"), os.environ.get("RUN_MAIN")):
        return found._replace(in_development=True)
    return found


def _embedded() -> Process | None:
    """uWSGI and mod_wsgi are written in C, and offer a module instead."""
    if uwsgi := _uwsgi.module():
        if _uwsgi.is_master():
            return Process("master", os.getpid(), _uwsgi.autoreloads())
        return Process("worker" if uwsgi.worker_id() else "other", _uwsgi.master_pid(), _uwsgi.autoreloads())
    return Process("worker", os.getppid()) if hasattr(sys.modules.get("mod_wsgi"), "process_group") else None


def _search_stacks() -> Process:
    if not any(module in sys.modules for module, _ in MARKERS):
        return OTHER
    collects = gc.isenabled()
    gc.disable()        # before Python 3.12, a collection inside _current_frames can deadlock
    try:
        # No variable holds the frames. This one is among them, and the cycle would keep its callers' arguments alive.
        kinds = list(map(_innermost, [greenlets.main_frame(), *sys._current_frames().values()]))
        return next((found for found in kinds if found != OTHER), OTHER)
    finally:
        if collects:
            gc.enable()


def _innermost(top: FrameType | None) -> Process:
    for frame in _callers(top):
        if marker := MARKERS.get((frame.f_globals.get("__name__", ""), frame.f_code.co_name)):
            return marker(frame)
    return OTHER


def _callers(frame: FrameType | None) -> Iterator[FrameType]:
    while frame is not None:
        yield frame
        frame = frame.f_back


def _before_fork() -> None:
    global _worker_pid
    is_by_python = sys._getframe().f_back is not None       # without a master, uWSGI's first worker forks the others
    if is_by_python and not _worker_pid and recognise().kind == "worker":
        _worker_pid = os.getpid()


os.register_at_fork(before=_before_fork)
