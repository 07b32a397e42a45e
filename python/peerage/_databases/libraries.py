"""Begins to watch the transactions of Django and SQLAlchemy. That costs a little at each statement, so it happens only
when a cache needs it.

Watching never makes a call or a connection fail. A library that is too old is not watched, and an error in a listener
skips that event. If a patch does not fit a supported library, the functions that follow it run uncached.
"""

from __future__ import annotations

import contextlib
import functools
import importlib
import importlib.util
import re
import sys
from collections.abc import Callable
from typing import Any, ParamSpec, TypeVar

from .._patches import failures, install, note_failure
from .._warnings import warn_once
from ..terms import DATABASE_LIBRARIES

DJANGO, SQLALCHEMY = DATABASE_LIBRARIES.values()
ALL = frozenset({DJANGO, SQLALCHEMY})
OLDEST = {DJANGO: ("Django", (4, 1)), SQLALCHEMY: ("SQLAlchemy", (2, 0))}

P = ParamSpec("P")
T = TypeVar("T")

_unwatched = dict(DATABASE_LIBRARIES)
_obstacles: dict[str, str] = {}     # why a library can't be watched

# Each of these functions adds the open transactions of this thread to the caller's context.
finders: list[Callable[[], object]] = []
# Each of these functions returns the transactions of the sessions that a call was given.
searchers: list[Callable[[object], list[Any] | None]] = []


def watch() -> bool:
    """Watch the libraries that the program has imported. Return whether that has only just begun for one of them."""
    new = [module for module in list(_unwatched) if module in sys.modules]
    for module in new:
        if (library := _unwatched.get(module)) and (obstacle := _load_adapter(library)):
            _obstacles[library] = obstacle
            warn_once(f"Transactions are not watched, because {obstacle}. So `stale` may hide an error that has undone "
                      "a write, and uncommitted rows may be cached")
        _unwatched.pop(module, None)
    return bool(new)


def is_watched(library: str) -> bool:
    """Return whether peerage sees the statements of a library."""
    return library not in (*_unwatched.values(), *_obstacles) and f"{library}.transactions" not in failures


def _load_adapter(library: str) -> str | None:
    """Begin to watch a library, unless it is too old. In that case, return a text that says so."""
    name, oldest = OLDEST[library]
    version = str(getattr(sys.modules.get(library), "__version__", ""))
    if () < tuple(map(int, re.findall(r"\d+", version)[:2])) < oldest:
        return f"{name} {version} is older than {oldest[0]}.{oldest[1]}"
    with install(f"{library}.transactions", fall_back=lambda: turn_cache_off(library)):
        importlib.import_module(f"{__package__}.{library}.transactions")
    return None


def turn_cache_off(*names: str) -> None:
    """Run the functions that follow these libraries uncached, because a patch for them has failed."""
    importlib.import_module(f"{__package__}.transactions.failed_patch").turn_cache_off(*names)


def require() -> None:
    """Watch the libraries for a cache with `transactions=True`, and raise ImportError if none is supported.

    SQLAlchemy can't be asked later for transactions that have begun unseen, so it is imported now."""
    with contextlib.suppress(ImportError):
        importlib.import_module("sqlalchemy.engine")
    watch()
    if SQLALCHEMY not in (*_unwatched.values(), *_obstacles):
        if "sqlalchemy.transactions" not in failures:
            importlib.import_module(f"{__package__}.{SQLALCHEMY}.transactions").watch_get()
    elif DJANGO in _obstacles or importlib.util.find_spec("django") is None:
        found = ", and ".join(_obstacles.values()) or "neither is installed"
        raise ImportError(f"transactions=True follows the transactions of SQLAlchemy 2 or Django, but {found}. The "
                          "extras `sqlalchemy` and `django` of peerage install supported versions")


def guarded(listener: Callable[P, T]) -> Callable[P, T | None]:
    """Return a listener whose errors are logged, and never reach the application's statement."""
    @functools.wraps(listener)
    def call(*args: P.args, **kwargs: P.kwargs) -> T | None:
        try:
            return listener(*args, **kwargs)
        except Exception as error:
            _report(listener, error)
            return None

    return call


def _report(listener: Callable[..., Any], error: Exception) -> None:
    """Log a listener's error. If the listener could not even be called, its event has other arguments now, and every
    such event would be lost."""
    library = listener.__module__.split(".")[-2] if listener.__module__.endswith(".transactions") else ""
    is_from_call = error.__traceback__ is not None and error.__traceback__.tb_next is None
    if isinstance(error, TypeError) and is_from_call and library in ALL:
        turn_cache_off(library)
        note_failure(f"{library}.transactions", error)
    else:
        warn_once(f"An event of a transaction was skipped, because {listener.__module__}.{listener.__qualname__} "
                  f"raised {type(error).__name__}")
