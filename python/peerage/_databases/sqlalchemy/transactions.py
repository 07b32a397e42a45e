"""Reports SQLAlchemy's transactions, for sync and async engines.

A session gets a `Tracked` at its first use, before it has a connection. That object then also tracks the session's
first connection. Each further connection, and a connection without a session, gets a `Tracked` of its own at `begin`.

Statements are seen through the events of dialects, because listening to the events of connections slows every statement
down. No event marks the end of the real COMMIT or ROLLBACK: the engine's event comes before it, and the session's event
also comes after a savepoint. So the dialect's `do_commit` and `do_rollback` are wrapped.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import weakref
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from sqlalchemy import event
from sqlalchemy.engine import Connection, Dialect, Engine, ExceptionContext
from sqlalchemy.engine.default import DefaultExecutionContext
from sqlalchemy.exc import SQLAlchemyError
from sqlalchemy.orm import Session, SessionTransaction
from sqlalchemy.pool import PoolProxiedConnection
from sqlalchemy.util import await_only, greenlet_spawn

from ..._base.interruptions import INTERRUPTIONS, ignoring, is_interruption
from ..._base.patches import failures, install
from ..._native import collecting
from ..._node.usage import begin_overhead, end_overhead
from ..drivers import Driver, Fate, is_snapshot, text_of
from ..listeners import calling, guarded
from ..moments import Moments
from ..sql.facts import facts_of
from ..transactions import unseen_effects
from ..transactions.callers import followed, keep_from_new_threads
from ..transactions.held_results import HeldResult
from ..transactions.invalidations import PastInvalidation
from ..transactions.transaction import Savepoint, Transaction, note_lock, note_query, numbers, watchers
from . import LIBRARY, choices, sessions
from .connections import (
    KEY,
    ConnectionRecord,
    ask_for_level,
    driver_in_pool,
    driver_of,
    has_autocommit_on,
    has_begun,
    level_of_driver,
    record_of,
)
from .sessions import at_transaction_end, count_unflushed, record_of_session

if TYPE_CHECKING:
    from .tables import WatchedConnection

# A kept result remembers at most this many unflushed rows, to check later that their changes were not discarded.
UNFLUSHED_MAX = 16


class Tracked(Transaction):
    """Tracks one transaction. A session may begin one for each query, so most work waits until a cached call asks."""

    library = LIBRARY.name
    sessions_in = staticmethod(sessions.sessions_in)
    is_async = False
    is_unused = False  # `Connection.begin` has begun the transaction, and no statement has followed
    _unseen_tables: frozenset[str] = frozenset()  # the tables invalidated before the session had a connection
    _has_autocommit_on: bool | None = None
    _is_ending = False  # the commit or rollback of an async connection has begun
    _probes: frozenset[asyncio.Event] = frozenset()  # one event for each running probe of an async connection
    # `keep` stores its last check of unflushed changes here, so that all results of one run can share it. The pair has
    # that run's serial number, and the function that tells whether the changes still stand. The reference to the
    # function is weak, because the function holds rows, which may refer to their session.
    _unflushed: tuple[int, Callable[[], Callable[[], bool] | None]] = 0, lambda: None

    def __init__(self, session: Session | None = None) -> None:
        super().__init__()
        self._session: Callable[[], Any]
        if session is None:
            self._session = lambda: None
        else:
            self._session = weakref.ref(session)
        # `root` is a weak reference to SQLAlchemy's own transaction object, or None before there is a connection.
        self.root: Callable[[], Any] | None = None
        self.loaded_since = self.began
        # This has our savepoint for each `begin_nested`, by the id of its SessionTransaction. We can't wait for the
        # SAVEPOINT statement, which a session sends only with its next query.
        self.nested: dict[int, Savepoint] = {}

    def connect(self, connection: Connection, record: ConnectionRecord) -> None:
        """Tie this record to the present transaction of a connection."""
        self.root, record.transaction, dialect = weakref.ref(connection.get_transaction()), self, connection.dialect
        self.is_async = dialect.is_async
        if dialect.name == "sqlite":
            self.changes_before = unseen_effects.count_changes(connection.connection.driver_connection)
        if not _has_wrapped_ends(dialect) and "sqlalchemy.transactions" not in failures:
            _wrap_ends(dialect)
        if self._unseen_tables:
            self.note_unseen_writes(self._unseen_tables)

    def leave_session(self) -> None:
        """End this record with the session's transaction, unless the session had joined an outer one that continues."""
        self._session = lambda: None
        if not self.is_open():
            # If invalidations are left, the connection was lost without a `do_rollback`. They must still be repeated.
            if self.invalidations and self.root is not None:
                self.run_end(self.roll_back)
            self.end()

    def hand_over(self, connection: Connection) -> None:
        """Replace this ended record by a new one, in both its connection and its session."""
        session = self._session()
        successor = Tracked(session)
        successor.loaded_since = self.loaded_since
        successor.connect(connection, record := record_of(connection))
        record.has_own_begin = False
        if session is not None:
            record_of_session(session).transaction = successor
        successor.enter()

    def run_end(self, end: Callable[[], None]) -> None:
        """Call `commit` or `roll_back`, without blocking an event loop."""
        if self.is_async and (self.invalidations or self.results):
            await_only(asyncio.shield(asyncio.to_thread(end)))
        else:
            end()

    def is_open(self) -> bool:
        if self.root is None:
            return not self.has_ended and self._session() is not None
        return not self.has_ended and getattr(self.root(), "is_active", False)

    def _connection(self) -> Connection | None:
        connection: Connection | None = getattr(self.root and self.root(), "connection", None)
        if connection is None or connection.closed or connection.invalidated:
            return None
        return connection

    def driver(self) -> Driver | None:
        if (connection := self._connection()) is None:
            return None
        return driver_of(connection)

    def _autocommits(self) -> bool:
        """Return whether each statement commits at once: autocommit is on, and the application has sent no BEGIN."""
        if self._has_autocommit_on is False or (connection := self._connection()) is None:
            return False
        self._has_autocommit_on = self._has_autocommit_on or has_autocommit_on(connection)
        return self._has_autocommit_on and not has_begun(connection)

    async def _probe(self, driver: Driver, query: str, *, is_async: bool) -> bool:
        if not self.is_async:
            return await super()._probe(driver, query, is_async=is_async)
        if self._is_ending:
            return True
        answered = asyncio.Event()
        try:
            self._probes |= {answered}
            if is_async:
                return await greenlet_spawn(unseen_effects.probe, driver, query)
            return unseen_effects.probe(driver, query)
        finally:
            self._probes -= {answered}
            answered.set()

    def end_probes(self) -> None:
        """Wait for other tasks' probes, and allow no more. asyncpg refuses a commit or rollback during a probe."""
        self._is_ending = True
        for answered in self._probes:
            await_only(answered.wait())

    def may_hold_locks(self) -> bool:
        return self.is_open() and not self._autocommits()

    def note_write(self) -> None:
        if self.writes or not self._autocommits():
            super().note_write()
        else:
            self.autocommitted = next(numbers)

    def note_invalidation(self, invalidation: PastInvalidation) -> None:
        if self.has_written() or not self._autocommits():
            super().note_invalidation(invalidation)

    def note_unseen_writes(self, names: frozenset[str], /) -> None:
        connection = self._connection()
        if self.root is None:
            self._unseen_tables |= names
        elif connection and not self._autocommits() and (tables := tables_of(connection, record_of(connection))):
            tables.note_unseen(names, self)

    def snapshot(self) -> Moments | None:
        connection = self._connection()
        if connection is None or self._autocommits():
            return None
        level = connection.get_execution_options().get("isolation_level") or (
            connection.default_isolation_level,
            record_of(connection).level,
        )
        if self.reads_snapshot or is_snapshot(level) or is_snapshot(level_of_driver(connection)):
            return self.began
        return None

    def has_written(self) -> bool:
        return self.writes > 0 or any(count_unflushed(self._session()))

    def has_unsaved_rows(self) -> bool:
        session = self._session()
        if session is not None and (session.new or session.deleted or any(map(session.is_modified, session.dirty))):
            return True
        return super().has_unsaved_rows()

    def unflushed_tables(self) -> frozenset[str]:
        return sessions.unflushed_tables(self._session())

    def tables_of_next_flush(self) -> frozenset[str]:
        from .next_flush import tables_of

        session = self._session()
        if session is None:
            return frozenset()
        return tables_of(session, self.unflushed_writes)

    def guard_rows(self) -> Callable[[str], None]:
        from .next_flush import refuse_edits

        session = self._session()
        return functools.partial(refuse_edits, [] if session is None else session.identity_map.all_states())

    def has_session_newer_than(self, number: int) -> bool:
        session = self._session()
        return session is not None and record_of_session(session).number > number

    async def close_session(self) -> None:
        if (session := self._session()) is None:
            return
        if self.is_async:
            await greenlet_spawn(session.close)
        else:
            session.close()
        sessions.forget(session)  # a registry may give the session to the next thread with the same id

    def last_added(self) -> object:
        return sessions.last_added(self._session())

    def memory(self) -> Moments | None:
        """Return since when the session has held objects, or None. `get` and queries return those without reloading."""
        session = self._session()
        has_objects = session is not None and (len(session.identity_map) or any(count_unflushed(session)))
        return self.loaded_since if has_objects else None

    def keep(self, result: HeldResult, *, is_dependent: bool) -> None:
        """Keep a result, which stays valid only until the session discards unflushed changes that it may have read.

        If the changes are too many to check, a result whose run has used a session is not shared. It stays usable in
        this transaction if they are merely added rows, because no query or `get` sees those before a flush."""
        if is_dependent:
            added, changed = count_unflushed(self._session())
        else:
            added, changed = 0, 0
        is_checked = added + changed <= UNFLUSHED_MAX
        has_used_session = result.has_queried or result.has_used_objects or bool(result.sessions)
        if has_used_session and not is_checked:
            result.share = None
        if changed > UNFLUSHED_MAX:
            result.is_void |= has_used_session
        elif changed or (added and is_checked):
            # A function for a list of ids makes many results in one run, and they all share one check.
            if self._unflushed[0] != result.number or (check := self._unflushed[1]()) is None:
                check = sessions.unflushed_stay(self._session(), with_added=is_checked)
                self._unflushed = result.number, weakref.ref(check)
            result.conditions.append(check)
        if added or changed:
            # Count the unflushed changes as a write, so that a rollback to a savepoint drops this result.
            self.note_write()
        super().keep(result, is_dependent=is_dependent)


