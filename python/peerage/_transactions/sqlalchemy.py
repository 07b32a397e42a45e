"""Reports SQLAlchemy's transactions, plain and async.

A session's transaction is known from its first use, before it has a connection. It then stands for its first connection
too. Each further connection, and one without a session, has a transaction of its own.

The events of dialects are used, because those of connections slow every statement down. No event follows the real
COMMIT: an engine's comes before it, and a session's also after a savepoint. So `do_commit` is wrapped.
"""

from __future__ import annotations

import asyncio
import functools
import weakref
from collections.abc import Callable
from typing import Any

import sqlalchemy
from sqlalchemy import event
from sqlalchemy.engine import Engine
from sqlalchemy.orm import Session, was_deleted
from sqlalchemy.util import await_only

from . import libraries
from .statements import aborts, is_snapshot
from .transaction import (
    Invalidation,
    Moments,
    Savepoint,
    Transaction,
    keep_from_new_threads,
    note_query,
    strays,
    watchers,
)

KEY = "peerage.transaction"     # in the `info` of connections and sessions


def _nothing() -> Any:
    """Stands in for a weak reference."""


class _Begun(Transaction):
    """A session may begin one for a single query, so this does as little as it can until a cached function asks."""

    library = libraries.SQLALCHEMY
    _is_autocommit = False
    _unflushed: tuple[int, Callable[[], bool]] = 0, bool        # for the run of this number

    def __init__(self, session: Session | None = None) -> None:
        super().__init__()
        self._session: Callable[[], Any] = _nothing if session is None else weakref.ref(session)
        self.root: Callable[[], Any] | None = None      # SQLAlchemy's own transaction of its connection
        self.loaded_since = self.began
        self.nested: dict[int, Savepoint] = {}      # a session sends its SAVEPOINT only with the next statement

    def connect(self, connection: Any, info: dict[str, Any]) -> None:
        self.root, info[KEY] = weakref.ref(connection.get_transaction()), self
        if type(connection.dialect.do_commit) is not _Commit:
            _wrap_commits(connection.dialect)

    def leave_session(self) -> None:
        """A connection that the session was given may go on."""
        self._session = _nothing
        if not self.is_open():
            self.end()

    def is_open(self) -> bool:
        if self.root is None:
            return not self.has_ended and self._session() is not None
        return not self.has_ended and getattr(self.root(), "is_active", False)

    def _connection(self) -> Any:
        return getattr((self.root or _nothing)(), "connection", None)

    def note_write(self) -> None:
        if not self.writes and (connection := self._connection()) is not None:
            self._is_autocommit = getattr(connection, "_is_autocommit_isolation", bool)()
        super().note_write()

    def snapshot(self) -> Moments | None:
        connection = self._connection()
        level = connection and (connection.get_execution_options().get("isolation_level")
                                or connection.default_isolation_level)
        return self.began if self.reads_snapshot or is_snapshot(level) else None

    def _has_unflushed(self) -> bool:
        session = self._session()
        return session is not None and bool(session.new or session.deleted or session.dirty)

    def has_written(self) -> bool:
        return (self.writes > 0 and not self._is_autocommit) or self._has_unflushed()

    def memory(self) -> Moments | None:
        """A session answers `get` from its objects, and a query does not renew their attributes."""
        session = self._session()
        return self.loaded_since if session is not None and (len(session.identity_map) or session.new) else None

    def keep(self, result: Any, *, is_dependent: bool) -> None:
        if is_dependent and self._has_unflushed():
            if self._unflushed[0] != result.number:     # once for a list of ids
                self._unflushed = result.number, _unflushed_stay(self._session())
            result.conditions.append(self._unflushed[1])
            if not self._is_autocommit:
                self.note_write()       # a rollback to a savepoint may undo these too
        super().keep(result, is_dependent=is_dependent)

    def adopt_strays(self) -> None:
        if self.writes and strays and strays[-1][0] > self.number:
            self.invalidations += [invalidation for number, invalidation in strays.copy() if number > self.number]


def _modified(row: Any) -> dict[str, Any]:
    """A flush may set the other attributes, such as a time of change."""
    unmodified = sqlalchemy.inspect(row).unmodified
    return {name: value for name, value in vars(row).items() if name not in unmodified}


def _unflushed_stay(session: Session) -> Callable[[], bool]:
    """Returns whether the changes that the session has not yet flushed still stand. `refresh` undoes them, for one."""
    changed = [(one, _modified(one)) for one in (*session.new, *session.dirty)]
    deleted = list(session.deleted)

    def stay() -> bool:
        return all(one in session and all(vars(one).get(name, stay) is value for name, value in then.items())
                   for one, then in changed) and all(was_deleted(one) or one in session.deleted for one in deleted)

    return stay


