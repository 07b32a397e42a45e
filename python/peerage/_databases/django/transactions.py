"""Reports Django's transactions.

The transaction around a `TestCase` never commits. So in such a test, the outermost `atomic` block of the tested code is
treated as the transaction, but results that are computed in it are shared at once. Its invalidations are repeated by
ordinary `on_commit` hooks, which `captureOnCommitCallbacks` counts and runs.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import threading
import weakref
from collections.abc import Callable, Iterator
from types import TracebackType
from typing import TYPE_CHECKING, Any

from django.db import connections
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.backends.signals import connection_created
from django.db.utils import DatabaseErrorWrapper

from ..._base.interruptions import INTERRUPTIONS, expected, ignoring, is_interruption
from ..._base.patches import failures, install
from ..._cache.isolation import own_invalidations
from ..._native import collecting
from ..._node.usage import begin_overhead, end_overhead
from ..drivers import Driver, LostConnection, is_snapshot, level_of_psycopg, text_of
from ..keys.chosen_databases import known
from ..listeners import guarded
from ..moments import Moments, moments
from ..sql.facts import OPAQUE_SCRIPT, OPAQUE_WRITE, SqlFacts, facts_of
from ..transactions import unseen_effects
from ..transactions.callers import keep_from_new_threads
from ..transactions.invalidations import PastInvalidation, repeat
from ..transactions.transaction import Transaction, entered, note_lock, note_query, watchers
from . import LIBRARY, choices, cursor_methods

if TYPE_CHECKING:
    from .tables import WatchedConnection

_server_levels: dict[str, str] = {}  # the default isolation level of each PostgreSQL database, by its alias
# Django is slow to list a thread's connections. `enter_open` skips that if all connections of the thread are watched,
# and if the caller's context knows each connection of the process that has autocommit off.
_this_thread = threading.local()
_without_autocommit: set[int] = set()  # the ids of the connections that have autocommit off


def blocks_of_test_case(connection: BaseDatabaseWrapper) -> int:
    return sum([getattr(block, "_from_testcase", False) for block in connection.atomic_blocks])


def driver_of(connection: BaseDatabaseWrapper) -> Driver:
    return Driver(connection.vendor, connection.connection, connection.connection.cursor)


def _note_autocommit(connection: BaseDatabaseWrapper) -> None:
    if connection.autocommit or connection.connection is None:
        _without_autocommit.discard(id(connection))
    else:
        _without_autocommit.add(id(connection))


def _is_in_transaction(connection: BaseDatabaseWrapper) -> bool:
    return not (connection.autocommit or connection.connection is None or connection.closed_in_transaction)


class _Atomic(Transaction):
    library = LIBRARY.name
    has_statement = False

    def __init__(self, connection: BaseDatabaseWrapper, depth: int) -> None:
        """Begin a transaction. `depth` counts the atomic blocks that a TestCase has put around it."""
        super().__init__(isolates=not depth)
        self._connection = weakref.ref(connection)
        self._depth = depth
        self._thread = threading.get_ident()
        self._block = connection.atomic_blocks[depth] if depth else None
        self.changes_before = unseen_effects.count_changes(connection.connection)

    def is_open(self) -> bool:
        connection = self._connection()
        if self.has_ended or connection is None or not _is_in_transaction(connection):
            return False
        blocks = connection.atomic_blocks
        if self._depth:
            return bool(blocks[self._depth : self._depth + 1] == [self._block])
        # A TestCase sets `_from_testcase` on its atomic block only after entering it. So this record may have been made
        # for that block by mistake, and the flag is checked at each call.
        return not (blocks and getattr(blocks[0], "_from_testcase", False))

    def is_in_reach(self) -> bool:
        """Return whether the caller can use this transaction's connection, which belongs to one thread.

        An async task counts too, because `sync_to_async` can run its queries in that thread."""
        return (
            self._thread == threading.get_ident()
            or asyncio._get_running_loop() is not None
            or getattr(self._connection(), "allow_thread_sharing", False)
        )

    def driver(self) -> Driver | None:
        connection = self._connection()
        if connection is None or connection.connection is None:
            return None
        return driver_of(connection)

    def is_lost(self) -> bool:
        return super().is_lost() or (self.is_open() and getattr(self._connection(), "needs_rollback", False))

    def snapshot(self) -> Moments | None:
        connection = self._connection()
        has_one = self.isolates and connection is not None and (self.reads_snapshot or _reads_snapshots(connection))
        return self.began if has_one else None

    def note_unseen_writes(self, tables: frozenset[str]) -> None:
        connection = self._connection()
        if connection and (record := tables_of(connection)):
            record.note_unseen(tables, self)

    def note_invalidation(self, invalidation: PastInvalidation) -> None:
        connection: Any = self._connection()
        if self._depth and invalidation.is_wide:
            connection.on_commit(functools.partial(_repeat_in_test, invalidation))
        if connection.in_atomic_block:
            super().note_invalidation(invalidation)
        elif self.writes:
            # Autocommit is off, and there is no atomic block. Only a transaction that has written takes the
            # invalidation, because one that only reads may never end.
            super().note_invalidation(invalidation._replace(is_wide=False))


def _repeat_in_test(invalidation: PastInvalidation) -> None:
    with own_invalidations.repeating([(invalidation.node, invalidation.changes)]):
        repeat([invalidation])


def _reads_snapshots(connection: BaseDatabaseWrapper) -> bool:
    """Return whether a connection's transactions read a snapshot, and so miss what others commit meanwhile."""
    if connection.vendor == "postgresql":
        if _lacks_level(connection):
            _ask_for_level(connection)
        return is_snapshot(_level_of_postgresql(connection) or "unknown, so perhaps a snapshot")
    if level := getattr(connection, "isolation_level", None):
        return is_snapshot(level)
    return connection.vendor in ("sqlite", "mysql")


