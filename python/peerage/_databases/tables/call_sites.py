"""Finds the line of the application that has made the current query, for `peerage explain`."""

from __future__ import annotations

import asyncio
import functools
import os
import sys
import sysconfig
from collections.abc import Iterator
from types import FrameType
from typing import Any

from ..._node.processes._stacks import callers
from ..._node.usage import shown

_STANDARD_LIBRARY = sysconfig.get_path("stdlib") + os.sep, "<frozen"
_INSTALLED = {"site-packages", "dist-packages"}
_CALLS_FUNCTIONS = "peerage._cache.loading."


def place_of_query(package: str, task: asyncio.Task[Any] | None) -> str:
    """Return the innermost line of the application within the running cached function, or "" if there is none.

    Code is the application's if it is not installed, or is in `package`, which is that of the cached function.
    `task` runs that function, and may be waiting for this thread."""
    for frame in _frames(task):
        module = str(frame.f_globals.get("__name__"))
        path = frame.f_code.co_filename
        if module.startswith(_CALLS_FUNCTIONS):
            break
        if name := _name_in_application(module, path, package):
            return f"{name}:{frame.f_lineno}"
    return ""


def _frames(task: asyncio.Task[Any] | None) -> Iterator[FrameType]:
    """Yield the frames that have led here, the innermost first. An async ORM queries in a greenlet or a thread."""
    yield from callers(sys._getframe(1))
    if task is None:
        return
    greenlet = sys.modules.get("greenlet")
    if greenlet and (parent := greenlet.getcurrent().parent):
        yield from callers(parent.gr_frame)
    waiting: list[FrameType] = []
    awaited: object = task.get_coro()
    while (frame := getattr(awaited, "cr_frame", None)) is not None:
        waiting.append(frame)
        awaited = getattr(awaited, "cr_await", None)
    if any(str(frame.f_globals.get("__name__")).startswith(_CALLS_FUNCTIONS) for frame in waiting):
        yield from reversed(waiting)


@functools.lru_cache(maxsize=4096)
def _name_in_application(module: str, path: str, package: str) -> str:
    """Return a file's path, starting at its top-level package, or "" if the file belongs to a library."""
    top = module.partition(".")[0]
    parts = path.split(os.sep)
    is_installed = path.startswith((*_STANDARD_LIBRARY, "<")) or not _INSTALLED.isdisjoint(parts)
    if top in ("peerage", "django", "sqlalchemy") or (is_installed and top != package):
        return ""
    return shown("/".join(parts[-1 - module.count(".") - (parts[-1] == "__init__.py") :]))
