"""Reads the catalog of SQLite, with those of its attached databases."""

from __future__ import annotations

from .facts import TEMPORARY, Fact, Rows, schema_facts

# This query returns the facts of one database. A virtual table may read other tables, so its definition counts as a
# "policy". A table with ON CONFLICT REPLACE may delete rows at any write, so it gets a "trigger" that says so.
QUERY = """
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


def read_facts(rows: Rows) -> list[Fact]:
    facts: list[Fact] = [("dialect", "sqlite", "")]
    for _, name, _ in rows("PRAGMA database_list"):
        found = rows(QUERY.format(name=name.replace('"', '""'), text=name.replace("'", "''")))
        schema = TEMPORARY if name == "temp" else name
        facts += found + schema_facts((schema, table) for kind, table, _ in found if kind in ("table", "view"))
    return facts