def _ask_for_level(connection: BaseDatabaseWrapper) -> None:
    """Ask PostgreSQL for its default level. That fails in an aborted transaction, and a later call then asks again."""
    try:
        with connection.connection.cursor() as cursor:
            cursor.execute("SHOW default_transaction_isolation")
            _server_levels[connection.alias] = cursor.fetchone()[0].upper()
    except expected() as error:
        errors = connection.wrap_database_errors
        if isinstance(errors, _WatchedErrors) and connection.connection and driver_of(connection).is_lost(error):
            errors.note_loss(error)


def _learn_level_at_begin(connection: BaseDatabaseWrapper) -> None:
    """Query PostgreSQL's isolation level just after autocommit was turned off, without beginning a transaction.

    If a query before that switch found the connection lost, the switch would raise and Django would never reconnect."""
    if _lacks_level(connection) and driver_of(connection).is_inside() is False:
        try:
            connection.connection.autocommit = True
            _ask_for_level(connection)
        finally:
            if not connection.connection.closed:
                connection.connection.autocommit = False


def _lacks_level(connection: BaseDatabaseWrapper) -> bool:
    return connection.vendor == "postgresql" and _level_of_postgresql(connection) is None


def _level_of_postgresql(connection: BaseDatabaseWrapper) -> str | None:
    """Return the driver's isolation level, which Django's option sets too, or else the server's if that is known."""
    return level_of_psycopg(connection.connection) or _server_levels.get(connection.alias)


def is_set_serializable(connection: BaseDatabaseWrapper) -> bool:
    """Return whether a connection is SERIALIZABLE by its options, its driver or its server. This sends no query."""
    if connection.vendor != "postgresql":
        return getattr(connection, "isolation_level", None) == "serializable"
    return _level_of_postgresql(connection) == "SERIALIZABLE"


class _WatchedErrors(DatabaseErrorWrapper):
    """Intercepts each error of a connection's driver, including errors during a fetch."""

    wrapper: Any  # Django's connection

    def __init__(self, connection: BaseDatabaseWrapper, note_error: Callable[[], object]) -> None:
        super().__init__(connection)
        self._note_error = note_error
        self._loss: tuple[object, Exception] | None = None  # the lost driver connection, and its error

    def note_loss(self, error: Exception) -> None:
        """Keep the error with which our own query has found the connection lost, for the application's next query."""
        if self._loss is None or self._loss[0] is not self.wrapper.connection:
            self._loss = self.wrapper.connection, error

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if kind is not None:
            if issubclass(kind, Exception):  # a GeneratorExit only means that a loop over rows has ended early
                self._note_error()
            if self._loss is not None and issubclass(kind, self.wrapper.Database.Error):
                lost, cause = self._loss
                self._loss = None
                if lost is self.wrapper.connection:  # the driver now says only that the connection is closed
                    super().__exit__(type(cause), cause, trace)
            super().__exit__(kind, error, trace)


