"""Reports the tables of SQLAlchemy's statements and rows, for sync and async engines.

A session answers `get` and many-to-one relations from the objects that it already holds, and a query returns those
objects as they are, with all their loaded relations. So if a run uses a table of which its session holds objects, its
result depends on all tables that the session has read before, unless it can track those objects' rows (held_rows.py).
"""

from __future__ import annotations

import asyncio
import functools
import weakref
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import sqlalchemy
from sqlalchemy import event
from sqlalchemy.engine import Dialect, Engine, ExceptionContext
from sqlalchemy.engine.default import DefaultExecutionContext
from sqlalchemy.orm import Mapper, Session, SessionTransaction
from sqlalchemy.sql.util import find_tables
from sqlalchemy.util import await_only

from ..._base.interruptions import INTERRUPTIONS, expected, ignoring
from ..._base.patches import install
from ..._native import collecting
from ..._node.usage import Overhead
from ..catalog.refresh import Database, Options
from ..drivers import Fetched
from ..listeners import calling, guarded
from ..sql.facts import NO_STATEMENT, SqlFacts
from ..tables import recurring_ddl, run_reads
from ..tables.connection import Connection
from ..tables.invalidation import ANY_WRITES
from ..tables.run_reads import Reads
from ..transactions.transaction import Transaction
from . import next_flush, other_engines, serializable, transactions
from .ages import has_rows
from .connections import ask_for_level, driver_of, has_autocommit_on, level_of_driver, record_of
from .mappers import names_in
from .sessions import at_transaction_end, count_unflushed, last_added, record_of_session

STATEMENT = "_peerage_statement"  # the attribute under which an execution context holds our `_Statement`

# This has the `Database` of each watched engine. The key is the dialect, which the engine shares with its copies.
_databases: weakref.WeakKeyDictionary[Dialect, Database] = weakref.WeakKeyDictionary()


def watch(options: Options, engine: Engine) -> None:
    """Watch an engine from now on, and also the copies that its `execution_options` method makes."""
    database = _databases.get(engine.dialect) or _databases.setdefault(engine.dialect, Database(options))
    if database.options != options:
        raise ValueError(
            "this engine is watched already, with other peers or skip_tables or rows; call watch_tables once"
        )
    other_engines.note_watched(engine.url, database)


# -- connections -----------------------------------------------------------------------------------------


class WatchedConnection(Connection[sqlalchemy.Connection]):
    driver = staticmethod(driver_of)
    autocommits = staticmethod(has_autocommit_on)

    def __init__(self, database: Database, *, is_async: bool) -> None:
        super().__init__(database)
        self._is_async = is_async
        self.last_sql = NO_STATEMENT
        self.sessions: list[weakref.ref[Session]] = []  # the sessions that use this connection's current transaction

    def wait_for(self, function: Callable[[], object]) -> None:
        if self._is_async:
            await_only(asyncio.shield(asyncio.to_thread(function)))
        else:
            super().wait_for(function)

    def wait_under_locks(self, function: Callable[[], object]) -> None:
        if not self._is_async:
            return super().wait_under_locks(function)
        thread = ThreadPoolExecutor(1, "peerage-announcement")
        try:
            await_only(asyncio.wrap_future(thread.submit(function)))
        finally:
            thread.shutdown(wait=False)

    def is_set_serializable(self, connection: sqlalchemy.Connection) -> bool:
        if level_of_driver(connection) == "SERIALIZABLE":
            return True
        return serializable.is_set_serializable(connection, record_of(connection).level)

    def note_reads(self, connection: sqlalchemy.Connection, tables: frozenset[str], reads: Reads | None) -> None:
        if reads is not None and (record := record_of(connection)).level is None:
            ask_for_level(connection, record)
            self._checked = None
        for reference in self.sessions:
            if (session := reference()) is not None:
                _objects_of(session).note_query(session, tables, reads)

    def is_flushing_up_to(self, rows: list[object]) -> bool:
        return any(getattr(each(), "_flushing", False) and last_added(each()) in rows for each in self.sessions)

    def follow(self, context: DefaultExecutionContext, sql: SqlFacts, transaction: Transaction | None) -> None:
        """Note a statement that is about to run. If `after` must be called for it, hook that into its `post_exec`."""
        self.last_sql = sql
        if collecting.get() is not None:
            # A context that only fetches a column's default or a sequence's value has no `parameters`.
            parameters = getattr(context, "parameters", ())
            run_reads.note_parameters(sql, parameters[0] if parameters else ())
        if self.before(context.root_connection, sql, transaction) and STATEMENT not in vars(context):
            vars(context).update(dict.fromkeys(("post_exec", STATEMENT), _Statement(self, context, sql, transaction)))

    def note_migration(self) -> None:
        """Arrange for all tables to be invalidated when the transaction ends."""
        self.writes = ANY_WRITES

    def note_error(self, failure: ExceptionContext) -> None:
        if (statement := getattr(failure.execution_context, STATEMENT, None)) is not None:
            # Even a failed `executemany` may have committed some of its rows, so its tables must still be invalidated.
            statement.end(failure.original_exception)


