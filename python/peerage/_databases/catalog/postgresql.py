"""Reads the facts of PostgreSQL's catalog.

Each query scans one system table, and Python joins them. The server has no statistics of a schema that was just made,
and took 10 s to join them for 5,000 tables. Views, rules, policies and parsed routines come from pg_depend, because
`pg_get_viewdef` and its like would lock their tables until the commit.
"""

from __future__ import annotations

from collections.abc import Iterator

from .fact_kinds import Fact, Rows

FIRST_OWN_OID = 16384       # smaller ones belong to the system
VERBS = "update delete "    # in front of a name, they say that an object may write it in any way
ACTIONS = "c", "n", "d"     # of a foreign key: CASCADE, SET NULL and SET DEFAULT

RELATIONS = f"""SELECT oid::int8, relname::text, relkind::text FROM pg_catalog.pg_class
                WHERE oid >= {FIRST_OWN_OID} AND relkind IN ('r', 'p', 'f', 'm', 'v')"""
# A body in another language can't be read. A parsed one has no text, and the type of a command shows that it writes.
ROUTINES = f"""SELECT p.oid::int8, proname::text, provolatile = 'v',
                      CASE WHEN lanname IN ('sql', 'plpgsql') THEN prosrc END,
                      CASE WHEN prosrc = '' THEN to_jsonb(p) ->> 'prosqlbody' ~ ':commandType [2-5]' END
               FROM pg_catalog.pg_proc p JOIN pg_catalog.pg_language l ON l.oid = prolang
               WHERE p.oid >= {FIRST_OWN_OID} AND lanname NOT IN ('c', 'internal')"""
# The rules, policies and defaults, each with its table, and with what it is to that table.
PARTS = f"""SELECT 'pg_rewrite', oid::int8, ev_class::int8, CASE ev_type WHEN '1' THEN 'view' ELSE 'rule' END
            FROM pg_catalog.pg_rewrite WHERE oid >= {FIRST_OWN_OID}
            UNION ALL SELECT 'pg_policy', oid::int8, polrelid::int8, 'policy' FROM pg_catalog.pg_policy
            UNION ALL SELECT 'pg_attrdef', oid::int8, adrelid::int8, 'default' FROM pg_catalog.pg_attrdef"""
USES = f"""SELECT DISTINCT classid::regclass::text, objid::int8, refclassid = 'pg_proc'::regclass, refobjid::int8
           FROM pg_catalog.pg_depend WHERE objid >= {FIRST_OWN_OID} AND deptype = 'n'
           AND refclassid IN ('pg_class'::regclass, 'pg_proc'::regclass)
           AND classid = ANY ('{{pg_rewrite, pg_policy, pg_attrdef, pg_proc}}'::regclass[])"""
TRIGGERS = f"SELECT tgrelid::int8, tgfoid::int8 FROM pg_catalog.pg_trigger WHERE tgfoid >= {FIRST_OWN_OID}"
PARTITIONS = "SELECT inhparent::int8, inhrelid::int8 FROM pg_catalog.pg_inherits"
KEYS = """SELECT confrelid::int8, conrelid::int8, confupdtype::text, confdeltype::text FROM pg_catalog.pg_constraint
          WHERE contype = 'f'"""


def read_facts(rows: Rows) -> list[Fact]:
    found = rows(RELATIONS)
    relations = {oid: name for oid, name, _ in found}
    facts: set[Fact] = {("view" if kind == "v" else "table", name, "") for _, name, kind in found}
    facts.update(("replica", "", "") for is_replica, in rows("SELECT pg_catalog.pg_is_in_recovery()") if is_replica)
    routines = {}
    for oid, name, is_volatile, body, writes in rows(ROUTINES):
        routines[oid] = "routine" if is_volatile else "reader", name, VERBS if writes else ""
        facts.add((routines[oid][0], name, body))
    facts.update(_uses(rows, relations, routines, views={oid for oid, _, kind in found if kind == "v"}))
    facts.update(("trigger", relations[table], f"{routines[routine][1]}()") for table, routine in rows(TRIGGERS)
                 if table in relations and routine in routines)
    facts.update(("partition", relations[parent], relations[child]) for parent, child in rows(PARTITIONS)
                 if parent in relations and child in relations)
    for parent, child, on_update, on_delete in rows(KEYS):
        kinds = ["reference", *["on_update"] * (on_update in ACTIONS), *["on_delete"] * (on_delete in ACTIONS)]
        if parent in relations and child in relations:
            facts.update((kind, relations[parent], relations[child]) for kind in kinds)
    return list(facts)


def _uses(rows: Rows, relations: dict[int, str], routines: dict[int, tuple[str, str, str]],
          views: set[int]) -> Iterator[Fact]:
    """Yield a fact for each table, view or routine that a view, rule, policy, default or parsed routine uses."""
    users = {("pg_proc", oid): routine for oid, routine in routines.items()}
    for system_table, oid, table, role in rows(PARTS):
        if table in relations and (role != "view" or table in views):       # a materialized view has its own rows
            kind = role if role in ("view", "policy") else "trigger"
            users[system_table, oid] = kind, relations[table], VERBS if role == "rule" else ""
    for system_table, oid, is_routine, used in rows(USES):
        if (user := users.get((system_table, oid))) is not None and used in (routines if is_routine else relations):
            kind, name, verbs = user
            yield kind, name, f"{routines[used][1]}()" if is_routine else verbs + relations[used]
