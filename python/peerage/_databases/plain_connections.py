"""Finds the database connections that a function gets without an ORM. peerage sees none of their statements.

Classes are recognized by their package and name, so no driver is imported. The search runs no code of the application.
"""

from __future__ import annotations

import functools
import itertools
import sys
import types
from typing import Any

from .._cache.dependent.inputs import handed_over
from .keys.attributes import attributes_of, may_hold

DEPTH = 3  # how many attributes deep the search goes, as in `self.service.repository.connection`
OBJECTS_MAX = 64  # the most objects that are searched at each depth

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
_DRIVERS = frozenset(package for package, _ in _KINDS)
_HOLDER = "holder"
# The connections in these packages' objects are tracked, or belong to a pool and so to other callers.
_CLOSED_PACKAGES = "asyncpg", "django", "peerage", "psycopg2", "psycopg_pool", "sqlalchemy"


def among(given: tuple[Any, ...]) -> list[tuple[str, Any]]:
    """Return the connections among a call's arguments and their attributes, as pairs of system and connection."""
    if sys.modules.keys().isdisjoint(_DRIVERS):
        return []
    level = handed_over(given)
    if not level and type(given[0]) is types.MethodType:  # a loader such as `repository.count`
        level = [given[0].__self__]
    found = []
    depth = 0
    while depth <= DEPTH and any(kinds := list(map(_kind_of, map(type, level)))):
        below: list[object] = []
        for kind, value in itertools.islice(itertools.compress(zip(kinds, level, strict=True), kinds), OBJECTS_MAX):
            if kind is _HOLDER:
                below += attributes_of(value).values()
            elif kind is _CURSOR:
                below.append(value.connection)
            else:
                found.append((kind, value))
        level = below
        depth += 1
    return found


@functools.lru_cache(maxsize=1024)
def _kind_of(cls: Any) -> str:
    """Return the database system of a class of connections, _CURSOR, _HOLDER, or "" for any other class."""
    names = [(str(base.__module__).partition(".")[0], base.__name__) for base in cls.__mro__]
    for name in names:
        if name in _KINDS:
            return _KINDS[name]
    if may_hold(cls) and not any(package in _CLOSED_PACKAGES for package, _ in names):
        return _HOLDER
    return ""