class _Idle(Tracked):
    """Tracks a session between two transactions. With `expire_on_commit=False`, it still holds old objects then."""

    def is_open(self) -> bool:
        return super().is_open() and self.memory() is not None

    def note_invalidation(self, invalidation: PastInvalidation) -> None:
        pass


# -- connections -----------------------------------------------------------------------------------------


@guarded
def _on_begin(connection: Connection, /, *_: object, **__: object) -> None:
    """Track a transaction before its first statement, because the application may write on the driver's cursor."""
    begun = Tracked()
    begun.is_unused = True
    begun.connect(connection, record_of(connection))
    begun.enter()


def _on_statement(_cursor: object, given: object, *rest: DefaultExecutionContext | None) -> None:
    if (context := rest[-1]) is None:
        return note_query(None)
    overhead = begin_overhead()
    connection = context.root_connection
    try:
        record = record_of(connection)
    except NotImplementedError:  # SQLAlchemy is initializing the dialect, on a special connection that has no `info`
        return note_query(None)
    if isinstance(given, str):
        sql = facts_of(given)
    else:
        sql = facts_of(text_of(given, connection.connection.driver_connection))
    if sql.is_switch:
        choices.note_switch(connection)
    if (run := collecting.get()) is not None:
        choices.note_read(run, connection, context)
    record.has_own_begin |= sql.begins
    if connection.get_transaction() is None:
        transaction = None
        note_query(None)
    else:
        transaction = record.transaction
        if transaction is None or not transaction.is_open():
            transaction = Tracked()
            transaction.connect(connection, record)
        transaction.is_unused = False
        if record.level is None and followed and watchers.get() and not transaction.reads_snapshot:
            ask_for_level(connection, record)
        transaction.note_statement(sql)
    if sql.lock:
        note_lock(sql.lock, transaction or driver_of(connection))
    if LIBRARY.tables is not None and (tables := record.tables or tables_of(connection, record)) is not None:
        tables.follow(context, sql, transaction)
    elif LIBRARY.tables is not None:
        LIBRARY.tables.note_unwatched(connection, sql)
    if overhead:
        end_overhead(*overhead)
    if transaction is None:
        return
    # If a statement has raised the isolation level, that may last beyond this transaction, so ask the server again.
    if transaction.reads_snapshot:
        record.level = None
    if transaction.writes and sql.ends_by_commit and has_autocommit_on(connection):
        context.post_exec = functools.partial(  # type: ignore[method-assign]
            _after_own_commit, context.post_exec, transaction, connection
        )
        transaction.read_status()