class _ConnectionWatch:
    """Watches one connection of Django, in whose `execute_wrappers` it is installed.

    It also wraps the methods that begin and end a transaction. So an async task knows of the transaction before its
    first statement, and invalidations are repeated before the application's `on_commit` hooks run."""

    _open: _Atomic | None = None
    _tables: WatchedConnection | None = None

    def attach(self, connection: BaseDatabaseWrapper) -> None:
        with install("django.transactions", fall_back=LIBRARY.turn_cache_off) as patch:
            patch.wrap(connection, "commit", lambda end: functools.partial(self._end_by, connection, end, True))
            patch.wrap(connection, "rollback", lambda end: functools.partial(self._end_by, connection, end, False))
            patch.wrap(connection, "close", lambda close: functools.partial(self._switch_by, connection, close))
            patch.wrap(
                connection, "set_autocommit", lambda switch: functools.partial(self._autocommit_by, connection, switch)
            )
            patch.replace(connection, "wrap_database_errors", _WatchedErrors(connection, self._note_error))
            cursor_methods.watch_debug_cursor(patch, _opaque_write)
            # Insert at the front, because Django's `execute_wrapper` removes the last entry when its block ends.
            connection.execute_wrappers.insert(0, self)
            _note_autocommit(connection)

    def transaction(self, connection: BaseDatabaseWrapper) -> _Atomic | None:
        """Return the record of the connection's open transaction, and make it if the transaction is new."""
        if (known := self._open) is not None:
            if known.is_open():
                return known
            known.end()
            self._open = None
        if _is_in_transaction(connection):
            depth = blocks_of_test_case(connection) if connection.atomic_blocks else 0
            if not depth or depth < len(connection.atomic_blocks):
                self._open = _Atomic(connection, depth)
        return self._open

    def reconnect(self) -> None:
        """End all records after Django has reconnected, because the new connection may lead to another database."""
        for record in self._open, self._tables:
            if record is not None:
                record.end()
        self._open = None
        self._tables = None

    def _switch_by(
        self, connection: BaseDatabaseWrapper, switch: Callable[..., None], /, *args: object, **kwargs: object
    ) -> None:
        """Call a method that may begin a transaction, or end one without a COMMIT or ROLLBACK."""
        try:
            return switch(*args, **kwargs)
        finally:
            if self._open is None and self._tables is None and connection.autocommit:  # nothing has begun or ended
                _without_autocommit.discard(id(connection))
            else:
                self._after_switch(connection)

    def _autocommit_by(
        self, connection: BaseDatabaseWrapper, switch: Callable[..., None], /, *args: object, **kwargs: object
    ) -> None:
        was_on = connection.autocommit
        try:
            if LIBRARY.tables is not None:
                self._before_autocommit(connection)
            self._switch_by(connection, switch, *args, **kwargs)
        except BaseException as error:
            # If autocommit stayed off before or after an atomic block, no later write would ever be committed.
            if is_interruption(error) and connection.connection is not None and (was_on or args == (True,)):
                with ignoring():
                    if was_on:
                        connection.rollback()
                    self._switch_by(connection, switch, True)
            raise

    @guarded
    def _before_autocommit(self, connection: BaseDatabaseWrapper) -> None:
        tables = self.tables_of(connection)
        if tables is None or connection.connection is None:
            return
        if not connection.autocommit:
            tables.before_commit()  # MySQL and SQLite commit when autocommit is turned on

    @guarded
    def _after_switch(self, connection: BaseDatabaseWrapper) -> None:
        _note_autocommit(connection)
        if self._tables is not None and not _is_in_transaction(connection):
            self._tables.end()
        ended = self._open
        if ended is not None and not ended.is_open():
            ended.roll_back()
        if (begun := self.transaction(connection)) is not None:
            begun.enter()
            if self._tables is not None:
                _learn_level_at_begin(connection)
                self._tables.check_level(connection, begun)

    def _end_by(
        self,
        connection: BaseDatabaseWrapper,
        end: Callable[..., None],
        commits: bool,
        /,
        *args: object,
        **kwargs: object,
    ) -> None:
        """Call the connection's own `commit` or `rollback`, and then end our record of the transaction."""
        ending = None
        is_sent = False
        has_succeeded = False
        is_known = True
        try:
            if commits and self._tables is not None and not connection.in_atomic_block:
                self._tables.before_commit()
            ending, is_sent = self._before_end(connection), True
            end(*args, **kwargs)
            has_succeeded = True
        except BaseException as error:
            if not is_sent or is_interruption(error):  # Django would leave the transaction open
                with ignoring():
                    type(connection).rollback(connection)
            ending = ending or self._before_end(connection)
            if commits and is_sent and self._tables is not None and connection.connection is not None:
                is_known = driver_of(connection).knows_outcome(error)
            raise
        finally:
            try:
                self._end_records(connection, ending, commits, has_succeeded, is_known)
            except INTERRUPTIONS:
                self._end_records(connection, ending, commits, has_succeeded, is_known)
                raise

    def _end_records(
        self,
        connection: BaseDatabaseWrapper,
        ending: _Atomic | None,
        commits: bool,
        has_succeeded: bool,
        is_known: bool,
    ) -> None:
        """End the records of a transaction. After an interruption, a second call finishes the work of the first."""
        # Invalidate the tables before the transaction repeats its own invalidations. Otherwise a tagged result could be
        # computed again from a result with tables=True that is outdated.
        try:
            if self._tables is not None and not connection.in_atomic_block:
                self._tables.end(is_outcome_known=is_known)
        finally:
            if ending is not None and not ending.has_ended:
                self._after_end(ending, commits, has_succeeded)

    @guarded
    def _before_end(self, connection: BaseDatabaseWrapper) -> _Atomic | None:
        # Inside an atomic block, Django refuses `commit` and `rollback`, so the transaction goes on.
        if self._open is None or not self._open.is_open() or connection.in_atomic_block:
            return None
        self._open.read_status()
        return self._open

    @guarded
    def _after_end(self, ending: _Atomic, commits: bool, has_succeeded: bool) -> None:
        self._open = None
        if commits:
            ending.commit(is_certain=has_succeeded)
        else:
            ending.roll_back()

    def __call__(
        self, execute: Callable[..., object], sql: object, params: object, many: bool, context: dict[str, Any]
    ) -> object:
        overhead = begin_overhead()
        connection = context["connection"]
        if isinstance(sql, str):
            facts = facts_of(sql)
        else:
            facts = facts_of(text_of(sql, connection.connection))
        if facts.is_switch:
            choices.note_switch(connection)
        transaction = None
        if self._open is not None or not connection.autocommit or collecting.get() is not None or watchers.get():
            transaction = self._note_statement(connection, facts)
        try:
            if tables := self._tables or (LIBRARY.tables and self.tables_of(connection)):
                if collecting.get() is not None:
                    tables.note_parameters(facts, params)
                try:
                    needs_after = tables.before(connection, facts, transaction)
                except LostConnection as lost:
                    with connection.wrap_database_errors:
                        raise lost.error from None
                if needs_after:
                    statement = functools.partial(execute, sql, params, many, context)
                    if overhead:
                        end_overhead(*overhead)
                    return tables.execute(statement, context["cursor"], facts, transaction)
            if overhead:
                end_overhead(*overhead)
            return execute(sql, params, many, context)
        except BaseException as error:
            if self._tables is not None and isinstance(error, INTERRUPTIONS) and not expected():
                self._tables.recover(connection, facts, transaction, error)
            if transaction is not None:
                guarded(transaction.note_failed_statement)()
            raise

    @contextlib.contextmanager
    def opaque_write(self, connection: BaseDatabaseWrapper, facts: SqlFacts) -> Iterator[None]:
        """Count the block as a statement that may write any table."""
        transaction = self._note_statement(connection, facts)
        tables = self.tables_of(connection)
        error = None
        try:
            if tables is not None:
                tables.before(connection, facts, transaction)
            yield
        except BaseException as raised:
            error = raised
            self._note_error()
            raise
        finally:
            if tables is not None:
                tables.after(connection, facts, transaction, error)

    @guarded
    def tables_of(self, connection: BaseDatabaseWrapper) -> WatchedConnection | None:
        if self._tables is None and LIBRARY.tables is not None:
            self._tables = LIBRARY.tables.record_for(connection)
        return self._tables

    @guarded
    def _note_statement(self, connection: BaseDatabaseWrapper, sql: SqlFacts) -> _Atomic | None:
        choices.note_read(connection)
        transaction = self.transaction(connection)
        if sql.lock:
            note_lock(sql.lock, transaction or driver_of(connection))
        if transaction is None:
            note_query(None)
            return None
        if not transaction.has_statement:  # the database takes its snapshot at the first statement, and not at BEGIN
            transaction.has_statement, transaction.began, transaction.sole_invalidator_until = True, moments(), {}
        transaction.note_statement(sql)
        return transaction

    @guarded
    def _note_error(self) -> None:
        if self._open is not None and self._open.is_open():
            self._open.note_error()


