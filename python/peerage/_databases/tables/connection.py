"""Follows the statements of one connection: it tells a run what they read, and invalidates what they have written.

Written tables are invalidated as soon as the connection is outside a transaction. The driver tells when that is, so it
does not matter who has begun or committed. A rollback invalidates too, because a table may have no transactions.

A transaction that the application has begun in autocommit may end without its library. So while it has writes, each
statement is checked. If the driver does not tell whether it is still open, each write is invalidated at once, too.
"""

from __future__ import annotations

import contextlib
import functools
import time
import weakref
from collections.abc import Callable, Iterator
from typing import Any

from ... import greenlets
from ..._native import collecting
from ..._warnings import warn_once
from ..catalog.refresh import Database, Reading
from ..catalog.touched_tables import ALL, ANYTHING, NOTHING, REDEFINITION, Catalog, Touched
from ..drivers import Driver, Fate
from ..libraries import guarded
from ..moments import Moments, moments
from ..sql import (
    Kind,
    begins,
    ends,
    first_word,
    is_plain_write,
    kind_of,
    may_commit,
    may_commit_implicitly,
    must_follow_closely,
)
from ..transactions.transaction import Transaction
from . import run_reads

_WITHOUT_CATALOG = {Kind.CONTROL: NOTHING, Kind.DYNAMIC: ANYTHING, Kind.DEFINITION: REDEFINITION}
_UNKNOWN_QUERY = Touched(frozenset({ALL}))


