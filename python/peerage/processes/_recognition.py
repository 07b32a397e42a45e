"""Recognises web servers by the functions on this process's stacks.

Nothing else tells a server's worker from a command: both import the same modules, and a worker's subprocesses inherit
its environment.
"""

from __future__ import annotations

import asyncio
import os
import sys
from collections.abc import Callable
from types import FrameType
from typing import Literal, NamedTuple

from . import _uwsgi
from ._stacks import callers, local, place_of, running_loops, search, task_frames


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


def _gunicorn(frame: FrameType) -> Process:
    return Process("worker", os.getppid(), bool(local(frame, "self", "cfg", "reload")))


def _gunicorn_fork(frame: FrameType) -> Process:
    return _gunicorn(frame) if local(frame, "pid") == 0 else _master(frame)


def _uvicorn(frame: FrameType) -> Process:
    return _spawned_worker(bool(local(frame, "self", "config", "reload")))


def _hypercorn(frame: FrameType) -> Process:
    return _spawned_worker(bool(local(frame, "config", "use_reloader")))


def _hypercorn_main(frame: FrameType) -> Process:
    return _reloader(frame) if local(frame, "config", "use_reloader") else _master(frame)


def _granian(frame: FrameType) -> Process:
    is_watched = any(caller.f_code.co_name == "_serve_with_reloader" for caller in callers(frame))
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
    ("granian.server.mp", "serve"): _master,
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
# Coroutines that a program with an event loop of its own awaits.
AWAITED: dict[tuple[str, str], Callable[[FrameType], Process]] = {
    ("uvicorn.server", "serve"): _uvicorn,
    ("hypercorn.asyncio.run", "worker_serve"): _hypercorn,
}
DEVELOPMENT = "werkzeug.serving.", "django.core.servers.basehttp."
TEST_RUNNERS = "_pytest.", "unittest.", "django.test.runner.", "doctest."
MAY_SERVE = "django.core.management.", "flask.cli."
TOOLS = "_pytest.", "unittest.main.", "celery.bin.", "celery.worker.", "rq.cli.", "rq.worker.", "IPython.", "alembic."

_worker_pid = 0     # of the last server's worker that forked: its children inherit its stack


def recognise() -> Process:
    """What this process is now. A script becomes a worker when it starts its server."""
    if _worker_pid not in (0, os.getpid()):
        return OTHER
    found = embedded() or _search_stacks() or _search_tasks()
    if "true" in (os.environ.get("WERKZEUG_RUN_MAIN"), os.environ.get("RUN_MAIN")):
        return found._replace(in_development=True)
    return found


def embedded() -> Process | None:
    """uWSGI and mod_wsgi are written in C, and offer a module instead."""
    if uwsgi := _uwsgi.module():
        if _uwsgi.is_master():
            return Process("master", os.getpid(), _uwsgi.autoreloads())
        return Process("worker" if uwsgi.worker_id() else "other", _uwsgi.master_pid(), _uwsgi.autoreloads())
    return Process("worker", os.getppid()) if hasattr(sys.modules.get("mod_wsgi"), "process_group") else None


def _search_stacks() -> Process | None:
    return search(_innermost) if any(module in sys.modules for module, _ in MARKERS) else None


def _search_tasks() -> Process:
    awaited = awaited_server()
    return AWAITED[place_of(awaited[1])](awaited[1]) if awaited else OTHER


def awaited_server() -> tuple[asyncio.AbstractEventLoop, FrameType] | None:
    """Its event loop and its frame, which is on a stack only while its task runs."""
    for loop in running_loops() if any(module in sys.modules for module, _ in AWAITED) else ():
        for frame in task_frames(loop):
            if place_of(frame) in AWAITED:
                return loop, frame
        if running := search(lambda stack: next((frame for frame in stack if place_of(frame) in AWAITED), None)):
            return loop, running
    return None


def server_frames() -> list[FrameType]:
    found: list[FrameType] = []
    search(lambda stack: found.extend(frame for frame in stack if place_of(frame) in MARKERS))
    return [*found, awaited[1]] if (awaited := awaited_server()) else found


def _innermost(stack: list[FrameType]) -> Process | None:
    for frame in stack:
        if marker := MARKERS.get(place_of(frame)):
            return None if (found := marker(frame)) == OTHER else found
    return None


def is_tool() -> bool:
    """Is it a command, a shell, a test run or a task worker? These import an application without serving it."""
    return not _is_run_command() and (hasattr(sys, "ps1") or _runs(MAY_SERVE + TOOLS))


def _is_run_command() -> bool:
    return any(word == "run" or word.startswith("runserver") for word in sys.argv[1:]) and _runs(MAY_SERVE)


def is_command() -> bool:
    """Of `manage.py` or `flask`."""
    return _runs(MAY_SERVE)


def is_development() -> bool:
    """Is it a development server, or one that reloads its code?"""
    return recognise().in_development or _is_run_command() or _runs(DEVELOPMENT)


def is_test_run() -> bool:
    return _runs(TEST_RUNNERS) or (sys.argv[1:2] == ["test"] and is_command())


def is_pool_child() -> bool:
    return _runs(("multiprocessing.process.",))


def _runs(modules: tuple[str, ...]) -> bool:
    return bool(search(lambda stack: any(f"{place_of(frame)[0]}.".startswith(modules) for frame in stack)))


def _before_fork() -> None:
    global _worker_pid
    is_by_python = sys._getframe().f_back is not None       # without a master, uWSGI's first worker forks the others
    if is_by_python and not _worker_pid and recognise().kind == "worker":
        _worker_pid = os.getpid()


os.register_at_fork(before=_before_fork)
