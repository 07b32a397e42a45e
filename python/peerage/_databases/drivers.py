"""Asks a database driver about its connection: whether it is lost, and whether its transaction can still commit.

After some errors, PostgreSQL takes a COMMIT for a rollback, and MySQL and SQLite have rolled back already. The COMMIT
then succeeds, although the writes are gone.

psycopg and sqlite3 report the state of their transaction, and that costs no message. The drivers of MySQL report one
too, but an error does not update it. So there a statement asks the server, directly after the error: any later query
would begin a new transaction, and hide the loss. That statement changes no state of the connection.
"""

from __future__ import annotations

import asyncio
import contextlib
import enum
import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple, Protocol

LIBPQ_IDLE, LIBPQ_ACTIVE, LIBPQ_FAILED, LIBPQ_BROKEN = 0, 1, 3, 4
PG_TERMINATED = "57P"       # the class of errors with which a server process says that it ends
CLOSED_BEFORE_S = 0.1       # a connection that fails so soon was closed before the statement was sent
MYSQL_LOST = 2006, 2013, 2055       # the client's codes for a lost connection
MARIADB_PROBE = "SELECT @@in_transaction"
# MySQL has no variable that shows an open transaction, and some of its drivers hide the status flag. So this probe
# assigns a setting its own value, which MySQL refuses inside a transaction.
MYSQL_PROBE = "SET SESSION session_track_gtids = @@SESSION.session_track_gtids"
ER_UNKNOWN_SYSTEM_VARIABLE, ER_VARIABLE_NOT_SETTABLE_IN_TRANSACTION = 1193, 1766

_MYSQL_REPLICA = "SELECT CAST(@@read_only AS CHAR) NOT IN ('0', 'OFF')"
REPLICA_PROBES = {"postgresql": "SELECT pg_catalog.pg_is_in_recovery()", "mysql": _MYSQL_REPLICA,
                  "mariadb": _MYSQL_REPLICA}


class LostConnection(BaseException):
    """Wraps the driver's error if one of peerage's own queries finds the connection lost.

    It passes peerage's handlers, so that the application's statement raises that error, as it would have without
    peerage. If the statement were sent on the closed connection, it would raise a different one."""

    def __init__(self, error: Exception) -> None:
        self.error = error


class Fate(enum.Enum):
    """Says what has become of a transaction's writes."""

    INTACT = enum.auto()
    ABORTED = enum.auto()       # the earlier writes survive only after a rollback to a savepoint
    UNDONE = enum.auto()        # the writes are gone, and further statements begin a new transaction
    UNKNOWN = enum.auto()


class Cursor(Protocol):
    """Has what we use of a driver's cursor."""

    @property
    def description(self) -> object: ...
    def execute(self, text: str, /) -> object: ...
    def fetchall(self) -> Sequence[Any]: ...
    def close(self) -> None: ...


class Fetched:
    """Stands in for a cursor, and fetches its rows at once. SQLite commits a write only after its last row."""

    def __init__(self, cursor: Cursor) -> None:
        vars(self).update(cursor=cursor.cursor if type(cursor) is Fetched else cursor, _rows=iter(cursor.fetchall()))

    def __getattr__(self, name: str) -> Any:
        if name.startswith("execute"):
            vars(self)["_rows"] = iter(())
        return getattr(self.cursor, name)

    def __setattr__(self, name: str, value: object) -> None:
        setattr(self.cursor, name, value)

    def __iter__(self) -> Iterator[Any]:
        return iter(self.fetchone, None)

    def fetchone(self) -> Any:
        return next(self._rows, None) or self.cursor.fetchone()     # the cursor may have run another statement since

    def fetchmany(self, size: int | None = None) -> list[Any]:
        return [row for _, row in zip(range(self.cursor.arraysize if size is None else size), self, strict=False)]

    def fetchall(self) -> list[Any]:
        return list(self)


class Driver(NamedTuple):
    database: str       # the kind of database, as Django and SQLAlchemy name it
    connection: Any
    cursor: Callable[[], Cursor]    # makes a blocking cursor, also for an async driver
    is_disconnect: Callable[[Exception], bool] | None = None        # the library's own test of an error

    def is_lost(self, error: Exception) -> bool:
        """Return whether this error has left the connection unusable."""
        with contextlib.suppress(Exception):
            if self.is_disconnect is not None and self.is_disconnect(error):
                return True
        with contextlib.suppress(Exception):
            if self.database == "postgresql":
                return self.connection.info.transaction_status in (LIBPQ_ACTIVE, LIBPQ_BROKEN)
            return any(_has_code(error, code) for code in MYSQL_LOST) or not self.connection.open
        return False

    def knows_outcome(self, error: BaseException | None, waited_s: float = math.inf) -> bool:
        """Return whether the server is done with a statement. It may not be if the client has stopped waiting."""
        if not isinstance(error, Exception):
            return error is None
        if isinstance(error, (TimeoutError, asyncio.TimeoutError)):
            return False
        states = [getattr(each, name, None) for each in (error, error.__cause__) for name in ("sqlstate", "pgcode")]
        was_terminated = any(str(state).startswith(PG_TERMINATED) for state in states)
        return was_terminated or waited_s < CLOSED_BEFORE_S or not (isinstance(error, OSError) or self.is_lost(error))

    def is_replica(self) -> bool:
        """Ask whether the server applies the writes of another one. Raise whatever the driver raises."""
        return self.database in REPLICA_PROBES and bool(int(self._ask(REPLICA_PROBES[self.database])))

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
            try:
                return Fate.INTACT if int(self._ask(MARIADB_PROBE)) else Fate.UNDONE
            except Exception as error:
                if not _has_code(error, ER_UNKNOWN_SYSTEM_VARIABLE):
                    raise
            with contextlib.closing(self.cursor()) as cursor:
                cursor.execute(MYSQL_PROBE)
            return Fate.UNDONE
        except Exception as error:
            return Fate.INTACT if _has_code(error, ER_VARIABLE_NOT_SETTABLE_IN_TRANSACTION) else Fate.UNKNOWN

    def _ask(self, query: str) -> Any:
        """Return the only value of a query, whatever kind of row the application has chosen."""
        with contextlib.closing(self.cursor()) as cursor:
            cursor.execute(query)
            [row] = cursor.fetchall()
        [value] = row.values() if isinstance(row, Mapping) else row
        return value


def text_of(statement: object, connection: object) -> str:
    """Return the text of a statement that is given as bytes, or that psycopg has composed for this connection."""
    with contextlib.suppress(Exception):
        if isinstance(statement, bytes):
            return statement.decode()
        return str(statement.as_string(connection))  # type: ignore[attr-defined]
    return ""


def _has_code(error: Exception, code: int) -> bool:
    return code in (getattr(error, "errno", None), *error.args[:1])