def tables_of(connection: Connection, record: ConnectionRecord) -> WatchedConnection | None:
    if record.tables is None and LIBRARY.tables is not None:
        record.tables = LIBRARY.tables.record_for(connection)
    return record.tables


def _after_own_commit(post_exec: Callable[[], None], ended: Tracked, connection: Connection) -> None:
    """End our record after the application has sent its own COMMIT statement.

    SQLAlchemy's transaction object stays open, so a new record takes over."""
    post_exec()
    _after_end(ended, True, True)
    guarded(ended.hand_over)(connection)


def _on_error(context: ExceptionContext) -> None:
    connection = context.connection
    error = context.original_exception
    if connection is None or connection.invalidated or (record := _existing_record(connection)) is None:
        return
    if record.tables is not None:
        record.tables.note_error(context)
    if not connection.in_transaction() or (transaction := record.transaction) is None or not transaction.is_open():
        return
    # Only errors of the database can affect the transaction. While asyncpg streams rows, it raises its own exceptions,
    # which are no DB-API errors but have a `sqlstate`.
    if context.is_disconnect or isinstance(error, context.dialect.loaded_dbapi.Error) or hasattr(error, "sqlstate"):
        transaction.note_error(Fate.UNDONE if context.is_disconnect else None)
        # An error without an execution context came while rows were fetched, so the statement itself has run.
        if context.execution_context is not None:
            transaction.note_failed_statement()


