"""Reads the catalog of MySQL or MariaDB."""

from __future__ import annotations

from .fact_kinds import Fact, Rows

_OWN = "NOT IN ('mysql', 'information_schema', 'performance_schema', 'sys')"
# These are not one UNION, whose parts would need the same collation.
QUERIES = (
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
ROUTINES = ("SELECT DISTINCT 'routine', routine_name, routine_definition FROM information_schema.routines "
            f"WHERE routine_schema {_OWN}")
ER_NO_SUCH_TABLE = 1146


def read_facts(rows: Rows) -> list[Fact]:
    facts = [fact for query in QUERIES for fact in rows(query)]
    try:
        return facts + rows(ROUTINES)
    except Exception as error:
        if ER_NO_SUCH_TABLE not in error.args[:1]:      # a server without system tables has no routines
            raise
        return facts
