"""Holds what is known of each connection of SQLAlchemy, and asks it for its settings."""

from __future__ import annotations

import contextlib
from typing import TYPE_CHECKING

from sqlalchemy.engine import Connection, Dialect
from sqlalchemy.pool import PoolProxiedConnection

from ..drivers import Driver, LostConnection
from ..sql.transaction_effects import is_snapshot

if TYPE_CHECKING:
    from .tables import WatchedConnection
    from .transactions import Tracked

KEY = "peerage.record"      # in the `info` of a connection, where the application has its own keys


class ConnectionRecord:
    transaction: Tracked | None = None
    tables: WatchedConnection | None = None
    migration: WatchedConnection | None = None      # if Alembic uses it, and its engine is not watched
    level: str | None = None    # the isolation level that its server has reported, or "" if it is not known
    has_own_begin = False       # the application sends BEGIN itself


def record_of(connection: Connection) -> ConnectionRecord:
    info = connection.connection.info
    found: ConnectionRecord = info.get(KEY) or info.setdefault(KEY, ConnectionRecord())
    return found


def driver_of(connection: Connection) -> Driver:
    return driver_in_pool(connection.dialect, connection.connection)


def driver_in_pool(dialect: Dialect, pooled: PoolProxiedConnection) -> Driver:
    return Driver(dialect.name, pooled.driver_connection, pooled.cursor,
                  lambda error: dialect.is_disconnect(error, pooled, None))  # type: ignore[arg-type]


def has_autocommit_on(connection: Connection) -> bool:
    """Return whether a connection is in autocommit mode.

    The driver is asked, because an event or an argument of `connect` may have set what SQLAlchemy does not know."""
    with contextlib.suppress(Exception):        # an older SQLAlchemy, or a dialect that can't tell
        if (driver := connection.connection.dbapi_connection) is not None:
            return getattr(driver, "autocommit", None) is True or connection.dialect.detect_autocommit_setting(driver)
    return bool(getattr(connection, "_is_autocommit_isolation", bool)())


def ask_for_level(connection: Connection, record: ConnectionRecord) -> None:
    """Ask the server once for a connection's isolation level, which a `connect` event may have raised."""
    if "isolation_level" not in connection.get_execution_options():
        dialect, driver = connection.dialect, connection.connection.dbapi_connection
        record.level = connection.default_isolation_level or ""
        if driver is not None and not is_snapshot(record.level) and dialect.name in ("postgresql", "mysql", "mariadb"):
            try:
                record.level = dialect.get_isolation_level(driver)
            except Exception as error:
                record.level = None     # if the transaction is only aborted, a later one asks again
                if driver_of(connection).is_lost(error):
                    raise LostConnection(error) from None
