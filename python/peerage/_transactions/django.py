"""Reports Django's transactions.

The transaction around a `TestCase` never commits. There, the outermost `atomic` of the tested code stands for one, but
holds no result back. Its invalidations are ordinary commit hooks, which `captureOnCommitCallbacks` counts and runs.
"""

from __future__ import annotations

import contextlib
import functools
import weakref
from collections.abc import Callable
from typing import Any

from django.conf import settings
from django.db import connections
from django.db.backends.signals import connection_created

from . import libraries
from .statements import aborts, is_snapshot
from .transaction import Invalidation, Moments, Transaction, keep_from_new_threads, note_query, repeat

_server_levels: dict[str, str] = {}     # the default isolation level of each PostgreSQL database, by its alias


def _blocks_of_test_case(connection: Any) -> int:
    return sum(getattr(block, "_from_testcase", False) for block in connection.atomic_blocks)


class _Atomic(Transaction):
    library = libraries.DJANGO

    def __init__(self, connection: Any, depth: int) -> None:
        """`depth`: of the blocks of a TestCase around it."""
        super().__init__(isolates=not depth)
        self._connection, self._depth = weakref.ref(connection), depth
        self._block = connection.atomic_blocks[depth] if depth else None

    def is_open(self) -> bool:
        connection = self._connection()
        if self.has_ended or connection is None or connection.connection is None or connection.autocommit:
            return False
        return not self._depth or connection.atomic_blocks[self._depth : self._depth + 1] == [self._block]

    def is_lost(self) -> bool:
        return super().is_lost() or (self.is_open() and getattr(self._connection(), "needs_rollback", False))

    def snapshot(self) -> Moments | None:
        connection = self._connection()
        has_one = self.isolates and connection is not None and (self.reads_snapshot or _reads_snapshots(connection))
        return self.began if has_one else None

    def note_invalidation(self, invalidation: Invalidation) -> None:
        connection: Any = self._connection()
        if self._depth and invalidation.is_wide:
            connection.on_commit(functools.partial(repeat, [invalidation]))
        if connection.in_atomic_block:
            super().note_invalidation(invalidation)
        elif self.writes:       # without autocommit, a program that only reads need never commit
            super().note_invalidation(invalidation._replace(is_wide=False))


def _reads_snapshots(connection: Any) -> bool:
    if connection.vendor == "postgresql" and "isolation_level" not in connection.settings_dict["OPTIONS"]:
        if connection.alias not in _server_levels:
            with contextlib.suppress(Exception), connection.connection.cursor() as cursor:      # it may be aborted
                cursor.execute("SHOW default_transaction_isolation")
                _server_levels[connection.alias] = cursor.fetchone()[0]
        return is_snapshot(_server_levels.get(connection.alias, "unknown, so perhaps a snapshot"))
    level = getattr(connection, "isolation_level", None)
    if connection.vendor == "postgresql" and isinstance(level, int) and not hasattr(level, "name"):
        return level in (2, 3)      # psycopg2's numbers
    return is_snapshot(level) if level else connection.vendor in ("sqlite", "mysql")


class _Watch:
    """The execute wrapper of one connection. It also wraps `commit`, to come before the application's hooks."""

    def __init__(self, connection: Any) -> None:
        self._open: _Atomic | None = None
        connection.commit = functools.partial(self._commit, connection.commit)
        connection.rollback = functools.partial(self._rollback, connection.rollback)
        connection.execute_wrappers.insert(0, self)     # `execute_wrapper` pops the last one, whoever has added it

    def transaction(self, connection: Any) -> _Atomic | None:
        if self._open is not None and not self._open.is_open():
            self.end()
        if self._open is None and not connection.autocommit and connection.connection is not None:
            depth = _blocks_of_test_case(connection)
            if not depth or depth < len(connection.atomic_blocks):
                self._open = _Atomic(connection, depth)
        return self._open

    def end(self) -> None:
        if self._open is not None:
            self._open.end()
            self._open = None

    def _commit(self, commit: Callable[[], None]) -> None:
        one, is_certain = self._open, False
        connection = one._connection() if one is not None and one.is_open() else None
        if one is None or connection is None or connection.in_atomic_block:      # Django refuses the latter
            return commit()
        try:
            commit()
            is_certain = True
        finally:
            self._open = None
            one.commit(is_certain=is_certain)

    def _rollback(self, rollback: Callable[[], None]) -> None:
        rollback()
        self.end()

    def __call__(self, execute: Callable[..., Any], sql: Any, params: Any, many: bool, context: dict[str, Any]) -> Any:
        connection = context["connection"]
        if (one := self.transaction(connection)) is None:
            note_query(None)
            return execute(sql, params, many, context)
        one.note_statement(sql if isinstance(sql, str) else _text_of(sql, connection))
        try:
            return execute(sql, params, many, context)
        except BaseException as error:
            one.note_failure(aborts=aborts(connection.vendor, connection.connection, error))
            raise


def _text_of(sql: Any, connection: Any) -> str:
    """Of bytes, or of a statement that psycopg has composed."""
    with contextlib.suppress(Exception):
        return sql.decode() if isinstance(sql, bytes) else str(sql.as_string(connection.connection))
    return ""


def _watch_of(connection: Any) -> _Watch | None:
    return next((one for one in connection.execute_wrappers if isinstance(one, _Watch)), None)


def _on_connect(connection: Any, **_: Any) -> None:
    (_watch_of(connection) or _Watch(connection)).end()


def _find() -> None:
    for connection in connections.all(initialized_only=True) if settings.configured else ():
        watch = _watch_of(connection)
        if (one := (watch or _Watch(connection)).transaction(connection)) is not None:
            one.enter()
            if watch is None:       # it may have written before this module was imported
                one.number, one.writes = 0, 1


keep_from_new_threads()
connection_created.connect(_on_connect)
libraries.finders.append(_find)
_find()
