"""Tracks the statements of one connection: tells a run what they read, and invalidates what they have written.

Written tables are invalidated as soon as the connection is outside a transaction. The driver tells when that is, so it
does not matter whether the library or the application has committed. A rollback invalidates too, because some tables,
such as MyISAM's, keep their writes even then.

                a write or BEGIN, with autocommit off
            .------------------------------------------>  MANAGED --.
    IDLE --+                                                        |
      ^     '------------------------------------------>  MANUAL ---+
      |         a BEGIN or the driver's own transaction,            |
      |         with autocommit on                                  |
      '-------------------------------------------------------------'
                the transaction has ended: invalidate
"""

from __future__ import annotations

import enum
import functools
import time
import weakref
from collections.abc import Callable
from typing import Generic, TypeVar

from ..._base import greenlets
from ..._base.interruptions import INTERRUPTIONS, expected
from ..._base.log_lines import printable
from ..._base.warn_once import warn_once
from ..._native import collecting
from ..._node.usage import Preparation
from ..catalog.refresh import RETRY_S, Circumstances, Database, Reading
from ..catalog.touched_tables import ALL, ANYTHING, CATALOG, NOTHING, REDEFINITION, Catalog, Touched
from ..drivers import Cursor, Driver, Fate, LostConnection
from ..listeners import guarded
from ..locks.connection import ConnectionLocks
from ..moments import Moments, moments
from ..sql.facts import NO_STATEMENT, OPAQUE_SCRIPT, OPAQUE_WRITE, SqlFacts, facts_of
from ..sql.locks import Lock
from ..sql.statement_kinds import Kind, temporary_ddl_in
from ..transactions.transaction import Transaction, note_lock
from . import recurring_ddl, run_reads
from .invalidation import NO_WRITES, Writes

Handle = TypeVar("Handle")  # the library's own object for a connection

POLL_S = 0.005  # how often a waiting thread checks whether another one has finished reading the catalog

_WITHOUT_CATALOG = {
    Kind.DYNAMIC: ANYTHING._replace(cause="a statement is a TRUNCATE or an EXECUTE"),
    Kind.DEFINITION: REDEFINITION,
}
_OPAQUE = {
    OPAQUE_WRITE: ANYTHING._replace(cause="a cursor's copy or callproc may write any table"),
    OPAQUE_SCRIPT: REDEFINITION._replace(cause="a cursor's executescript may write any table"),
}
_MYSQL = "mysql", "mariadb"
_SHADOWING = REDEFINITION._replace(cause="a temporary table has the name of another table. Rename it")
_UNKNOWN_QUERY = Touched(frozenset({ALL}))
# This marks a statement whose tables can be looked up only after it has run, in `Connection.after`.
_PUT_OFF = Touched(frozenset({ALL}), lock=Lock.IMPLICIT)


class State(enum.Enum):
    """Says how peerage will learn that a connection's transaction has ended."""

    IDLE = enum.auto()  # no transaction is known, so after a write, the driver is asked whether one is open
    MANAGED = enum.auto()  # Django or SQLAlchemy will report the commit or rollback
    # The application has begun the transaction by itself, so the library won't report its end. Once it has written, the
    # driver is asked after each statement whether it is still open.
    MANUAL = enum.auto()


