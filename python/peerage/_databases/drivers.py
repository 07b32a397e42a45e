"""Asks a database driver about its connection and its transaction, and evens out the differences between drivers.

After some errors, PostgreSQL takes a COMMIT for a rollback, and MySQL and SQLite have rolled back already. The COMMIT
then succeeds, although the writes are gone.

psycopg and sqlite3 report the state of their transaction without a round trip. The drivers of MySQL report a state too,
but don't update it after an error. So with MySQL, a probing statement asks the server directly after the error, because
any later query would begin a new transaction and hide the loss. The probe changes no state of the connection.
"""

from __future__ import annotations

import asyncio
import contextlib
import enum
import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple, Protocol

from .._base.interruptions import expected, ignoring, is_interruption
from .sql.transaction_effects import SNAPSHOT_LEVEL

LIBPQ_IDLE = 0
LIBPQ_ACTIVE = 1
LIBPQ_FAILED = 3
LIBPQ_BROKEN = 4
PG_TERMINATED = "57P"  # PostgreSQL's error codes with this prefix say that the server has ended the session
# If a statement finds its connection lost within this time, the connection was closed before the statement was sent.
CLOSED_BEFORE_S = 0.1
MYSQL_LOST = 2006, 2013, 2055  # the error codes with which MySQL's drivers report a lost connection
MARIADB_PROBE = "SELECT @@in_transaction"
# MySQL has no variable that shows an open transaction, and some of its drivers hide the status flag. So this probe
# assigns a setting its own value, which MySQL refuses inside a transaction.
MYSQL_PROBE = "SET SESSION session_track_gtids = @@SESSION.session_track_gtids"
ER_UNKNOWN_SYSTEM_VARIABLE = 1193
ER_VARIABLE_NOT_SETTABLE_IN_TRANSACTION = 1766
PSYCOPG2_LEVELS = {1: "READ COMMITTED", 2: "REPEATABLE READ", 3: "SERIALIZABLE", 4: "READ UNCOMMITTED"}

_MYSQL_REPLICA = "SELECT CAST(@@read_only AS CHAR) NOT IN ('0', 'OFF')"
REPLICA_PROBES = {
    "postgresql": "SELECT pg_catalog.pg_is_in_recovery()",
    "mysql": _MYSQL_REPLICA,
    "mariadb": _MYSQL_REPLICA,
}


class LostConnection(BaseException):
    """Wraps the driver's error if one of peerage's own queries finds the connection lost.

    It is a BaseException, so that the hooks around that query let it through. The adapter then raises the
    driver's error from the application's statement. If that statement were sent on the closed connection, the
    application would get a different error than it does without peerage."""

    def __init__(self, error: Exception) -> None:
        self.error = error


class Fate(enum.Enum):
    """Says what has become of a transaction's writes."""

    INTACT = enum.auto()
    ABORTED = enum.auto()  # the transaction has failed, and only a rollback to a savepoint can save its writes
    UNDONE = enum.auto()  # the writes are gone, and further statements begin a new transaction
    UNKNOWN = enum.auto()


class Cursor(Protocol):
    """Declares the parts of a DB-API cursor that peerage uses."""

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
        # When the fetched rows are used up, ask the real cursor, which may have run another statement since.
        return next(self._rows, None) or self.cursor.fetchone()

    def fetchmany(self, size: int | None = None) -> list[Any]:
        return [row for _, row in zip(range(self.cursor.arraysize if size is None else size), self, strict=False)]

    def fetchall(self) -> list[Any]:
        return list(self)


