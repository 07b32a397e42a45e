"""Defines what a database library provides for polling. django/polling.py and sqlalchemy/polling.py implement it."""

from __future__ import annotations

import weakref
from collections.abc import Callable
from typing import Any, Protocol

from ..drivers import Cursor

DEFAULT_PORT = 5432


class Connection(Protocol):
    """Declares the parts of a DB-API connection that polling uses."""

    autocommit: bool

    def cursor(self) -> Cursor: ...
    def commit(self) -> None: ...
    def close(self) -> None: ...


class Source(Protocol):
    """Opens connections to one database. They are from no pool, and neither the library nor peerage watches them."""

    name: str  # names the database in the same way in all workers, and contains no password
    is_ambiguous: bool  # true if another worker may have the same name for another database
    user: weakref.ref[Any]  # the object through which the application uses the database, such as an engine

    def is_under_test(self) -> bool:
        """Return whether the library's test runner is at work in this process."""

    def run(self, work: Callable[[], None], /) -> None:
        """Call `work` in this thread, with all that the driver needs to connect and query. This call blocks."""

    def connect(self) -> Connection: ...


def name_of(host: object, port: object, database: object) -> str:
    """Return the name of a source."""
    return f"{host or 'localhost'}:{port or DEFAULT_PORT}/{database}"