def _existing_record(connection: Connection | PoolProxiedConnection) -> ConnectionRecord | None:
    try:
        return connection.info[KEY]  # type: ignore[no-any-return]
    # There is no record if the connection is closed or unwatched, or if it is the driver's raw connection.
    except (KeyError, AttributeError, NotImplementedError, TypeError, SQLAlchemyError):
        return None


def _has_wrapped_ends(dialect: Dialect) -> bool:
    return getattr(getattr(dialect, "do_commit", None), "_peerage_wraps", None) is True


def _wrap_ends(dialect: Dialect) -> None:
    with install("sqlalchemy.transactions", fall_back=LIBRARY.turn_cache_off) as patch:
        for name in "do_rollback_twophase", "do_rollback":
            patch.wrap(dialect, name, lambda end: functools.partial(_end_by, dialect, end, False))
        for name in "do_commit_twophase", "do_commit":
            patch.wrap(dialect, name, lambda end: functools.partial(_end_by, dialect, end, True))
        vars(dialect.do_commit)["_peerage_wraps"] = True


def _end_by(
    dialect: Dialect,
    end: Callable[..., None],
    is_commit: bool,
    connection: Connection | PoolProxiedConnection,
    *args: object,
    **kwargs: object,
) -> None:
    """Call the dialect's own method for a commit or rollback, and then end our records of the transaction."""
    record = None
    ending = None
    is_sent = False
    has_succeeded = False
    is_known = True
    try:
        if kwargs.get("recover") and is_commit and isinstance(connection, Connection):
            _note_recovery(connection)
        if (record := _existing_record(connection)) is not None:
            if dialect.is_async and record.transaction is not None:
                record.transaction.end_probes()
            if is_commit and record.tables is not None:
                record.tables.before_commit()
            ending = record.transaction and _before_end(record.transaction, is_commit)
        is_sent = True
        end(connection, *args, **kwargs)
        has_succeeded = True
    except BaseException as error:
        # After a failed commit, SQLAlchemy may put the connection back into its pool without a rollback.
        if (not is_sent or is_interruption(error)) and not isinstance(connection, Connection):
            with ignoring():
                type(dialect).do_rollback(dialect, connection)
        if (record := record or _existing_record(connection)) is not None:
            ending = ending or (record.transaction and _before_end(record.transaction, is_commit))
            is_known = not (is_commit and is_sent and record.tables) or _knows_outcome(dialect, connection, error)
        raise
    finally:
        if record is not None:
            try:
                _end_records(record, ending, is_commit, has_succeeded, is_known)
            except INTERRUPTIONS:
                _end_records(record, ending, is_commit, has_succeeded, is_known)
                raise


