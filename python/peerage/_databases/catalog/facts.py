"""Runs the queries that read a catalog. `postgresql.py`, `mysql.py` and `sqlite.py` have their texts.

The queries run on a connection of the application. They lock none of its tables, and a failure leaves its transaction
as it was.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable, Mapping
from typing import Any, TypeVar

from ..drivers import Driver
from . import mysql, postgresql, sqlite
from .fact_kinds import Fact, Rows

READERS = {"postgresql": postgresql.read_facts, "mysql": mysql.read_facts, "mariadb": mysql.read_facts,
           "sqlite": sqlite.read_facts}
SAVEPOINT = "peerage_catalog"

T = TypeVar("T")


def read_facts(driver: Driver, *, is_in_transaction: bool) -> list[Fact]:
    """Return the facts of a connection's database. Raise whatever the driver raises."""
    if (read := READERS.get(driver.database)) is None:
        raise NotImplementedError("only PostgreSQL, MariaDB, MySQL and SQLite are supported, "
                                  f"and not {driver.database}")
    return read_with(read, driver, is_in_transaction=is_in_transaction)


def read_with(read: Callable[[Rows], T], driver: Driver, *, is_in_transaction: bool) -> T:
    """Let a function query the catalog."""
    with contextlib.closing(driver.cursor()) as cursor:
        def rows(query: str) -> list[Any]:
            cursor.execute(query)
            return [_as_tuple(row) for row in cursor.fetchall()]

        if driver.database != "postgresql" or not is_in_transaction:
            return read(rows)
        cursor.execute(f"SAVEPOINT {SAVEPOINT}")        # without it, an error such as a timeout aborts the transaction
        try:
            return read(rows)
        except Exception:
            cursor.execute(f"ROLLBACK TO SAVEPOINT {SAVEPOINT}")
            raise
        finally:
            with contextlib.suppress(Exception):        # a failure here must not hide the first error
                cursor.execute(f"RELEASE SAVEPOINT {SAVEPOINT}")


def _as_tuple(row: Iterable[object]) -> tuple[object, ...]:
    """Return a row as a tuple, even if the application has told its driver to return dictionaries or bytes."""
    values = row.values() if isinstance(row, Mapping) else row
    return tuple(value.decode() if isinstance(value, (bytes, bytearray)) else value for value in values)
