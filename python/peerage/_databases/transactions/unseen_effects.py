"""Asks a connection whether its transaction has written or locked, before a result that may have read it is stored.

peerage sees no statement of a plain driver, none on the driver's cursor below an ORM, and none inside a routine.
PostgreSQL gives a transaction its id at its first write or row lock, and SQLite counts the rows that a connection has
changed. MySQL and MariaDB show that only to a privileged user, and late, so they are not asked.

A plain connection of asyncpg is not asked either. Another task may use it at any moment, and asyncpg would make that
task's query fail during the probe. psycopg makes such a query wait.
"""

from __future__ import annotations

import asyncio
import contextlib
import inspect
from typing import Any

from ..._base.interruptions import expected, ignoring
from ..drivers import Driver

# This probe returns no row for a transaction without an id, so the application's row factory does not matter.
PROBE = "SELECT 1 AS assigned WHERE pg_catalog.txid_current_if_assigned() IS NOT NULL"
# A row lock that peerage has seen explains that id. So this probe also asks for a table lock that only a write takes.
WRITE_PROBE = (
    f"{PROBE} AND EXISTS (SELECT FROM pg_catalog.pg_locks WHERE pid = pg_catalog.pg_backend_pid() "
    "AND locktype = 'relation' AND mode NOT IN ('AccessShareLock', 'RowShareLock'))"
)
PROBE_VERSION_MIN = 10  # the oldest PostgreSQL that can answer the probe
LIBPQ_IN_TRANSACTION = 2  # libpq's status of a connection that is idle, in a transaction that has not failed


def count_changes(connection: object) -> int:
    """Return how many rows a connection of SQLite has changed so far, or 0 for any other."""
    return getattr(connection, "total_changes", 0)


def needs_probe(driver: Driver) -> bool:
    """Return whether a connection is in a transaction of PostgreSQL, and is ready for the probe.

    Other servers with the same protocol may lack its function, and the error would abort the transaction."""
    connection = driver.connection
    if driver.database != "postgresql" or not driver.is_inside() or driver.is_pipelined():
        return False
    with ignoring():
        if not hasattr(connection, "info"):  # asyncpg
            is_cockroach = hasattr(connection.get_settings(), "crdb_version")
            return connection.get_server_version().major >= PROBE_VERSION_MIN and not is_cockroach
        status = connection.info
        is_fit = status.server_version >= PROBE_VERSION_MIN * 10_000 and not status.parameter_status("crdb_version")
        return bool(is_fit and status.transaction_status == LIBPQ_IN_TRANSACTION)
    return False


def has_changed_rows(driver: Driver, changes_before: int) -> bool:
    """Return whether a connection is in a transaction of SQLite, and has changed more rows than it had before."""
    if driver.database != "sqlite" or not driver.is_inside():
        return False
    return count_changes(driver.connection) > changes_before


def probe(driver: Driver, query: str) -> bool:
    """Return whether PostgreSQL answers one of the probes with a row. A failure counts as yes."""
    try:
        with contextlib.closing(driver.cursor()) as cursor:
            cursor.execute(query)
            return bool(cursor.fetchall())
    except expected():
        return True


async def probe_blocking(driver: Driver, query: str, *, is_async: bool) -> bool:
    """Call `probe` for a driver that blocks. A task does that on another thread."""
    return await asyncio.to_thread(probe, driver, query) if is_async else probe(driver, query)


async def _probe_async(connection: Any) -> bool:
    """Do what `probe` does, on an async connection of psycopg."""
    try:
        async with connection.cursor() as cursor:
            await cursor.execute(PROBE)
            return bool(await cursor.fetchall())
    except expected():
        return True


async def has_effects(database: str, connection: Any, *, is_async: bool) -> bool:
    """Return whether a connection without an ORM may have written or locked in its open transaction.

    A sync function can't have used an async connection of PostgreSQL."""
    driver = Driver(database, connection, connection.cursor)
    if database == "postgresql" and not hasattr(connection, "info"):  # asyncpg
        return is_async and bool(driver.is_inside())
    if not needs_probe(driver):
        return has_changed_rows(driver, 0)
    if inspect.iscoroutinefunction(connection.commit):
        return is_async and await _probe_async(connection)
    return await probe_blocking(driver, PROBE, is_async=is_async)