class Connection(Generic[Handle]):
    """Holds the writes of one connection that are yet to be invalidated. Each library has a subclass."""

    def __init__(self, database: Database) -> None:
        self.database = database
        self.writes = NO_WRITES
        self.slices = None
        if database.options.slices is not None:
            self.slices = database.options.slices.for_connection(database)
        self._state = State.IDLE
        self._locks = ConnectionLocks()
        self._checked: Transaction | None = None  # the transaction whose isolation level `_locks` knows
        self._begun: Moments | None = None  # when the application's own BEGIN opened the transaction, if it did
        self._transaction: Transaction | None = None  # the transaction to which `writes` were reported
        self._last = NOTHING  # the tables of the current statement
        self._sent_at = 0.0  # when the current statement was sent; `after` needs that after an error
        # In a two-phase commit, this has the name and the writes of the transaction that the connection prepared last.
        self._prepared = "", NO_WRITES
        self._retry_at = 0.0  # after a failure, this connection does not read the catalog before then
        # This says whether the server is a replica, with the `Reading` that was current when the server was asked.
        self._server: tuple[Reading, bool] | None = None

    # -- what the library's subclass reports -------------------------------------------------------

    def driver(self, connection: Handle) -> Driver:
        raise NotImplementedError

    def autocommits(self, connection: Handle) -> bool:
        raise NotImplementedError

    def is_in_test(self, connection: Handle) -> bool:
        """Return whether a test's transaction wraps all statements. It never commits, so writes invalidate at once."""
        return False

    def wait_for(self, function: Callable[[], object]) -> None:
        """Call a function that blocks its thread."""
        greenlets.run_blocking(function)

    def wait_under_locks(self, function: Callable[[], object]) -> None:
        """Call a function that waits for the node. Use no pool, because all its threads may wait for our locks."""
        with greenlets.holding_hub(self._locks.blocks_hub):
            function()

    def is_set_serializable(self, connection: Handle) -> bool:
        """Return whether the library or the server makes this connection's transactions SERIALIZABLE."""
        raise NotImplementedError

    def note_reads(self, connection: Handle, tables: frozenset[str], reads: run_reads.Reads | None) -> None:
        """Let a subclass see the tables that a statement reads. `reads` is None outside of a cached function."""

    def is_flushing_up_to(self, rows: list[object]) -> bool:
        """Return whether a session is flushing, and the last row that was added to it is one of these."""
        return False

    # -- before a statement ------------------------------------------------------------------------

    def before(self, connection: Handle, sql: SqlFacts, transaction: Transaction | None) -> bool:
        """Note a statement that is about to run. Return whether the adapter must call `after` when it has run."""
        needs_after = self._note_tables(connection, sql, transaction)
        if self._last.lock or not self._last.reads:
            needs_after |= bool(self._note_locks(connection, sql, transaction))
        if transaction is not self._checked:
            self.check_level(connection, transaction)
        if needs_after and self.writes.tables and self._may_commit(connection, sql):
            if self._commits_earlier_writes(connection, sql):
                self.before_commit()
            else:
                self.announce()
        return needs_after

    def _note_tables(self, connection: Handle, sql: SqlFacts, transaction: Transaction | None) -> bool:
        # This is the fast path for a known statement outside of any cached function. A query needs no work there, and
        # neither does a write to tables that the transaction has written already. The path does not check whether the
        # catalog is still current, because the commit does that.
        if collecting.get() is None and (reading := self.database.reading) and (known := reading.plain.get(sql.text)):
            state = self._state
            written = self.writes.tables
            if known.writes:
                needs_nothing = state is State.MANAGED and known.writes <= written
            else:
                needs_nothing = not (written and state is State.MANUAL)
            if needs_nothing:
                self._last = known
                if known.writes and self.slices is not None:
                    self.slices.note_write(sql, known)
                self.note_reads(connection, known.reads, None)
                return False
        touched = self._examine(connection, sql, transaction)
        self._last = touched
        self._sent_at = time.monotonic()
        if touched.writes:
            self._note_writes(touched, transaction, sql)
            return not (self._state is State.MANAGED and sql.is_plain_write) or self.is_in_test(connection)
        if touched is _PUT_OFF or (self.writes.tables and self._state is State.MANUAL):
            return True
        may_end_or_begin = not touched.reads or ";" in sql.text
        return may_end_or_begin and (bool(self.writes.tables) or self._state is not State.IDLE or sql.begins)

    def _examine(self, connection: Handle, sql: SqlFacts, transaction: Transaction | None) -> Touched:
        """Return the tables of a statement, and report those that it reads to the running cached function."""
        reads = run_reads.note_statement()
        try:
            if (
                not self.writes.tables
                and self.database.site.has_yet_to_join
                and (
                    (self.database.options.skipped is None and sql.is_plain_write)
                    or self._takes_blocking_lock(connection, sql)  # before the lookup, which opens the fast path
                    or self._look_up(connection, sql, transaction).writes
                )
            ):
                # Join the other workers before the first write, so that this process is told of later migrations.
                self.wait_for(self.database.site.join)
                self.writes = NO_WRITES
            touched = self._look_up(connection, sql, transaction)
            if reads is not None and touched.lock is Lock.INSERT and self.is_flushing_up_to(reads.callers_rows):
                reads = None
            if reads is not None:
                reads.note_effects(touched)
                if touched.lock > sql.lock:  # a view or routine takes the lock
                    note_lock(touched.lock, transaction or self.driver(connection))
                if touched.reads_catalog or sql.shows_catalog:
                    self._tell_of_catalog(reads, transaction)
            if touched.reads:
                self.note_reads(connection, touched.reads, reads)
                if reads is not None:
                    tables = self._note_query(reads, connection, sql, touched)
                    self._tell(reads, connection, sql, tables, transaction)
            return touched
        except expected() as error:
            warn_once(f"A statement falls back to all tables, because watching it raised {type(error).__name__}")
            if reads is not None:
                reads.run.withhold()
            return ANYTHING

    def _takes_blocking_lock(self, connection: Handle, sql: SqlFacts) -> bool:
        """Return whether this statement takes a lock under which no other greenlet may run, as one would in `join`."""
        if not (greenlets.are_used() and sql.lock):
            return False
        self._locks.note_driver(self.driver(connection).connection)
        return self._locks.blocks_hub

    def _note_query(
        self, reads: run_reads.Reads, connection: Handle, sql: SqlFacts, touched: Touched
    ) -> frozenset[str]:
        """Report a query's rows and its call site to the run, and return the tables that the result depends on."""
        tables = reads.resolve_skipped(self.database, sql, touched)
        query = None
        if self.slices is not None and reads.slices is not None:
            query = self.slices.note_query(sql, touched, self.writes.tables, reads.slices)
        if reads.sample is not None:
            reads.sample.note_query(tables, query, self.driver(connection).database)
        return tables

    def _look_up(
        self, connection: Handle, sql: SqlFacts, transaction: Transaction | None, *, has_run: bool = False
    ) -> Touched:
        """Return the tables of a statement, and read the catalog first if that is due."""
        touched = _OPAQUE.get(sql) or self._look_up_tables(connection, sql, transaction, has_run=has_run)
        if touched is not _PUT_OFF and ALL not in touched.writes and sql.changes_catalog:
            return touched._replace(writes=touched.writes | {CATALOG})
        return touched

    def _look_up_tables(
        self, connection: Handle, sql: SqlFacts, transaction: Transaction | None, *, has_run: bool
    ) -> Touched:
        database = self.database
        redefines = self.writes.redefines
        reading = None if redefines else database.current()
        if (
            reading is not None
            and (found := reading.memo.get(sql.text)) is not None
            and time.monotonic() <= reading.until
        ):
            return self._dated(found, reading.moment)
        driver = self.driver(connection)
        if (kind := sql.kind_in[driver.database]) is Kind.CONTROL:
            if lock := sql.lock_in[driver.database]:
                return Touched(lock=lock, blocks_readers=sql.blocks_readers_in[driver.database])
            return self._committed_by(sql)
        if kind in _WITHOUT_CATALOG:
            temporary = None
            if not redefines:
                temporary = self._look_up_temporary(connection, sql, transaction, has_run=has_run)
            return temporary or _WITHOUT_CATALOG[kind]
        is_due = not redefines and time.monotonic() > self._retry_at and database.is_due(sql.text)
        if is_due and not sql.must_follow_closely_in[driver.database]:
            # Don't read the catalog before a write in an SQLite transaction. If a transaction has read before, SQLite
            # fails at once on a busy write lock, and does not wait for it.
            if driver.database == "sqlite" and kind is not Kind.QUERY and not has_run and driver.is_inside():
                return _PUT_OFF
            with Preparation():
                self._read_catalog(connection, driver, sql, transaction)
            reading = database.current()
        if reading is not None:
            return self._dated(reading.touched_by(sql.text, kind), reading.moment)
        return _without_catalog(sql, kind, database.reading)

    def _look_up_temporary(
        self, connection: Handle, sql: SqlFacts, transaction: Transaction | None, *, has_run: bool
    ) -> Touched | None:
        """Return the tables of DDL that concerns only temporary tables, or None if it may be a migration."""
        if (ddl := temporary_ddl_in(sql.text, self.driver(connection).database)) is None:
            return None
        if self.database.reading.catalog.confirms(ddl) if self.database.reading else ddl.changed <= ddl.made:
            # Read the catalog as for a write to the dropped tables, in case an unwatched migration has made one.
            write = "; ".join(f'DELETE FROM "{name}"' for name in sorted(ddl.optional)) or "DELETE"
            if (
                self._look_up(connection, facts_of(write), transaction, has_run=has_run) is _PUT_OFF
                and ddl.names == ddl.made
            ):
                return _PUT_OFF
            if (reading := self.database.current()) is not None:
                return self._dated(reading.touched_by(sql.text, Kind.SCRIPT), reading.moment)
        if ddl.made and ddl.names == ddl.made and self.database.current():
            return _SHADOWING
        return None

    def _committed_by(self, sql: SqlFacts) -> Touched:
        """Remember the writes of a two-phase transaction at its PREPARE, and return them at its COMMIT."""
        phase, name = sql.two_phase_step
        if phase == 1:
            self._prepared = name, self.writes
        if phase != 2:
            return NOTHING
        prepared, writes = self._prepared
        if name == prepared:
            return Touched(writes=writes.tables, redefines=writes.redefines)
        return _foreign_commit()

    def _dated(self, touched: Touched, moment: int) -> Touched:
        if touched.writes and self.writes.known_at is None:
            self.writes = Writes(self.writes.tables, self.writes.redefines, moment)
        return touched

    def _read_catalog(self, connection: Handle, driver: Driver, sql: SqlFacts, transaction: Transaction | None) -> None:
        """Read the catalog, or wait for the thread that is reading it.

        Do nothing if this connection's transaction has failed, or began before the last change of the schema."""
        database = self.database
        site = self.database.site
        is_inside = driver.is_inside()
        moment = site.node.native.moment()
        if is_inside and (began := transaction.began if transaction else self._begun) is not None:
            moment = began.get(weakref.ref(site.node.native), 0)
        is_aborted = (transaction and transaction.is_aborted) or driver.reported_fate() is Fate.ABORTED
        if is_aborted or site.is_redefined_since(moment):
            return
        may_block_reader = driver.database == "sqlite" and is_inside
        while not (database.claim() or may_block_reader):
            self.wait_for(functools.partial(time.sleep, POLL_S))
            if not database.is_due(sql.text):
                return
        is_in_transaction = bool(is_inside) or not self.autocommits(connection)
        sees_present = not is_inside or (transaction is not None and transaction.snapshot() is None)
        if not database.read(sql.text, driver, moment, Circumstances(is_in_transaction, sees_present, self.wait_for)):
            self._retry_at = time.monotonic() + RETRY_S

    def _is_replica(self, connection: Handle, sql: SqlFacts, reading: Reading) -> bool | None:
        """Return whether this connection leads to a replica, or None if the server can't be asked now.

        One address may lead to several servers, and a server may change its role. So each connection asks for itself,
        and asks again whenever the catalog has been read again."""
        if self._server is None or self._server[0] is not reading:
            driver = self.driver(connection)
            if sql.forbids_probe_in[driver.database]:
                return driver.reported_as_replica()
            try:
                with Preparation():
                    self._server = reading, driver.is_replica()
            except expected() as error:
                if driver.is_lost(error):
                    raise LostConnection(error) from None
                return None
        return self._server[1]

    def _tell(
        self,
        reads: run_reads.Reads,
        connection: Handle,
        sql: SqlFacts,
        tables: frozenset[str],
        transaction: Transaction | None,
    ) -> None:
        """Make the running function's result depend on the tables of a query, or else keep it from being shared."""
        reading = self.database.reading
        if self.database.site.node.native is not reads.node:
            reads.run.refuse(run_reads.OTHER_PEERS)
        elif (ALL in tables or reading is None) and self.database.is_unreadable:
            reads.run.refuse(run_reads.UNREADABLE)
        elif ALL in tables or reading is None or (is_replica := self._is_replica(connection, sql, reading)) is None:
            reads.run.withhold()
        elif is_replica:
            reads.run.refuse(run_reads.REPLICA)
        elif transaction is not None:
            reads.add(tables, transaction.snapshot(), are_whole=self.slices is None)
            if transaction.has_changes():
                reads.writers.add(transaction)
        elif self.is_in_test(connection):
            reads.add(tables, are_whole=self.slices is None)
        else:  # the library knows no transaction, but the application may have sent BEGIN itself
            reads.add(tables, self._begun, are_whole=self.slices is None)
            if self.writes.tables:
                reads.run.withhold()

    def _tell_of_catalog(self, reads: run_reads.Reads, transaction: Transaction | None) -> None:
        """Make the running function's result depend on the comments and indexes of the database."""
        reads.add_catalog(transaction.snapshot() if transaction else self._begun)
        if CATALOG in self.writes.tables:
            reads.run.withhold()

    def note_unseen(self, tables: frozenset[str], transaction: Transaction) -> None:
        """Add tables that the application says it has written in a way that peerage can't see."""
        self._note_writes(Touched(writes=tables), transaction)

    def note_foreign_commit(self) -> None:
        """Note that the library is about to commit a transaction that another connection has prepared."""
        self._note_writes(_foreign_commit(), None)

    def _note_writes(self, touched: Touched, transaction: Transaction | None, sql: SqlFacts = NO_STATEMENT) -> None:
        if self.slices is not None:
            self.slices.note_write(sql, touched)
        if touched.temporary:
            self.database.note_temporary(touched.temporary)
        if touched.cause:
            warn_once(f"All results with tables=True are invalidated, because {printable(touched.cause)}")
        elif touched.redefines and not self.writes.redefines:
            recurring_ddl.note(sql)
        tables, redefines, known_at, _ = self.writes
        self.writes = Writes(tables | touched.writes, redefines or touched.redefines, known_at)
        if transaction is not None and transaction.isolates:
            self._transaction = transaction
            transaction.note_tables(self.writes.tables)

    # -- locks (locks/) ----------------------------------------------------------------------------

    @guarded
    def _note_locks(self, connection: Handle, sql: SqlFacts, transaction: Transaction | None) -> bool:
        """Note what a statement locks or sets. Return whether `after` must check if a transaction holds the lock."""
        last = self._last
        locks = self._locks
        if last.lock and greenlets.are_used():
            locks.note_driver(self.driver(connection).connection)
        if (last.lock >= Lock.EXPLICIT or locks.has_table_lock) and self.driver(connection).database in _MYSQL:
            locks.note_mysql_statement(sql)
        if last.lock is not Lock.INSERT and locks.note_setting(sql):
            self.check_level(connection, transaction)
        if last.lock and transaction is not None and transaction.isolates:
            locks.note_lock(last, transaction)
            if last.has_calls and (last.writes or last.lock < Lock.EXPLICIT):  # a routine may write in a SELECT
                transaction.note_write()
        return bool(last.lock) and (transaction is None or self._state is not State.MANAGED)

    @guarded
    def check_level(self, connection: Handle, transaction: Transaction | None) -> None:
        """Make the open transaction a lock holder (locks/holders.py) if it is SERIALIZABLE."""
        if self._state is State.MANUAL or (transaction and transaction.isolates and not self.autocommits(connection)):
            self._locks.note_level(transaction, is_configured_serializable=self.is_set_serializable(connection))
        self._checked = transaction

    @guarded
    def _may_commit(self, connection: Handle, sql: SqlFacts) -> bool:
        if self.is_in_test(connection):
            return False
        if self.autocommits(connection) or sql.may_commit or sql.may_commit_implicitly:
            return True
        return self._is_last_release(connection, sql)

    def _is_last_release(self, connection: Handle, sql: SqlFacts) -> bool:
        """Return whether SQLite may commit at this statement, because a savepoint has begun the transaction."""
        return self._begun is None and sql.first_word == "release" and self.driver(connection).database == "sqlite"

    @guarded
    def _commits_earlier_writes(self, connection: Handle, sql: SqlFacts) -> bool:
        """Return whether a statement may commit earlier writes, and writes nothing itself.

        The rows of its own writes would not be known yet.
        """
        if self._last.writes or self._last is _PUT_OFF:
            return False
        if sql.may_commit or sql.ends_by_commit or self._is_last_release(connection, sql):
            return True
        return sql.may_commit_implicitly and self.driver(connection).database in _MYSQL

    @guarded
    def before_commit(self) -> None:
        """Announce and invalidate the written tables. Call this before a commit, and skip the commit if it raises.

        The invalidation is for a job that the transaction has queued, which may start before the commit returns."""
        if self.writes.tables:
            self.announce()
            site = self.database.site
            try:
                self.wait_under_locks(functools.partial(site.invalidate_early, self._writes_to(self.writes.tables)))
            except BaseException:
                site.announcements.end(self)
                raise

    @guarded
    def announce(self) -> None:
        """Announce the written tables. Call this before anything that may commit, and skip that step if it raises."""
        if tables := self.writes.tables:
            announcements = self.database.site.announcements
            try:
                announcements.begin(self, tables)
                if announcements.is_due(tables):
                    self.wait_under_locks(functools.partial(announcements.send, tables))
            except BaseException:
                announcements.end(self)
                raise

    # -- after a statement -------------------------------------------------------------------------

    @guarded
    def after(
        self, connection: Handle, sql: SqlFacts, transaction: Transaction | None, error: BaseException | None
    ) -> None:
        """Invalidate the writes that a statement has committed. Call it also if the statement has failed."""
        if self._last is _PUT_OFF:
            if error:
                self._last = ANYTHING
            else:
                self._last = self._look_up(connection, sql, transaction, has_run=True)
            self._note_writes(self._last, transaction)
        driver = self.driver(connection)
        reported = None if error else driver.is_inside()
        state = self._state_after(connection, sql, reported)
        is_known = error is None or driver.knows_outcome(error, time.monotonic() - self._sent_at)
        if not is_known and (state is State.IDLE or sql.may_commit):
            self.end(is_outcome_known=False)
        elif state is State.IDLE:
            self.end()
        elif self.is_in_test(connection):
            self._invalidate(self.writes.tables if sql.first_word == "rollback" else self._last.writes)
        else:
            self._state = state
            if self._begun is None and sql.begins:
                self._begun = moments()
                self.check_level(connection, transaction)
            if transaction is None and self._last.lock:
                self._locks.note_lock(self._last, None)
            if sql.may_commit or (reported is None and self._may_have_committed_unseen(sql)):
                self._invalidate(self.writes.tables)

    @guarded
    def recover(self, connection: Handle, sql: SqlFacts, transaction: Transaction | None, error: BaseException) -> None:
        """Finish the work of `before` and `after` for a statement that was interrupted at an unknown point."""
        if self._last.writes:
            self._note_writes(self._last, transaction)
        self.after(connection, sql, transaction, error)

    def _state_after(self, connection: Handle, sql: SqlFacts, is_inside: bool | None) -> State:
        """Return the connection's state after a statement.

        `is_inside` is the driver's answer to whether a transaction is open. It is None with MySQL and after an error,
        and then the BEGIN and COMMIT statements that were seen decide."""
        if is_inside is False:
            return State.IDLE
        if not self.autocommits(connection):
            return State.MANAGED
        has_begun = is_inside or ((self._begun is not None or sql.begins) and not sql.ends)
        return State.MANUAL if has_begun else State.IDLE

    def _may_have_committed_unseen(self, sql: SqlFacts) -> bool:
        """Return whether a statement may have committed, although the transaction seems to be open.

        MySQL commits implicitly before many kinds of statement. Also, an application that has sent its own BEGIN may
        have committed through the driver since, so that this write took effect at once."""
        return sql.may_commit_implicitly or (self._state is State.MANUAL and bool(self._last.writes))

    @guarded
    def commits_after_fetch(self, connection: Handle, cursor: Cursor) -> bool:
        """Return whether the statement that has just run takes effect only once its rows are fetched."""
        if not self._last.writes or (driver := self.driver(connection)).database != "sqlite":
            return False
        return cursor.description is not None and not driver.is_inside()

    # -- the end of a transaction ------------------------------------------------------------------

    @guarded
    def end(self, *, is_outcome_known: bool = True) -> None:
        """Invalidate all written tables, because the transaction has ended.

        If its outcome is unknown, the server may still commit it later, so the invalidation is repeated for a while."""
        if self.writes.tables and not is_outcome_known:
            self.database.site.invalidate_repeatedly(self.writes)
        try:
            self._invalidate(self.writes.tables)
        except INTERRUPTIONS:
            if self.writes.tables:
                self.database.site.invalidate_soon(self.writes)
            raise
        finally:
            self.writes, self._state, self._begun = NO_WRITES, State.IDLE, None
            self._checked = None
            self._locks.end_transaction()
            self.database.site.announcements.end(self)
            if self.slices is not None:
                self.slices.end_transaction()
            if self._transaction is not None:
                self._transaction.note_tables(self.writes.tables)
                self._transaction = None

    def _invalidate(self, tables: frozenset[str]) -> None:
        if tables:
            site = self.database.site
            invalidate = functools.partial(site.invalidate, self._writes_to(tables))
            self.wait_for(site.announcements.until_done(tables, invalidate))
            site.node.note_table_write()

    def _writes_to(self, tables: frozenset[str]) -> Writes:
        """Return the transaction's writes to these tables, with their rows as far as those are known."""
        slices = None if self.slices is None else self.slices.names()
        return Writes(tables, self.writes.redefines, self.writes.known_at, slices)


def _foreign_commit() -> Touched:
    warn_once(
        "The commit of a transaction that another connection has prepared invalidates all results with "
        "tables=True, because its writes are unknown"
    )
    return Touched(writes=frozenset({ALL}))


def _without_catalog(sql: SqlFacts, kind: Kind, older: Reading | None) -> Touched:
    """Return the tables that a statement may touch, when the current catalog is unknown.

    An `older` catalog can still tell whether a SELECT or SET calls a routine that writes."""
    found = (older or Catalog(())).touched_by(sql.text, kind)
    if not found.writes and (kind is Kind.QUERY or (older is not None and sql.first_word == "set")):
        return _UNKNOWN_QUERY._replace(lock=found.lock, blocks_readers=found.blocks_readers)
    if found.redefines:
        return REDEFINITION
    if older is None and sql.must_follow_closely_in[""]:
        return ANYTHING._replace(cause="a statement with BEGIN or SET came before the catalog could be read")
    return ANYTHING
