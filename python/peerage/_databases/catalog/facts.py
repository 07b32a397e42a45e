"""Reads the facts of a catalog (catalog.py) from PostgreSQL, MariaDB, MySQL or SQLite.

The queries run on a connection of the application. They lock none of its tables, and a failure leaves its transaction
as it was.
"""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Mapping
from typing import Any

from ..drivers import Driver
from . import postgresql
from .touched_tables import Fact

_OWN = "NOT IN ('mysql', 'information_schema', 'performance_schema', 'sys')"
# These are not one UNION, whose parts would need the same collation.
MYSQL = (
    "SELECT DISTINCT 'table', table_name, '' FROM information_schema.tables "
    f"WHERE table_schema {_OWN} AND table_type <> 'VIEW'",
    "SELECT 'replica', '', '' FROM dual WHERE CAST(@@read_only AS CHAR) NOT IN ('0', 'OFF')",
    "SELECT DISTINCT 'view', table_name, NULLIF(REPLACE(view_definition, CONCAT('`', table_schema, '`.'), ''), '') "
    f"FROM information_schema.views WHERE table_schema {_OWN}",
    *(f"SELECT DISTINCT 'on_{verb}', referenced_table_name, table_name FROM information_schema.referential_constraints "
      f"WHERE {verb}_rule NOT IN ('RESTRICT', 'NO ACTION')" for verb in ("update", "delete")),
    "SELECT DISTINCT 'trigger', event_object_table, action_statement FROM information_schema.triggers "
    f"WHERE trigger_schema {_OWN}",
)
MYSQL_ROUTINES = ("SELECT DISTINCT 'routine', routine_name, routine_definition FROM information_schema.routines "
                  f"WHERE routine_schema {_OWN}")
ER_NO_SUCH_TABLE = 1146

# A virtual table may read another one, and a table with ON CONFLICT REPLACE deletes rows at any write.
SQLITE = """
WITH own AS (SELECT type, tbl_name AS name, sql FROM "{name}".sqlite_master)
SELECT type, name, CASE type WHEN 'table' THEN '' ELSE substr(sql, length('CREATE ' || type) + 1) END AS text
FROM own WHERE type <> 'index'
UNION SELECT 'policy', name, sql FROM own WHERE sql LIKE 'CREATE VIRTUAL TABLE%'
UNION SELECT 'trigger', name, 'delete ' || name FROM own WHERE type = 'table' AND sql LIKE '%conflict%replace%'
UNION SELECT 'on_delete', k."table", name FROM own, pragma_foreign_key_list(name, '{text}') k
      WHERE type = 'table' AND on_delete NOT IN ('RESTRICT', 'NO ACTION')
UNION SELECT 'on_update', k."table", name FROM own, pragma_foreign_key_list(name, '{text}') k
      WHERE type = 'table' AND on_update NOT IN ('RESTRICT', 'NO ACTION')
"""

SAVEPOINT = "peerage_catalog"


def read_facts(driver: Driver, *, is_in_transaction: bool) -> list[Fact]:
    """Return the facts of a connection's database. Raise whatever the driver raises."""
    with contextlib.closing(driver.cursor()) as cursor:
        if driver.database == "postgresql":
            return _in_savepoint(cursor) if is_in_transaction else _of_postgresql(cursor)
        if driver.database in ("mysql", "mariadb"):
            return [fact for query in MYSQL for fact in _rows(cursor, query)] + _mysql_routines(cursor)
        if driver.database == "sqlite":
            queries = [SQLITE.format(name=name.replace('"', '""'), text=name.replace("'", "''"))
                       for _, name, _ in _rows(cursor, "PRAGMA database_list")]
            return [fact for query in queries for fact in _rows(cursor, query)]
    raise NotImplementedError(f"only PostgreSQL, MariaDB, MySQL and SQLite are supported, and not {driver.database}")


def _of_postgresql(cursor: Any) -> list[Fact]:
    return list(postgresql.read_facts(functools.partial(_rows, cursor)))


def _in_savepoint(cursor: Any) -> list[Fact]:
    """Read PostgreSQL's facts so that an error, such as a timeout, does not abort the transaction."""
    cursor.execute(f"SAVEPOINT {SAVEPOINT}")
    try:
        return _of_postgresql(cursor)
    except Exception:
        cursor.execute(f"ROLLBACK TO SAVEPOINT {SAVEPOINT}")
        raise
    finally:
        with contextlib.suppress(Exception):        # after an interruption, which must reach the application
            cursor.execute(f"RELEASE SAVEPOINT {SAVEPOINT}")


def _mysql_routines(cursor: Any) -> list[Fact]:
    try:
        return _rows(cursor, MYSQL_ROUTINES)
    except Exception as error:
        if ER_NO_SUCH_TABLE not in error.args[:1]:      # a server without system tables has no routines
            raise
        return []


def _rows(cursor: Any, query: str) -> list[Any]:
    """Return a query's rows as tuples of text, whatever the application has made its driver return."""
    cursor.execute(query)
    rows = [tuple(row.values() if isinstance(row, Mapping) else row) for row in cursor.fetchall()]
    return [tuple(value.decode() if isinstance(value, (bytes, bytearray)) else value for value in row) for row in rows]
