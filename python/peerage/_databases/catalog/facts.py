"""Defines the facts in which each database system describes its catalog, and runs the queries that read them.

The queries run on a connection of the application. They lock none of its tables, and a failure leaves its transaction
as it was.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable, Mapping
from typing import Any, TypeVar

from ..drivers import Driver

SAVEPOINT = "peerage_catalog"

T = TypeVar("T")
Rows = Callable[[str], list[Any]]       # runs a query, and returns its rows as tuples

# A fact has a kind, a name and a text. A text of None is hidden from this user, or is in another language than SQL.
Fact = tuple[str, str, str | None]

KINDS = (
    "table",            # it has rows of its own
    "view",             # the text says what it reads, and what a write to it reaches
    "policy",           # the text says what else a query of this table or view reads
    "trigger",          # the text runs when the table or view is written
    "routine",          # the text runs when the routine is called
    "reader",           # the same, for a routine that declares that it writes nothing itself
    "query_safe",       # the routines of this name write nothing when a query calls them
    "runs_text",        # a routine without a body in SQL that may run a statement that it is given, such as dblink_exec
    "partition",        # the text names a table whose rows this one includes
    "reference",        # the text names a table with a foreign key to this one
    "on_update",        # the same, if an update of this table changes that one
    "on_delete",        # the same, if a delete does
    "dialect",          # the name says how the server reads quotes and comments
    "hidden_triggers",  # the server may have triggers that it does not list for this user
)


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