def _end_records(
    record: ConnectionRecord, ending: Tracked | None, is_commit: bool, has_succeeded: bool, is_known: bool
) -> None:
    """End the records of a transaction. After an interruption, a second call finishes the work of the first."""
    # An async task may be cancelled while it waits for the invalidation of its tables. Its transaction still ends then.
    try:
        if record.tables is not None:
            record.tables.sessions = []
            record.tables.end(is_outcome_known=is_known)
        if record.migration is not None:
            record.migration.end()
    finally:
        if ending is not None and not ending.has_ended:
            _after_end(ending, is_commit, has_succeeded)


@guarded
def _note_recovery(connection: Connection) -> None:
    """Note the commit of a two-phase transaction that another connection has prepared.

    psycopg sends that statement itself, so SQLAlchemy has no event for it."""
    if (tables := tables_of(connection, record_of(connection))) is not None:
        tables.note_foreign_commit()


def _knows_outcome(dialect: Dialect, connection: Connection | PoolProxiedConnection, error: BaseException) -> bool:
    # If SQLAlchemy has already discarded the connection, asking for it raises, and the outcome counts as unknown.
    with ignoring():
        if isinstance(connection, Connection):
            pooled = connection.connection
        else:
            pooled = connection
        return driver_in_pool(dialect, pooled).knows_outcome(error)
    return False


@guarded
def _before_end(transaction: Tracked, is_commit: bool) -> Tracked | None:
    """Return the transaction if `_after_end` must follow: at a commit, or if it has invalidations to repeat."""
    if not ((is_commit or transaction.invalidations) and transaction.is_open()):
        return None
    transaction.read_status()
    return transaction


@guarded
def _after_end(ending: Tracked, is_commit: bool, has_succeeded: bool) -> None:
    if is_commit:
        ending.adopt_unclaimed()
    ending.run_end(functools.partial(ending.commit, is_certain=has_succeeded) if is_commit else ending.roll_back)


# -- sessions --------------------------------------------------------------------------------------------


def _on_session_begin(session: Session, transaction: SessionTransaction) -> None:
    record = record_of_session(session)
    earlier = record.transaction
    if transaction.parent is None:
        begun = Tracked(session)
        record.transaction = begun
        if isinstance(earlier, _Idle):
            begun.loaded_since = earlier.memory() or begun.began
            earlier.end()
        begun.enter()
    elif transaction.nested and earlier is not None:
        earlier.nested[id(transaction)] = earlier.savepoint()


