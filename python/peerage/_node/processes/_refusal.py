"""Refuses to run with settings that are invalid, or would lose data or serve wrong results.

A server would turn an exception into an error page for each request, or restart the worker endlessly. So while a server
starts, a refusal prints its message and halts the whole server. Any other program gets a SettingError.

So does a worker that already takes requests: its server has passed its health checks, and no visitor may stop it.
"""

from __future__ import annotations

import contextlib
import contextvars
import os
import sys
from collections.abc import Callable, Iterator
from typing import NoReturn

from ..._base.greenlets import setting
from ..._native import SettingError
from ._recognition import is_test_run, recognise, server_frames
from ._servers import SERVERS
from ._serving import takes_requests
from ._stacks import callers

_is_of_start = contextvars.ContextVar("peerage.is_of_start", default=False)


def count_workers() -> int:
    """Return how many processes this process's server runs the application in, or 0 if that is not known."""
    frames = server_frames()
    return max(server.count_workers(frames) for server in SERVERS)


def check_before_serving(check: Callable[[], None]) -> None:
    """Make the server call `check` before it accepts work, if its processes start no node by themselves."""
    for server in SERVERS:
        server.before_serving(check)


@contextlib.contextmanager
def as_part_of_start(*, is_part: bool = True) -> Iterator[None]:
    """Let a refusal in the block halt the server, although this worker may have begun to take requests."""
    with setting(_is_of_start, is_part or _is_of_start.get()):
        yield


def refuse(message: str) -> NoReturn:
    """Halt this process's server with the message, or raise SettingError if no server is starting."""
    error = SettingError(message)
    _halt_server(error)
    raise error


@contextlib.contextmanager
def refusing(*, is_of_environment: bool = False) -> Iterator[None]:
    """Halt this process's server if the block raises a SettingError about the environment, or during an import.

    Each new worker would hit such an error again. A wrong argument in a request fails only that request."""
    try:
        yield
    except SettingError as error:
        if is_of_environment or _is_importing():
            _halt_server(error)
        raise


def _is_importing() -> bool:
    modules = (frame for frame in callers(sys._getframe()) if frame.f_code.co_name == "<module>")
    return any(frame.f_globals.get("__name__") != "__main__" for frame in modules)


def _halt_server(error: SettingError) -> None:
    if is_test_run() or (recognise().kind not in ("worker", "master") and not count_workers()):
        return
    if not _is_of_start.get() and takes_requests():
        return
    with contextlib.suppress(OSError):  # bypass logging, which the application may have configured to drop this
        os.write(2, f"peerage.SettingError: {error}\n".encode(errors="backslashreplace"))
    frames = server_frames()
    for server in SERVERS:
        server.halt(frames, error)
    os._exit(os.EX_CONFIG)
