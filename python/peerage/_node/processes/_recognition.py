"""Recognises web servers by the functions on this process's stacks. The adapters in `_servers` name these functions.

Nothing else distinguishes a server's worker from a command: both import the same modules, and a worker's subprocesses
inherit its environment.
"""

from __future__ import annotations

import asyncio
import os
import sys
from types import FrameType

from ._event_loops import running_loops, task_frames
from ._servers import SERVERS, checked_servers, embedding_server
from ._servers.base import Frames, Location, Marker
from ._servers.base import ServerProcess as ServerProcess
from ._stacks import place_of, search

OTHER = ServerProcess("other")

MARKERS: dict[Location, Marker] = {
    **{location: marker for server in SERVERS for location, marker in server.markers.items()},
    # This frame marks a child of multiprocessing in which no server has started.
    ("multiprocessing.process", "_bootstrap"): lambda frame: OTHER,
}
AWAITED = {location: marker for server in SERVERS for location, marker in server.awaited.items()}
RELOADER_VARIABLES = [server.reloader_variable for server in SERVERS if server.reloader_variable]

# These are prefixes of module names, for `_runs`.
DEVELOPMENT = tuple(f"{server.development_module}." for server in SERVERS if server.development_module)
TEST_RUNNERS = "_pytest.", "unittest.", "doctest.", *(f"{each.test_module}." for each in SERVERS if each.test_module)
MAY_SERVE = tuple(f"{server.command_module}." for server in SERVERS if server.command_module)
TOOLS = "_pytest.", "unittest.main.", "celery.bin.", "celery.worker.", "rq.cli.", "rq.worker.", "IPython.", "alembic."

_worker_pid = 0  # the pid of a worker that has forked. Its children inherit its stack, but are not workers


def recognise() -> ServerProcess:
    """Return this process's current role in its server. A script becomes a worker when it starts its server."""
    if _worker_pid not in (0, os.getpid()):
        return OTHER
    server = embedding_server()
    if server:
        found = server.process()
    else:
        checked_servers({})
        found = _search()
    if "true" in map(os.environ.get, RELOADER_VARIABLES):
        return found._replace(in_development=True)
    return found


def _search() -> ServerProcess:
    """Return the role that the stacks show, or else the one that the tasks show."""
    if any(module in sys.modules for module, _ in MARKERS) and (found := search(_innermost)):
        return found
    if awaited := awaited_server():
        return AWAITED[place_of(awaited[1])](awaited[1])
    return OTHER


def awaited_server() -> tuple[asyncio.AbstractEventLoop, FrameType] | None:
    """Return the event loop and the frame of a server that the program awaits. That frame is on a stack only while
    its task runs."""
    if any(module in sys.modules for module, _ in AWAITED):
        for loop in running_loops():
            for frame in task_frames(loop):
                if place_of(frame) in AWAITED:
                    return loop, frame
            if running := search(lambda stack: next((frame for frame in stack if place_of(frame) in AWAITED), None)):
                return loop, running
    return None


def server_frames() -> Frames:
    """Return the frames of all servers' functions that run or are awaited in this process."""
    found: list[FrameType] = []
    search(lambda stack: found.extend(frame for frame in stack if place_of(frame) in MARKERS))
    if awaited := awaited_server():
        found.append(awaited[1])
    return {place_of(frame): frame for frame in found}


def _innermost(stack: list[FrameType]) -> ServerProcess | None:
    for frame in stack:
        if marker := MARKERS.get(place_of(frame)):
            if (found := marker(frame)) == OTHER:
                return None
            return found
    return None


def is_tool() -> bool:
    """Return whether this is a command, a shell, a test run or a task worker. These import an application without
    serving it."""
    return not _is_run_command() and (hasattr(sys, "ps1") or _runs(MAY_SERVE + TOOLS))


def _is_run_command() -> bool:
    return any(word == "run" or word.startswith("runserver") for word in sys.argv[1:]) and _runs(MAY_SERVE)


def is_command() -> bool:
    """Return whether this process runs a command of `manage.py` or `flask`."""
    return _runs(MAY_SERVE)


def is_development() -> bool:
    """Return whether this is a development server, or a server that reloads its code."""
    return recognise().in_development or _is_run_command() or _runs(DEVELOPMENT)


def is_test_run() -> bool:
    return _runs(TEST_RUNNERS) or (sys.argv[1:2] == ["test"] and is_command())


def is_pool_child() -> bool:
    return _runs(("multiprocessing.process.",))


def _runs(modules: tuple[str, ...]) -> bool:
    """Return whether a function of one of these modules or packages is on a stack."""
    return bool(search(lambda stack: any(f"{place_of(frame)[0]}.".startswith(modules) for frame in stack)))


def _before_fork() -> None:
    global _worker_pid
    is_by_python = sys._getframe().f_back is not None  # a server that forks from C is creating more workers
    if is_by_python and not _worker_pid and recognise().kind == "worker":
        _worker_pid = os.getpid()


os.register_at_fork(before=_before_fork)