class Driver(NamedTuple):
    database: str  # the database system as Django and SQLAlchemy name it, such as "postgresql"
    connection: Any
    cursor: Callable[[], Cursor]  # returns a cursor with ordinary, blocking methods, even for an async driver
    # SQLAlchemy's own test of whether an error means that the connection is lost.
    is_disconnect: Callable[[Exception], bool] | None = None

    def is_lost(self, error: Exception) -> bool:
        """Return whether this error has left the connection unusable."""
        with ignoring():
            if self.is_disconnect is not None and self.is_disconnect(error):
                return True
        with ignoring():
            if self.database == "postgresql":
                return self.connection.info.transaction_status in (LIBPQ_ACTIVE, LIBPQ_BROKEN)
            return any(_has_code(error, code) for code in MYSQL_LOST) or not self.connection.open
        return False

    def knows_outcome(self, error: BaseException | None, waited_s: float = math.inf) -> bool:
        """Return whether the server has certainly finished a statement. `error` is None if that has succeeded.

        After a timeout, a cancellation or a lost connection, the server may still carry the statement out."""
        if error is not None and is_interruption(error):
            return self.is_inside() is False
        if not isinstance(error, Exception):
            return error is None
        if isinstance(error, (TimeoutError, asyncio.TimeoutError)):
            return False
        states = [getattr(each, name, None) for each in (error, error.__cause__) for name in ("sqlstate", "pgcode")]
        was_terminated = any(str(state).startswith(PG_TERMINATED) for state in states)
        return was_terminated or waited_s < CLOSED_BEFORE_S or not (isinstance(error, OSError) or self.is_lost(error))

    def is_replica(self) -> bool:
        """Ask whether the server is a read replica. Raise whatever the driver raises."""
        return self.database in REPLICA_PROBES and bool(int(self._ask(REPLICA_PROBES[self.database])))

    def reported_as_replica(self) -> bool | None:
        """Return whether the server has said unasked that it is a replica, as PostgreSQL 14 does, or else None."""
        status = getattr(getattr(self.connection, "info", None), "parameter_status", None)
        if not status:
            return None
        return {"on": True, "off": False}.get(status("in_hot_standby"))

    def is_inside(self) -> bool | None:
        """Return whether a transaction has begun on the server, or None if the driver does not report that."""
        with ignoring():
            if self.database == "sqlite":
                return bool(self.connection.in_transaction)
            if self.database == "postgresql" and not hasattr(self.connection, "info"):
                return bool(self.connection.is_in_transaction())  # only asyncpg lacks `info`
            return bool(self.connection.info.transaction_status != LIBPQ_IDLE)
        return None

    def may_hold_locks(self) -> bool:
        """Return False if the connection is known to be outside of a transaction."""
        return self.is_inside() is not False

    def is_pipelined(self) -> bool:
        """Return whether psycopg sends statements without waiting for their outcomes."""
        return bool(getattr(getattr(self.connection, "pgconn", None), "pipeline_status", 0))

    def reported_fate(self) -> Fate:
        """Return the state of a transaction that has changed rows, as the driver reports it. Any thread may ask."""
        with ignoring():
            if self.database == "sqlite":
                if self.connection.in_transaction:
                    return Fate.INTACT
                return Fate.UNDONE
            is_failed = self.connection.info.transaction_status in (LIBPQ_FAILED, LIBPQ_BROKEN)
            return Fate.ABORTED if is_failed else Fate.INTACT
        return Fate.UNKNOWN

    def fate_after_error(self) -> Fate:
        """Return what the last error has done to the transaction's writes.

        Call it in the thread that ran the failed statement, before the next statement."""
        if self.database in ("mysql", "mariadb"):
            return self._probe()
        if self.database == "oracle":  # Oracle rolls back only the failed statement
            return Fate.INTACT
        fate = self.reported_fate()
        if fate is Fate.UNKNOWN and self.database == "postgresql":
            return Fate.ABORTED
        return fate

    def _probe(self) -> Fate:
        try:
            try:
                if int(self._ask(MARIADB_PROBE)):
                    return Fate.INTACT
                return Fate.UNDONE
            except expected() as error:
                if not _has_code(error, ER_UNKNOWN_SYSTEM_VARIABLE):
                    raise
            with contextlib.closing(self.cursor()) as cursor:
                cursor.execute(MYSQL_PROBE)
            return Fate.UNDONE
        except expected() as error:
            if _has_code(error, ER_VARIABLE_NOT_SETTABLE_IN_TRANSACTION):
                return Fate.INTACT
            return Fate.UNKNOWN

    def _ask(self, query: str) -> Any:
        """Return the only value of a query, whatever kind of row the application has chosen."""
        with contextlib.closing(self.cursor()) as cursor:
            cursor.execute(query)
            [row] = cursor.fetchall()
        [value] = row.values() if isinstance(row, Mapping) else row
        return value


def level_of_psycopg(connection: object) -> str | None:
    """Return the isolation level that a PostgreSQL driver sends with its BEGIN, or None if the server decides."""
    level: Any = getattr(connection, "isolation_level", None)
    if isinstance(level, enum.Enum):
        return level.name.replace("_", " ")
    return PSYCOPG2_LEVELS.get(level)


def is_snapshot(isolation_level: object) -> bool:
    """Return whether a transaction at this level misses what others have committed since it began."""
    return bool(SNAPSHOT_LEVEL.search(repr(isolation_level)))


def text_of(statement: object, connection: object) -> str:
    """Return the text of a statement that is given as bytes, or that psycopg has composed for this connection."""
    with ignoring():
        if isinstance(statement, bytes):
            return statement.decode()
        return str(statement.as_string(connection))  # type: ignore[attr-defined]
    return ""


def _has_code(error: Exception, code: int) -> bool:
    return code in (getattr(error, "errno", None), *error.args[:1])