def _watch_of(connection: BaseDatabaseWrapper) -> _ConnectionWatch | None:
    for wrapper in getattr(connection, "execute_wrappers", ()):
        if isinstance(wrapper, _ConnectionWatch):
            return wrapper
    return None


def tables_of(connection: BaseDatabaseWrapper) -> WatchedConnection | None:
    """Return the record of a connection's tables, or None if they are not watched."""
    watch = _watch_of(connection)
    return watch.tables_of(connection) if watch else None


def _opaque_write(connection: BaseDatabaseWrapper, method: str) -> contextlib.AbstractContextManager[None]:
    if (watch := _watch_of(connection)) is None:
        return contextlib.nullcontext()
    return watch.opaque_write(connection, OPAQUE_SCRIPT if method == "executescript" else OPAQUE_WRITE)


def _begin_watch(connection: BaseDatabaseWrapper) -> _ConnectionWatch | None:
    """Begin to watch a connection. Return None if this version of Django does not fit the patch."""
    if "django.transactions" not in failures:
        _ConnectionWatch().attach(connection)
    return _watch_of(connection)


@guarded
def snapshot_of(connection: BaseDatabaseWrapper) -> Moments | None:
    watch = _watch_of(connection)
    transaction = watch and watch.transaction(connection)
    if transaction and transaction.has_statement:
        return transaction.snapshot()
    return None