class _Idle(_Begun):
    """A session between two transactions. Without `expire_on_commit`, it still has its objects."""

    def is_open(self) -> bool:
        return super().is_open() and self.memory() is not None

    def note_invalidation(self, invalidation: Invalidation) -> None:
        pass


def _open_on(connection: Any) -> _Begun | None:
    one: _Begun | None = connection.info.get(KEY)
    return one if one is not None and one.is_open() else None


# -- connections -----------------------------------------------------------------------------------------


def _on_statement(cursor: Any, statement: str, *rest: Any) -> None:
    if (context := rest[-1]) is None:
        return note_query(None)
    connection = context.root_connection
    if connection.get_transaction() is None:
        return note_query(None)
    one = (info := connection.connection.info).get(KEY)
    if one is None or not one.is_open():
        one = _Begun()
        one.connect(connection, info)
    one.note_statement(statement)


def _on_error(context: Any) -> None:
    connection = context.connection
    if connection is None or connection.closed or connection.invalidated or (one := _open_on(connection)) is None:
        return
    error, dialect = context.original_exception, context.dialect
    if context.is_disconnect:
        one.note_failure(aborts=True)
    elif context.execution_context is not None and isinstance(error, dialect.loaded_dbapi.Error):
        one.note_failure(aborts=aborts(dialect.name, connection.connection.driver_connection, error))


class _Commit(functools.partial[None]):
    """In place of a method of a dialect."""


def _wrap_commits(dialect: Any) -> None:
    def commit(do_commit: Callable[..., None], connection: Any, *args: Any, **kwargs: Any) -> None:
        one = _open_on(connection) if isinstance(getattr(connection, "info", None), dict) else None
        if one is None:
            return do_commit(connection, *args, **kwargs)
        is_certain = False
        try:
            do_commit(connection, *args, **kwargs)
            is_certain = True
        finally:
            one.adopt_strays()
            if dialect.is_async and one.has_work_at_commit:
                await_only(asyncio.shield(asyncio.to_thread(one.commit, is_certain=is_certain)))
            else:
                one.commit(is_certain=is_certain)

    dialect.do_commit_twophase = _Commit(commit, dialect.do_commit_twophase)
    dialect.do_commit = _Commit(commit, dialect.do_commit)


# -- sessions --------------------------------------------------------------------------------------------


def _on_session_begin(session: Session, transaction: Any) -> None:
    earlier: _Begun | None = session.info.get(KEY)
    if transaction.parent is None:
        one = session.info[KEY] = _Begun(session)
        if isinstance(earlier, _Idle):
            one.loaded_since = earlier.memory() or one.began
            earlier.end()
        one.enter()
    elif transaction.nested and earlier is not None:
        earlier.nested[id(transaction)] = earlier.savepoint()


def _on_session_connect(session: Session, transaction: Any, connection: Any) -> None:
    own: _Begun | None = session.info.get(KEY)
    other: _Begun | None = (info := connection.connection.info).get(KEY)
    if own is None or own is other:
        return
    if other is None or not other.is_open():
        other = own if own.root is None else _Begun()
        other.connect(connection, info)
    if other is not own:
        for invalidation in own.invalidations:
            other.note_invalidation(invalidation)
        other.enter()


def _on_session_rollback(session: Session, transaction: Any) -> None:
    own: _Begun | None = session.info.get(KEY)
    if own is not None and transaction.nested and (savepoint := own.nested.pop(id(transaction), None)):
        own.roll_back_to(savepoint)


def _on_session_end(session: Session, transaction: Any) -> None:
    if transaction.parent is None and (own := session.info.get(KEY)) is not None:
        own.leave_session()
        if not session.expire_on_commit and len(session.identity_map):
            idle = session.info[KEY] = _Idle(session)
            idle.loaded_since = own.loaded_since
            idle.enter()


@functools.cache
def watch_get() -> None:
    """`Session.get` may answer from the session's objects, in any thread, and no event tells."""
    get = Session.get

    @functools.wraps(get)
    def watched(session: Session, *args: Any, **kwargs: Any) -> Any:
        for watcher in watchers.get():
            if (one := session.info.get(KEY)) is not None and (since := one.memory()) is not None:
                watcher.note_reads({one: since}, has_queried=False)
        return get(session, *args, **kwargs)

    Session.get = watched  # type: ignore[method-assign,assignment]


LISTENERS: list[tuple[Any, str, Callable[..., None]]] = [
    *((Engine, name, _on_statement) for name in ("do_execute", "do_executemany", "do_execute_no_params")),
    (Engine, "handle_error", _on_error),
    (Session, "after_transaction_create", _on_session_begin),
    (Session, "after_begin", _on_session_connect),
    (Session, "after_soft_rollback", _on_session_rollback),
    (Session, "after_transaction_end", _on_session_end),
]

if not sqlalchemy.__version__.startswith(("0.", "1.")):
    keep_from_new_threads()
    for _listener in LISTENERS:
        event.listen(*_listener)