def record_for(connection: sqlalchemy.Connection) -> WatchedConnection | None:
    if (database := _databases.get(connection.dialect)) is None:
        run_reads.note_unwatched_query()
        return None
    return WatchedConnection(database, is_async=connection.dialect.is_async)


def note_unwatched(connection: sqlalchemy.Connection, sql: SqlFacts) -> None:
    """Handle an unwatched engine's statement: a migration invalidates everything, and other writes are reported."""
    if (other := other_engines.find(connection)) is None:
        return
    if other_engines.is_migration(sql):
        recurring_ddl.note(sql)
        record = record_of(connection)
        record.migration = record.migration or WatchedConnection(other.database, is_async=connection.dialect.is_async)
        record.migration.note_migration()
    else:
        other.note_statement(connection, sql)


class _Statement:
    """Replaces the `post_exec` of a statement's context, to call `WatchedConnection.after` when the statement ends."""

    def __init__(
        self,
        record: WatchedConnection,
        context: DefaultExecutionContext,
        sql: SqlFacts,
        transaction: Transaction | None,
    ) -> None:
        self._record = record
        self._context = context
        self._post_exec: Callable[[], None] = context.post_exec
        self._sql = sql
        self._transaction = transaction

    def __call__(self) -> None:
        context = self._context
        self._post_exec()
        if self._record.commits_after_fetch(context.root_connection, context.cursor):
            context.cursor = Fetched(context.cursor)  # type: ignore[assignment, unused-ignore]
        self.end(None)

    def end(self, error: BaseException | None) -> None:
        """Call `after` once, and remove this object from the context, so that no cycle keeps the connection alive."""
        attributes = vars(self._context)
        if attributes.pop(STATEMENT, None) is not None:
            if attributes.get("post_exec") is self:
                del attributes["post_exec"]
            self._record.after(self._context.root_connection, self._sql, self._transaction, error)


def _recovering(execute: Callable[..., object]) -> Callable[..., object]:
    """Wrap the method that runs a statement, because no event reports an exception raised after the driver's call."""

    @functools.wraps(execute)
    def execute_context(connection: sqlalchemy.Connection, /, *args: object, **kwargs: object) -> object:
        try:
            return execute(connection, *args, **kwargs)
        except INTERRUPTIONS as error:
            if not expected():
                _recover(connection, error)
            raise

    return execute_context


@guarded
def _recover(connection: sqlalchemy.Connection, error: BaseException) -> None:
    if not (connection.closed or connection.invalidated) and (tables := (record := record_of(connection)).tables):
        transaction = None
        if record.transaction and record.transaction.is_open():
            transaction = record.transaction
        tables.recover(connection, tables.last_sql, transaction, error)


# -- sessions --------------------------------------------------------------------------------------------