def transactions_in(_given: object) -> None:
    """Return None. Django's connections belong to threads, and are not passed as arguments."""


@guarded
def _on_connect(connection: BaseDatabaseWrapper, **_: object) -> None:
    if watch := _watch_of(connection) or _begin_watch(connection):
        watch.reconnect()
    known.count_again()


def enter_open() -> None:
    if (_without_autocommit and not _has_entered_all()) or not getattr(_this_thread, "is_watched", False):
        _enter_listed()


def _has_entered_all() -> bool:
    """Return whether the caller's context has the transactions of all connections that have autocommit off."""
    own = {id(each._connection()) for each in entered.get() if type(each) is _Atomic and each.is_open()}
    return _without_autocommit <= own


@guarded
def _enter_listed() -> None:
    # Call `connections.all` only after Django has loaded its database settings. Before that, the call would read
    # DATABASES, which may be lazy or not configured yet.
    if "settings" not in vars(connections):
        return
    if asyncio._get_running_loop() is None:  # Django hides a thread's connections from its event loop
        _this_thread.is_watched = True
    for connection in connections.all(initialized_only=True):
        earlier = _watch_of(connection)
        watch = earlier or _begin_watch(connection)
        if watch is not None and (transaction := watch.transaction(connection)) is not None:
            transaction.enter()
            # If the connection was not watched until now, assume that its transaction is old and has written.
            if earlier is None:
                transaction.number = 0
                transaction.writes = 1
                transaction.has_statement = True


keep_from_new_threads()
with install("django.transactions", fall_back=LIBRARY.turn_cache_off) as _patch:
    _patch.connect(connection_created, _on_connect)
    cursor_methods.watch(_patch, _opaque_write)
enter_open()