class Connection:
    """Holds the writes of one connection that are yet to be invalidated. Each library has a subclass."""

    def __init__(self, database: Database) -> None:
        self.database = database
        self.written: frozenset[str] = frozenset()
        self._redefines = False
        self._known_at: int | None = None       # the moment of the oldest catalog by which `written` was found
        self._is_inside = False                 # a transaction has begun, and the library will report its end
        self._needs_checks = False              # one has written, and the library may not report its end
        self._begun: Moments | None = None      # when a BEGIN statement has opened it
        self._transaction: Transaction | None = None        # the one that has been told of `written`
        self._last = NOTHING                    # the tables of the statement that runs
        self._is_put_off = False                # they are looked up once it has run

    # -- what a library says of its connection -----------------------------------------------------

    def driver(self, connection: Any) -> Driver:
        raise NotImplementedError

    def autocommits(self, connection: Any) -> bool:
        """Return whether the driver begins no transaction by itself."""
        raise NotImplementedError

    def is_in_test(self, _connection: Any) -> bool:
        """Return whether a test has wrapped all statements in a transaction, in which each write counts at once."""
        return False

    def wait_for(self, invalidate: Callable[[], None]) -> None:
        """Call a function that blocks its thread."""
        greenlets.run_blocking(invalidate)

    def note_reads(self, _connection: Any, _tables: frozenset[str], _reads: run_reads.Reads | None) -> None:
        """Hear what a statement reads, with the run that it belongs to."""

    # -- statements --------------------------------------------------------------------------------

    def before(self, connection: Any, sql: str, transaction: Transaction | None) -> bool:
        """Note a statement that is about to run. Return whether `after` must follow it."""
        # Outside of a run, most statements need nothing: a known query, and a further write to the same tables. The
        # commit checks the catalog's age for that write.
        if collecting.get() is None and (reading := self.database.reading) and (known := reading.plain.get(sql)):
            if (self._is_inside and known.writes <= self.written) if known.writes else not self._needs_checks:
                self._last = known
                self.note_reads(connection, known.reads, None)
                return False
        return self._examine(connection, sql, transaction)

    def _examine(self, connection: Any, sql: str, transaction: Transaction | None) -> bool:
        reads = run_reads.current()
        try:
            touched = self._look_up(connection, sql, transaction)
            if touched.reads:
                self.note_reads(connection, touched.reads, reads)
                if reads is not None:
                    self._tell(reads, connection, touched.reads, transaction)
        except Exception as error:
            warn_once(f"A statement counts for all tables, because watching it raised {type(error).__name__}")
            touched = ANYTHING
            if reads is not None:
                reads.withhold()
        self._last = touched
        if touched.writes:
            self._note_writes(touched, transaction)
            return not (self._is_inside and is_plain_write(sql)) or self.is_in_test(connection)
        if self._is_put_off or self._needs_checks:
            return True
        may_end_or_begin = not touched.reads or ";" in sql
        return may_end_or_begin and (bool(self.written) or self._is_inside or self._begun is not None or begins(sql))

    def _look_up(self, connection: Any, sql: str, transaction: Transaction | None) -> Touched:
        database = self.database
        reading = None if self._redefines else database.current()
        if reading is not None and (found := reading.memo.get(sql)) is not None and time.monotonic() <= reading.until:
            return self._dated(found, reading.moment)
        if (kind := kind_of(sql)) in _WITHOUT_CATALOG:
            return _WITHOUT_CATALOG[kind]
        if not self._redefines and database.is_due(sql) and not must_follow_closely(sql):
            driver = self.driver(connection)
            # SQLite does not wait for the write lock if its transaction has read before.
            if driver.database == "sqlite" and kind is not Kind.QUERY and not self._is_put_off and driver.is_inside():
                self._is_put_off = True
                return _UNKNOWN_QUERY
            self._read_catalog(connection, driver, sql, transaction)
            reading = database.current()
        if reading is not None:
            return self._dated(reading.touched_by(sql, kind), reading.moment)
        return _without_catalog(sql, kind, database.reading)

    def _dated(self, touched: Touched, moment: int) -> Touched:
        if touched.writes and self._known_at is None:
            self._known_at = moment
        return touched

    def _read_catalog(self, connection: Any, driver: Driver, sql: str, transaction: Transaction | None) -> None:
        """Read the catalog, unless this connection can't see the present one."""
        site, is_inside = self.database.site, _is_inside(driver)
        moment = site.node.native.moment()
        if is_inside and (began := transaction.began if transaction else self._begun) is not None:
            moment = began.get(weakref.ref(site.node.native), 0)
        is_aborted = (transaction and transaction.is_aborted) or driver.reported_fate() is Fate.ABORTED
        if not (is_aborted or site.is_redefined_since(moment)):
            is_in_transaction = bool(is_inside) or not self.autocommits(connection)
            self.database.read(sql, driver, moment, is_in_transaction=is_in_transaction)

    def _tell(self, reads: run_reads.Reads, connection: Any, tables: frozenset[str],
              transaction: Transaction | None) -> None:
        reading = self.database.reading
        if self.database.site.node.native is not reads.node:
            reads.refuse(run_reads.OTHER_PEERS)
        elif ALL in tables or reading is None:
            reads.refuse(run_reads.UNREADABLE) if self.database.has_failed else reads.withhold()
        elif reading.catalog.is_replica:
            reads.refuse(run_reads.REPLICA)
        elif transaction is not None:
            reads.add(tables, transaction.snapshot())
            if transaction.has_changes():
                reads.add_writer(transaction)
        elif self.is_in_test(connection):
            reads.add(tables)
        else:       # the application may have begun a transaction by a statement
            reads.add(tables, self._begun)
            if self.written:
                reads.withhold()

    def _note_writes(self, touched: Touched, transaction: Transaction | None) -> None:
        if not touched.writes <= self.written:
            self.written |= touched.writes
        self._redefines |= touched.redefines
        if transaction is not None and transaction.isolates:
            self._transaction = transaction
            transaction.note_tables(self.written)

    def note_unseen(self, tables: frozenset[str], transaction: Transaction) -> None:
        """Add tables that the application has written past its library."""
        self._note_writes(Touched(writes=tables), transaction)

    @guarded
    def after(self, connection: Any, sql: str, transaction: Transaction | None, error: BaseException | None) -> None:
        """Invalidate the writes that a statement has committed. Call it also if the statement has failed."""
        if self._is_put_off:
            try:
                self._last = ANYTHING if error else self._look_up(connection, sql, transaction)
            finally:
                self._is_put_off = False
            self._note_writes(self._last, transaction)
        is_inside = None if error else _is_inside(self.driver(connection))
        may_have_committed = may_commit(sql)
        autocommits = is_inside is not False and self.autocommits(connection)
        if is_inside is None:       # MySQL does not tell, and it commits before many kinds of statement
            is_inside = not autocommits or ((self._begun is not None or begins(sql)) and not ends(sql))
            may_have_committed |= may_commit_implicitly(sql) or (autocommits and bool(self._last.writes))
        if not is_inside:       # a statement that was interrupted may yet take effect
            self.end(is_certain=error is None or isinstance(error, Exception))
        elif self.is_in_test(connection):
            self._is_inside = False
            self._invalidate(self.written if first_word(sql) == "rollback" else self._last.writes)
        else:
            self._is_inside, self._needs_checks = not autocommits, autocommits and bool(self.written)
            if self._begun is None and begins(sql):
                self._begun = moments()
            if may_have_committed:
                self._invalidate(self.written)

    @guarded
    def commits_after_fetch(self, connection: Any, cursor: Any) -> bool:
        """Return whether the statement that has just run takes effect only once its rows are fetched."""
        if not self._last.writes or (driver := self.driver(connection)).database != "sqlite":
            return False
        return cursor.description is not None and not driver.is_inside()

    # -- the end of a transaction ------------------------------------------------------------------

    @guarded
    def end(self, *, is_certain: bool = True) -> None:
        """Invalidate all writes. Unless it is certain that the server has ended them, that is repeated soon."""
        written, redefines = self.written, self._redefines
        if written and not is_certain:
            self.database.site.invalidate_soon(written, redefines)
        try:
            self._invalidate(written)
        finally:
            self.written, self._redefines, self._known_at = frozenset(), False, None
            self._is_inside, self._needs_checks, self._begun = False, False, None
            if self._transaction is not None:
                self._transaction.note_tables(self.written)
                self._transaction = None

    def _invalidate(self, tables: frozenset[str]) -> None:
        if tables:
            self.wait_for(functools.partial(self.database.site.invalidate, tables, self._redefines, self._known_at))


