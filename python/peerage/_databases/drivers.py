"""Finds out from a database driver whether a transaction can still commit.

After some errors, PostgreSQL takes a COMMIT for a rollback, and MySQL and SQLite have rolled back already. The COMMIT
then succeeds, although the writes are gone.

psycopg and sqlite3 report the state of their transaction, and that costs no message. The drivers of MySQL report one
too, but an error does not update it. So there a statement asks the server, directly after the error: any later query
would begin a new transaction, and hide the loss. That statement changes no state of the connection.
"""

from __future__ import annotations

import contextlib
import enum
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple, Protocol

LIBPQ_IDLE, LIBPQ_FAILED, LIBPQ_BROKEN = 0, 3, 4
MARIADB_PROBE = "SELECT @@in_transaction"
# MySQL lacks that variable, and some of its drivers hide the status flag. So a setting gets the value that it has,
# which MySQL refuses inside a transaction.
MYSQL_PROBE = "SET SESSION session_track_gtids = @@SESSION.session_track_gtids"
ER_UNKNOWN_SYSTEM_VARIABLE, ER_VARIABLE_NOT_SETTABLE_IN_TRANSACTION = 1193, 1766


class Fate(enum.Enum):
    """Says what has become of a transaction's writes."""

    INTACT = enum.auto()
    ABORTED = enum.auto()       # only a rollback to a savepoint can save the earlier ones
    UNDONE = enum.auto()        # the writes are gone, and further statements begin a new transaction
    UNKNOWN = enum.auto()


class Cursor(Protocol):
    """Has what we use of a driver's cursor."""

    @property
    def description(self) -> object: ...
    def execute(self, text: str, /) -> object: ...
    def fetchall(self) -> Sequence[Any]: ...
    def close(self) -> None: ...


class Driver(NamedTuple):
    """Asks the database driver about one connection."""

    database: str       # the kind of database, as Django and SQLAlchemy name it
    connection: Any
    cursor: Callable[[], Cursor]    # makes a blocking cursor, also for an async driver

    def is_inside(self) -> bool | None:
        """Return whether a transaction has begun on the server, or None if the driver does not report that."""
        with contextlib.suppress(Exception):
            if self.database == "sqlite":
                return bool(self.connection.in_transaction)
            if self.database == "postgresql" and not hasattr(self.connection, "info"):
                return bool(self.connection.is_in_transaction())        # asyncpg
            return bool(self.connection.info.transaction_status != LIBPQ_IDLE)
        return None

    def reported_fate(self) -> Fate:
        """Return what the driver knows of a transaction that has changed rows. Any thread may ask."""
        with contextlib.suppress(Exception):
            if self.database == "sqlite":
                return Fate.INTACT if self.connection.in_transaction else Fate.UNDONE
            is_failed = self.connection.info.transaction_status in (LIBPQ_FAILED, LIBPQ_BROKEN)
            return Fate.ABORTED if is_failed else Fate.INTACT
        return Fate.UNKNOWN

    def fate_after_error(self) -> Fate:
        """Return what the error that has just come has done. Call it where the statement ran, before the next one."""
        if self.database in ("mysql", "mariadb"):
            return self._probe()
        if self.database == "oracle":       # it rolls back only the failed statement
            return Fate.INTACT
        fate = self.reported_fate()
        return Fate.ABORTED if fate is Fate.UNKNOWN and self.database == "postgresql" else fate

    def _probe(self) -> Fate:
        try:
            with contextlib.closing(self.cursor()) as cursor:
                try:
                    cursor.execute(MARIADB_PROBE)
                except Exception as error:
                    if not _has_code(error, ER_UNKNOWN_SYSTEM_VARIABLE):
                        raise
                    cursor.execute(MYSQL_PROBE)
                    return Fate.UNDONE
                [row] = cursor.fetchall()
                [is_inside] = row.values() if isinstance(row, dict) else row
                return Fate.INTACT if int(is_inside) else Fate.UNDONE
        except Exception as error:
            return Fate.INTACT if _has_code(error, ER_VARIABLE_NOT_SETTABLE_IN_TRANSACTION) else Fate.UNKNOWN


def text_of(statement: object, connection: object) -> str:
    """Return the text of a statement that is given as bytes, or that psycopg has composed for this connection."""
    with contextlib.suppress(Exception):
        if isinstance(statement, bytes):
            return statement.decode()
        return str(statement.as_string(connection))  # type: ignore[attr-defined]
    return ""


def _has_code(error: Exception, code: int) -> bool:
    return code in (getattr(error, "errno", None), *error.args[:1])