class Objects:
    """Holds the tables from which the objects of one session may have data."""

    _read: frozenset[str] = frozenset()
    _attached: frozenset[str] = frozenset()  # the tables of the rows that were attached without a query
    _reader: weakref.ref[Reads] | None = None  # the run of a cached function that used the session last
    # These two describe the session at the time when `_reader` first used it. `_held` has the tables of the objects
    # that it held and that the run does not track yet, and `_earlier` has all tables that it had queried.
    _held: frozenset[str] = frozenset()
    _earlier: frozenset[str] = frozenset()

    def note_query(self, session: Session, tables: frozenset[str], reads: Reads | None) -> None:
        if reads is not None:
            self._begin_use(session, reads)
            if self._held and not tables.isdisjoint(reads.behind(self._held) or tables):
                used = frozenset(name for name in self._held if not tables.isdisjoint(reads.behind([name]) or tables))
                self._add_held(session, used, reads)
        else:
            self._reader = None
        if not tables <= self._read:
            self._read |= tables

    def note_lookup(self, session: Session, mapper: Mapper[object], reads: Reads) -> None:
        self._begin_use(session, reads)
        if used := self._held & names_in(mapper.base_mapper):
            self._add_held(session, used, reads)

    def note_attached(self, row: object) -> None:
        self._attached = self._attached | tables_of(row)
        self._reader = None

    def _begin_use(self, session: Session, reads: Reads) -> None:
        if self._reader is None or self._reader() is not reads:
            classes = {key[0] for key in list(session.identity_map.keys())}
            self._held = frozenset().union(*(names_in(sqlalchemy.inspect(cls)) for cls in classes))
            self._reader, self._earlier = weakref.ref(reads), self._read

    def _add_held(self, session: Session, used: frozenset[str], reads: Reads) -> None:
        """Make the result depend on the data in the session's objects of these tables."""
        if reads.slices is not None:
            from . import held_rows  # a process that tracks no rows does not load slices/

            with ignoring():
                if held_rows.follow(session, used, reads, _databases):
                    self._held -= used
                    return
        self._add_all(session, reads)

    def _add_all(self, session: Session, reads: Reads) -> None:
        own = record_of_session(session).transaction
        since = {} if own is None else own.memory()
        reads.add(self._earlier, since)
        reads.add_named(self._held | self._attached, since)
        if any(count_unflushed(session)):
            reads.run.withhold()
        elif own is not None and own.has_changes():
            reads.writers.add(own)
        self._held = frozenset()


def _objects_of(session: Session) -> Objects:
    record = record_of_session(session)
    if record.objects is None:
        record.objects = Objects()
    return record.objects


def tables_of(row: object) -> set[str]:
    mapper = getattr(vars(row).get("_sa_instance_state"), "mapper", None)
    if not isinstance(mapper, Mapper):
        return set()
    loaded = [each for name, each in mapper.relationships.items() if name in vars(row)]
    parts = [
        *mapper.tables,
        *(column for column in mapper.columns if not isinstance(column, sqlalchemy.Column)),
        *(part for each in loaded for part in (*each.mapper.tables, each.secondary) if part is not None),
    ]
    return {
        table.name
        for part in parts
        for table in find_tables(part, check_columns=True)
        if isinstance(table, sqlalchemy.TableClause)
    }


def _on_session_connect(session: Session, _transaction: SessionTransaction, connection: sqlalchemy.Connection) -> None:
    if connection.dialect in _databases and (record := transactions.tables_of(connection, record_of(connection))):
        record.sessions = [*(each for each in record.sessions if each() not in (None, session)), weakref.ref(session)]
        record.check_level(connection, record_of(connection).transaction)


def _on_session_end(session: Session, transaction: SessionTransaction) -> None:
    if transaction.parent is None and (record := record_of_session(session)).objects and not has_rows(session):
        record.objects = None
        record.has_undated_rows = False


def _on_attach(session: Session, row: object) -> None:
    record_of_session(session).has_undated_rows = True
    _objects_of(session).note_attached(row)


@guarded
def _on_lookup(session: Session, /, mapper: Mapper[object], *_: object, **__: object) -> None:
    if (reads := run_reads.current()) is not None:
        with Overhead():
            _objects_of(session).note_lookup(session, mapper.mapper, reads)


with install("sqlalchemy.tables") as _patch:
    _patch.wrap(Session, "_identity_lookup", calling(before=_on_lookup, only_if=collecting.get), takes=("mapper",))
    _patch.wrap(sqlalchemy.Connection, "_execute_context", _recovering)
    serializable.watch(_patch, _databases)
    next_flush.watch(_patch, _databases)
    event.listen(Session, "after_begin", guarded(_on_session_connect))
    event.listen(Session, "after_transaction_end", at_transaction_end(guarded(_on_session_end)))
    event.listen(Session, "detached_to_persistent", guarded(_on_attach))
