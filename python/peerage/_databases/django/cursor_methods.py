"""Watches the methods of Django's cursor that bypass its execute wrappers. Each may write any table."""

from __future__ import annotations

import contextlib
import functools
import sys
from collections.abc import Callable, Iterator
from typing import Any

from django.db.backends.utils import CursorWrapper

from ..._base.patches import Changes

METHODS = frozenset({"callproc", "copy", "copy_expert", "copy_from", "executescript"})

# This hook gets Django's connection and the name of a method. It returns the context manager in which that method runs.
Around = Callable[[Any, str], contextlib.AbstractContextManager[None]]


def watch(patch: Changes, around: Around) -> None:
    """Watch the cursors of all connections. Django has its own `callproc`, and forwards the others to the driver."""

    def forwarding(forward: Callable[[Any, str], Any]) -> Callable[[Any, str], Any]:
        @functools.wraps(forward)
        def get(cursor: Any, name: str) -> Any:
            found = forward(cursor, name)
            if name in METHODS:
                return functools.partial(_call, around, name, found, cursor.db)
            return found

        return get

    patch.wrap(CursorWrapper, "__getattr__", forwarding)
    _watch_own_methods(patch, around, CursorWrapper)


def watch_debug_cursor(patch: Changes, around: Around) -> None:
    """Watch the cursor that PostgreSQL's backend uses with DEBUG, once that is loaded. It has its own `copy`."""
    if backend := sys.modules.get("django.db.backends.postgresql.base"):
        _watch_own_methods(patch, around, backend.CursorDebugWrapper)


def _watch_own_methods(patch: Changes, around: Around, cls: type) -> None:
    for name in METHODS.intersection(vars(cls)):
        if not hasattr(getattr(cls, name), "_peerage_wraps"):
            patch.wrap(cls, name, functools.partial(_watched, around, name))


def _watched(around: Around, name: str, method: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(method)
    def watched(cursor: Any, /, *args: object, **kwargs: object) -> Any:
        return _call(around, name, method, cursor.db, cursor, *args, **kwargs)

    vars(watched)["_peerage_wraps"] = True
    return watched


def _call(around: Around, name: str, method: Callable[..., Any], connection: Any, /, *args: Any, **kwargs: Any) -> Any:
    if name == "copy":  # it only returns a context manager, whose block writes
        return _both(around(connection, name), method(*args, **kwargs))
    with around(connection, name):
        return method(*args, **kwargs)


@contextlib.contextmanager
def _both(
    outer: contextlib.AbstractContextManager[None], inner: contextlib.AbstractContextManager[object]
) -> Iterator[object]:
    with outer, inner as entered:
        yield entered
