"""The database libraries whose transactions can be seen. Watching one costs a little at each of its statements, so that
begins only when a cache needs it."""

from __future__ import annotations

import contextlib
import importlib
import importlib.util
import sys
from collections.abc import Callable

from ..terms import DATABASE_LIBRARIES

DJANGO, SQLALCHEMY = DATABASE_LIBRARIES.values()
ALL = frozenset({DJANGO, SQLALCHEMY})

_unwatched = dict(DATABASE_LIBRARIES)

# Each lets the open transactions of this thread enter its context.
finders: list[Callable[[], None]] = []


def watch() -> bool:
    """Watch those that the program has imported. True: that has only just begun for one of them."""
    new = [module for module in list(_unwatched) if module in sys.modules]
    for module in new:
        if library := _unwatched.get(module):
            importlib.import_module(f"{__package__}.{library}")
            _unwatched.pop(module, None)
    return bool(new)


def require() -> None:
    """For `transactions=True`. SQLAlchemy can't be asked later for transactions that have begun unseen."""
    with contextlib.suppress(ImportError):
        if not importlib.import_module("sqlalchemy").__version__.startswith(("0.", "1.")):
            watch()
            importlib.import_module(f"{__package__}.{SQLALCHEMY}").watch_get()
            return
    if importlib.util.find_spec("django") is None:
        raise ImportError("transactions=True follows the transactions of SQLAlchemy 2 or Django, and neither is "
                          "installed. The extra `sqlalchemy` of peerage installs the first")
    watch()
