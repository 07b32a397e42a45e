"""Finds the database connections that a function gets without an ORM. peerage sees none of their statements.

Classes are known by their package and name, so no driver is imported. The search runs no code of the application.
"""

from __future__ import annotations

import functools
import types
from collections.abc import Iterable
from typing import Any

from ..._keys.attributes import attributes_of, may_hold
from ..dependent.inputs import handed_over

DEPTH = 3  # as in `self.service.repository.connection`
OBJECTS_MAX = 200

_CURSOR = "cursor"
# These drivers can say whether a transaction has written. Those of MySQL can't.
_KINDS = {
    ("aiosqlite", "Connection"): "sqlite",
    ("asyncpg", "Connection"): "postgresql",
    ("asyncpg", "PoolConnectionProxy"): "postgresql",
    ("psycopg", "BaseConnection"): "postgresql",
    ("psycopg", "BaseCursor"): _CURSOR,
    ("psycopg2", "connection"): "postgresql",
    ("psycopg2", "cursor"): _CURSOR,
    ("sqlite3", "Connection"): "sqlite",
    ("sqlite3", "Cursor"): _CURSOR,
}
_HOLDER = "holder"
# The connections in these packages' objects are tracked, or belong to a pool and so to other callers.
_CLOSED_PACKAGES = "asyncpg", "django", "peerage", "psycopg2", "psycopg_pool", "sqlalchemy"


def among(given: tuple[Any, ...]) -> list[tuple[str, Any]]:
    """Return the connections among a call's arguments and their attributes, each after its database system."""
    found = []
    level: Iterable[Any] = handed_over(given)
    room = OBJECTS_MAX
    for _ in range(DEPTH + 1):
        below: list[object] = []
        for value in level:
            cls: type = type(value)
            if not (kind := _kind_of(cls)):
                continue
            if kind is _CURSOR:
                below.append(value.connection)
            elif kind is not _HOLDER:
                found.append((kind, value))
            elif (room := room - 1) >= 0:
                below += attributes_of(value).values()
        if not below:
            break
        level = below
    if type(given[0]) is types.MethodType and not (given[1] or given[2]):  # a loader such as `repository.count`
        found += among((None, [given[0].__self__], {}))
    return found


@functools.lru_cache(maxsize=1024)
def _kind_of(cls: type) -> str:
    """Return the database system of a class of connections, _CURSOR, _HOLDER, or "" for any other class."""
    names = [(str(base.__module__).partition(".")[0], base.__name__) for base in cls.__mro__]
    for name in names:
        if name in _KINDS:
            return _KINDS[name]
    if may_hold(cls) and not any(package in _CLOSED_PACKAGES for package, _ in names):
        return _HOLDER
    return ""