def _on_session_connect(session: Session, transaction: SessionTransaction, connection: Connection) -> None:
    choices.note_session(session, connection)
    own = record_of_session(session).transaction
    record = record_of(connection)
    other = record.transaction
    if own is None or own is other:
        return
    if other is not None and other.is_unused and not (other.invalidations or other.writes):
        other.end()  # usually the session itself has called `begin`
    if other is None or not other.is_open():
        other = own if own.root is None else Tracked()
        other.connect(connection, record)
        other.number = own.number
    if other is not own:
        for invalidation in own.invalidations:
            other.note_invalidation(invalidation)
        other.enter()


def _on_session_rollback(session: Session, transaction: SessionTransaction) -> None:
    own = record_of_session(session).transaction
    if own is not None and transaction.nested and (savepoint := own.nested.pop(id(transaction), None)):
        own.roll_back_to(savepoint)


def _on_session_end(session: Session, transaction: SessionTransaction) -> None:
    if transaction.parent is None and (own := (record := record_of_session(session)).transaction) is not None:
        own.leave_session()
        if not session.expire_on_commit and len(session.identity_map):
            idle = _Idle(session)
            record.transaction = idle
            idle.loaded_since = own.loaded_since
            idle.enter()


def enter_open() -> None:
    """Do nothing, because SQLAlchemy's events add a transaction to its caller's context when it begins."""


@guarded
def transactions_in(given: object) -> list[Tracked]:
    found: list[Any] = [reference() for reference in sessions.sessions_in(given)]
    records = [
        record_of_session(each) if isinstance(each, Session) else each.info.get(KEY)
        for each in found
        if isinstance(each, Session) or not (each.closed or each.invalidated)
    ]
    return [record.transaction for record in records if record and record.transaction]


@guarded
def snapshot_of(session: Session) -> Moments | None:
    if (own := record_of_session(session).transaction) is None:
        return None
    return own.snapshot()


@guarded
def _on_get(session: Session, /, *_: object, **__: object) -> None:
    own = record_of_session(session).transaction
    if own is not None and (since := own.memory()) is not None:
        choices.note_objects(session)
        for watcher in watchers.get():
            watcher.note_reads({own: since}, has_queried=False, has_used_objects=True)


@functools.cache
def watch_get() -> None:
    """Wrap `Session.get`, because it may return an object that the session already holds, without a query or event."""
    with install("sqlalchemy.get", fall_back=LIBRARY.turn_cache_off) as patch:
        patch.wrap(Session, "get", calling(before=_on_get, only_if=watchers.get))


def _listen(target: Any, name: str, listener: Callable[..., None]) -> None:
    """Add a listener to one of SQLAlchemy's events.

    Our listener of `handle_error` must come first, because an application's listener may raise, which skips the rest.
    `event.listen` ignores `insert=True` for that event, so a private function is used."""
    with install("sqlalchemy.transactions", fall_back=LIBRARY.turn_cache_off):
        with contextlib.suppress(AttributeError):
            if name == "handle_error":
                return event.api._event_key(target, name, listener).base_listen(insert=True)
        event.listen(target, name, listener)


LISTENERS: list[tuple[type[Engine | Session], str, Callable[..., None]]] = [
    *((Engine, name, guarded(_on_statement)) for name in ("do_execute", "do_executemany", "do_execute_no_params")),
    (Engine, "handle_error", guarded(_on_error)),
    (Session, "after_transaction_create", guarded(_on_session_begin)),
    (Session, "after_begin", guarded(_on_session_connect)),
    (Session, "after_soft_rollback", guarded(_on_session_rollback)),
    (Session, "after_transaction_end", at_transaction_end(guarded(_on_session_end))),
]

keep_from_new_threads()
for _listener in LISTENERS:
    _listen(*_listener)
with install("sqlalchemy.transactions", fall_back=LIBRARY.turn_cache_off) as _patch:
    choices.watch_engines(_patch)
    for _name in "begin", "begin_twophase":  # a listener for these events would slow every statement down
        _patch.wrap(Connection, _name, calling(after=_on_begin))