def _without_catalog(sql: str, kind: Kind, older: Reading | None) -> Touched:
    """Return what a statement may touch if the present catalog is unknown. An older one still tells whether a query or
    a setting calls a routine that writes."""
    found = (older or Catalog(())).touched_by(sql, kind)
    if not found.writes and (kind is Kind.QUERY or (older is not None and first_word(sql) == "set")):
        return _UNKNOWN_QUERY
    return REDEFINITION if found.redefines else ANYTHING


def _is_inside(driver: Driver) -> bool | None:
    """Return whether a transaction has begun on the server, or None if the driver does not report that."""
    if (found := driver.is_inside()) is None and driver.database == "postgresql":
        with contextlib.suppress(Exception):
            return bool(driver.connection.is_in_transaction())      # asyncpg
    return found


class Fetched:
    """Stands for a cursor whose rows have been fetched already, and gives them out."""

    def __init__(self, cursor: Any) -> None:
        vars(self).update(cursor=cursor.cursor if type(cursor) is Fetched else cursor, _rows=iter(cursor.fetchall()))

    def __getattr__(self, name: str) -> Any:
        if name.startswith("execute"):
            vars(self)["_rows"] = iter(())
        return getattr(self.cursor, name)

    def __setattr__(self, name: str, value: Any) -> None:
        setattr(self.cursor, name, value)

    def __iter__(self) -> Iterator[Any]:
        return iter(self.fetchone, None)

    def fetchone(self) -> Any:
        return next(self._rows, None) or self.cursor.fetchone()     # the cursor may have run another statement since

    def fetchmany(self, size: int | None = None) -> list[Any]:
        return [row for _, row in zip(range(self.cursor.arraysize if size is None else size), self, strict=False)]

    def fetchall(self) -> list[Any]:
        return list(self)
