"""Keeps a record for each of SQLAlchemy's pooled connections, and asks a connection for its settings."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sqlalchemy.engine import Connection, Dialect
from sqlalchemy.pool import PoolProxiedConnection

from ..._base.interruptions import expected, ignoring
from ..drivers import Driver, LostConnection, is_snapshot, level_of_psycopg

if TYPE_CHECKING:
    from .tables import WatchedConnection
    from .transactions import Tracked

KEY = "peerage.record"  # our only key in `connection.info`, a dict that the application uses too


class ConnectionRecord:
    transaction: Tracked | None = None
    tables: WatchedConnection | None = None
    # Set if Alembic migrates a watched database through this connection, although its engine is not watched.
    migration: WatchedConnection | None = None
    level: str | None = None  # the server's isolation level; None until it is asked for, and "" if it is unknown
    has_own_begin = False  # true once the application has sent a BEGIN statement itself


def record_of(connection: Connection) -> ConnectionRecord:
    info = connection.connection.info
    found: ConnectionRecord = info.get(KEY) or info.setdefault(KEY, ConnectionRecord())
    return found


def driver_of(connection: Connection) -> Driver:
    return driver_in_pool(connection.dialect, connection.connection)


def driver_in_pool(dialect: Dialect, pooled: PoolProxiedConnection) -> Driver:
    def is_lost(error: Exception) -> bool:
        return dialect.is_disconnect(error, pooled, None)  # type: ignore[arg-type]

    return Driver(dialect.name, pooled.driver_connection, pooled.cursor, is_lost)


def has_autocommit_on(connection: Connection) -> bool:
    """Return whether a connection is in autocommit mode.

    The driver is asked first, because the application may have turned autocommit on without SQLAlchemy's knowledge, in
    an event listener or through `connect_args`."""
    with ignoring():  # older versions of SQLAlchemy and some dialects can't detect the setting
        if (driver := connection.connection.dbapi_connection) is not None:
            return getattr(driver, "autocommit", None) is True or connection.dialect.detect_autocommit_setting(driver)
    return bool(getattr(connection, "_is_autocommit_isolation", bool)())


def has_begun(connection: Connection) -> bool:
    """Return whether the application has sent its own BEGIN on a connection in autocommit mode."""
    is_inside = driver_of(connection).is_inside()
    return record_of(connection).has_own_begin if is_inside is None else is_inside


def level_of_driver(connection: Connection) -> str | None:
    """Return the isolation level that is set on PostgreSQL's driver, perhaps without SQLAlchemy's knowledge."""
    if connection.dialect.name != "postgresql":
        return None
    return level_of_psycopg(connection.connection.driver_connection)


def ask_for_level(connection: Connection, record: ConnectionRecord) -> None:
    """Ask the server for a connection's isolation level, because a `connect` listener may have changed it."""
    if "isolation_level" not in connection.get_execution_options():
        dialect = connection.dialect
        driver = connection.connection.dbapi_connection
        record.level = connection.default_isolation_level or ""
        if driver is not None and not is_snapshot(record.level) and dialect.name in ("postgresql", "mysql", "mariadb"):
            try:
                record.level = dialect.get_isolation_level(driver)
            except expected() as error:
                record.level = None  # the query fails in an aborted transaction, so let a later statement ask again
                if driver_of(connection).is_lost(error):
                    raise LostConnection(error) from None
