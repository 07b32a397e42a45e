"""Reports the tables of SQLAlchemy's statements and rows, plain and async.

A session answers `get` and many-to-one relations from its objects, and a query leaves those as they are, with all that
they have loaded. So a run that meets a table of which its session has objects reads all that the session has read.
"""

from __future__ import annotations

import asyncio
import functools
import weakref
from collections.abc import Callable
from typing import Any

import sqlalchemy
from sqlalchemy import event
from sqlalchemy.orm import Mapper, Session
from sqlalchemy.sql.util import find_tables
from sqlalchemy.util import await_only

from ..._patches import install
from ..catalog.refresh import Database, skipped
from ..drivers import Driver
from ..libraries import guarded
from ..tables import run_reads
from ..tables.connection import Connection, Fetched
from ..tables.invalidation import Site
from ..transactions.transaction import Transaction
from . import transactions as transactions
from .session_ages import has_rows
from .sessions import count_unflushed

KEY = "peerage.tables"      # of our record in the `info` of a connection or session
STATEMENT = "_peerage_statement"        # the attribute of a context that has its `_Statement`

_databases: weakref.WeakKeyDictionary[Any, Database] = weakref.WeakKeyDictionary()      # by the dialect of each engine


def watch(engine: Any, site: Site, skip_tables: tuple[str, ...]) -> None:
    """Watch an engine from now on, and all that `execution_options` makes of it."""
    if (database := _databases.get(engine.dialect)) is None:
        database = _databases.setdefault(engine.dialect, Database(site, skipped(skip_tables)))
    if database.site is not site or database.skipped.patterns != skip_tables:
        raise ValueError("this engine is watched already, with other peers or skip_tables; call watch_tables once")


# -- connections -----------------------------------------------------------------------------------------


class _Connection(Connection):
    def __init__(self, database: Database, *, is_async: bool) -> None:
        super().__init__(database)
        self._is_async = is_async
        self.sessions: list[weakref.ref[Session]] = []      # those that use it in the present transaction

    def driver(self, connection: Any) -> Driver:
        pooled = connection.connection
        return Driver(connection.dialect.name, pooled.driver_connection, pooled.cursor)

    def autocommits(self, connection: Any) -> bool:
        return transactions.has_autocommit_on(connection)

    def wait_for(self, invalidate: Callable[[], None]) -> None:
        await_only(asyncio.shield(asyncio.to_thread(invalidate))) if self._is_async else super().wait_for(invalidate)

    def note_reads(self, connection: Any, tables: frozenset[str], reads: run_reads.Reads | None) -> None:
        if reads is not None and transactions.LEVEL not in connection.info:
            transactions.ask_for_level(connection, connection.info)
        for reference in self.sessions:
            if (session := reference()) is not None:
                _objects_of(session).note_query(session, tables, reads)


def _record_of(connection: Any) -> _Connection | None:
    found: _Connection | None = (info := connection.connection.info).get(KEY)
    if found is None and (database := _databases.get(connection.dialect)) is not None:
        found = info[KEY] = _Connection(database, is_async=connection.dialect.is_async)
    return found


class _Statement:
    """Stands in for the `post_exec` of a statement's context, and tells our record that the statement has ended."""

    def __init__(self, record: _Connection, context: Any, sql: str, transaction: Transaction | None) -> None:
        self._record, self._context, self._post_exec = record, context, context.post_exec
        self._sql, self._transaction = sql, transaction

    def __call__(self) -> None:
        context = self._context
        self._post_exec()
        if self._record.commits_after_fetch(context.root_connection, context.cursor):
            context.cursor = Fetched(context.cursor)
        self.end(None)

    def end(self, error: BaseException | None) -> None:
        """Tell our record once, and take this object off the context, so that no cycle keeps the connection."""
        attributes = vars(self._context)
        if attributes.pop(STATEMENT, None) is not None:
            if attributes.get("post_exec") is self:
                del attributes["post_exec"]
            self._record.after(self._context.root_connection, self._sql, self._transaction, error)


class _Hooks:
    """Gets the events of `_transactions/sqlalchemy.py`."""

    def note_statement(self, context: Any, sql: str, transaction: Transaction | None) -> None:
        try:
            record = _record_of(context.root_connection)
        except NotImplementedError:     # the dialect is learning about its server, on a connection without `info`
            return
        if record is None:
            run_reads.note_unwatched_query()
        elif record.before(context.root_connection, sql, transaction) and STATEMENT not in vars(context):
            context.post_exec = vars(context)[STATEMENT] = _Statement(record, context, sql, transaction)

    def note_error(self, context: Any, error: BaseException) -> None:
        if (statement := getattr(context, STATEMENT, None)) is not None:
            statement.end(error)        # a part of a batch may be committed

    def note_unseen(self, connection: Any, tables: frozenset[str], transaction: Transaction) -> None:
        if (record := _record_of(connection)) is not None:
            record.note_unseen(tables, transaction)

    def note_end(self, connection: Any, *, is_certain: bool) -> None:
        try:
            record = connection.info[KEY]
        except (KeyError, AttributeError, NotImplementedError, TypeError):      # it may be the driver's own
            return
        record.sessions = []
        record.end(is_certain=is_certain)


# -- sessions --------------------------------------------------------------------------------------------


class _Objects:
    """Holds the tables from which the objects of one session may have data."""

    def __init__(self) -> None:
        self._read: frozenset[str] = frozenset()
        self._attached: frozenset[str] = frozenset()    # the names in the models of rows that came without a query
        self._reader: weakref.ref[run_reads.Reads] | None = None     # the run that has used the session last
        # When that run began to use it: the names in the models of its objects, and `_read`.
        self._held: frozenset[str] = frozenset()
        self._earlier: frozenset[str] = frozenset()

    def note_query(self, session: Session, tables: frozenset[str], reads: run_reads.Reads | None) -> None:
        if reads is not None:
            self._begin_use(session, reads)
            if self._held and not tables.isdisjoint(reads.behind(self._held) or tables):
                self._add_all(session, reads)
        else:
            self._reader = None
        if not tables <= self._read:
            self._read |= tables

    def note_lookup(self, session: Session, mapper: Any, reads: run_reads.Reads) -> None:
        self._begin_use(session, reads)
        if not self._held.isdisjoint(_names_in(mapper.base_mapper)):
            self._add_all(session, reads)

    def note_attached(self, row: Any) -> None:
        self._attached, self._reader = self._attached | _tables_of(row), None

    def _begin_use(self, session: Session, reads: run_reads.Reads) -> None:
        if self._reader is None or self._reader() is not reads:
            classes = {key[0] for key in list(session.identity_map.keys())}
            self._held = frozenset().union(*(_names_in(sqlalchemy.inspect(cls)) for cls in classes))
            self._reader, self._earlier = weakref.ref(reads), self._read

    def _add_all(self, session: Session, reads: run_reads.Reads) -> None:
        own = session.info.get(transactions.KEY)
        since = {} if own is None else own.memory()
        reads.add(self._earlier, since)
        reads.add_named(self._held | self._attached, since)
        if any(count_unflushed(session)) or (own is not None and own.has_changes()):
            reads.withhold()
        self._held = frozenset()


def _objects_of(session: Session) -> _Objects:
    found: _Objects = session.info.get(KEY) or session.info.setdefault(KEY, _Objects())
    return found


def _names_in(mapper: Any) -> frozenset[str]:
    """Return the names of the tables in which a class and its subclasses have their rows."""
    return frozenset(table.name for each in mapper.self_and_descendants for table in each.tables
                     if hasattr(table, "name"))


def _tables_of(row: Any) -> set[str]:
    """Return the tables of a row, of its subqueries, and of its loaded relations, also empty ones."""
    mapper = getattr(vars(row).get("_sa_instance_state"), "mapper", None)
    if not isinstance(mapper, Mapper):
        return set()
    loaded = [each for name, each in mapper.relationships.items() if name in vars(row)]
    parts = [*mapper.tables, *(column for column in mapper.columns if not isinstance(column, sqlalchemy.Column)),
             *(part for each in loaded for part in (*each.mapper.tables, each.secondary) if part is not None)]
    return {table.name for part in parts for table in find_tables(part, check_columns=True)
            if isinstance(table, sqlalchemy.TableClause)}


def _on_session_connect(session: Session, _transaction: Any, connection: Any) -> None:
    if (record := _record_of(connection)) is not None:
        record.sessions = [*(each for each in record.sessions if each() not in (None, session)), weakref.ref(session)]


def _on_session_end(session: Session, transaction: Any) -> None:
    if transaction.parent is None and KEY in session.info and not has_rows(session):
        del session.info[KEY]


def _on_attach(session: Session, row: Any) -> None:
    _objects_of(session).note_attached(row)


@guarded
def _on_lookup(session: Session, mapper: Any, reads: run_reads.Reads) -> None:
    _objects_of(session).note_lookup(session, mapper.mapper, reads)


def _noting_lookup(lookup: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(lookup)
    def identity_lookup(session: Session, mapper: Any, *args: Any, **kwargs: Any) -> Any:
        if (reads := run_reads.current()) is not None:
            _on_lookup(session, mapper, reads)
        return lookup(session, mapper, *args, **kwargs)

    return identity_lookup


with install("sqlalchemy.tables") as _patch:
    _patch.wrap(Session, "_identity_lookup", _noting_lookup, takes=("mapper",))
    event.listen(Session, "after_begin", guarded(_on_session_connect))
    event.listen(Session, "after_transaction_end", guarded(_on_session_end))
    event.listen(Session, "detached_to_persistent", guarded(_on_attach))
run_reads.row_readers.append(_tables_of)
transactions.tables = _Hooks()
