"""Reads the facts of PostgreSQL's catalog.

Each query scans one system table, and Python joins the results. The server has no statistics for a schema that was just
made, and its own join took 10 s for 5,000 tables. What views, rules, policies and parsed routines use comes from
pg_depend, because `pg_get_viewdef` and its like would lock their tables until the application commits.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

from ..sql.names import words_of
from .facts import TEMPORARY, Fact, Rows, schema_facts

FIRST_OWN_OID = 16384  # objects with smaller OIDs are built into PostgreSQL
# The text of a fact is later scanned as SQL. Putting these verbs before a table's name makes that scan conclude that
# the rule or routine may write the table in any way.
VERBS = "update delete "
ACTIONS = "c", "n", "d"  # pg_constraint's codes for the foreign-key actions CASCADE, SET NULL and SET DEFAULT

RELATIONS = f"""SELECT oid::int8, relname::text, relkind::text,
                       CASE WHEN relpersistence <> 't' THEN relnamespace::regnamespace::text END AS schema_name
                FROM pg_catalog.pg_class
                WHERE oid >= {FIRST_OWN_OID} AND relkind IN ('r', 'p', 'f', 'm', 'v')"""
# A routine with BEGIN ATOMIC is stored as a parse tree in `prosqlbody`, where the command types 2 to 5 are writes.
# PostgreSQL 13 and older lack that column, so it is read through `to_jsonb`.
ROUTINES = f"""SELECT p.oid::int8, proname::text, provolatile = 'v' AS is_volatile, provolatile = 'i' AS is_pure,
                      lanname IN ('c', 'internal') AS is_in_c, 'text'::regtype = ANY (proargtypes) AS takes_text,
                      CASE WHEN lanname IN ('sql', 'plpgsql') THEN prosrc END AS body,
                      CASE WHEN prosrc = '' THEN to_jsonb(p) ->> 'prosqlbody' ~ ':commandType [2-5]' END AS writes,
                      CASE WHEN prosrc = '' THEN (SELECT string_agg(id[1]::oid::regproc::text, ' ') FROM regexp_matches(
                          to_jsonb(p) ->> 'prosqlbody', 'funcid ([0-9]+)', 'g') AS id) END AS calls
               FROM pg_catalog.pg_proc p JOIN pg_catalog.pg_language l ON l.oid = prolang
               WHERE p.oid >= {FIRST_OWN_OID}"""
EXTENSION_ROUTINES = """SELECT objid::int8 FROM pg_catalog.pg_depend
                        WHERE classid = 'pg_proc'::regclass AND deptype = 'e'"""
_TREES = f"""(SELECT 'pg_rewrite', oid, ev_action::text FROM pg_catalog.pg_rewrite WHERE oid >= {FIRST_OWN_OID}
              UNION ALL SELECT 'pg_policy', oid, polqual::text FROM pg_catalog.pg_policy
              UNION ALL SELECT 'pg_proc', oid, to_jsonb(p) ->> 'prosqlbody' FROM pg_catalog.pg_proc p
              WHERE oid >= {FIRST_OWN_OID} AND prosrc = '') AS trees (system_table, oid, tree)"""
# This query finds the parse trees with a clause such as FOR UPDATE, or with an advisory lock. pg_depend shows neither.
LOCKING = f"""SELECT system_table, oid::int8 FROM {_TREES}
              WHERE tree ~ (SELECT ':hasForUpdate true|:funcid (' || string_agg(oid::text, '|') || ') '
                            FROM pg_catalog.pg_proc WHERE proname ~ '^pg_(try_)?advisory_(xact_)?lock')"""
ANY_LOCK = "pg_advisory_xact_lock()"  # the text of their facts, which is scanned as a lock and names no table
_OF_CATALOG = "(^|[.])_?pg_[^.]*$|_description$"  # matches a function's name, with or without its schema
# This query finds the trees that use a table or function of the system catalog, which pg_depend does not show either.
READING_CATALOG = f"""SELECT system_table, oid::int8 FROM {_TREES}
                      WHERE EXISTS (SELECT FROM regexp_matches(tree, ':(rel|func)id ([0-9]+)', 'g') AS used
                                    WHERE used[2]::int8 BETWEEN 1 AND {FIRST_OWN_OID - 1}
                                    AND (used[1] = 'rel' OR used[2]::oid::regproc::text ~ '{_OF_CATALOG}'))"""
ANY_CATALOG = "pg_catalog"  # the text of their facts
# This query finds the string constants in the stored parse trees of views, rules, policies and routines. A tree lists
# the bytes of each constant as decimal numbers, of which the first four give its length. The type OIDs 25, 705 and 1043
# are text, unknown and varchar.
STRINGS = f"""SELECT DISTINCT system_table, oid::int8, substring(constant FROM '[[]([-0-9 ]*)')
              FROM {_TREES}, unnest(string_to_array(tree, ':consttype ')) AS constant
              WHERE split_part(constant, ' ', 1) IN ('25', '705', '1043')
              AND strpos(split_part(constant, '}}', 1), ':constisnull false') > 0"""
# This query lists the rules, policies and column defaults. Each row has the object's system table and OID, the OID of
# the table that it belongs to, and its kind.
PARTS = f"""SELECT 'pg_rewrite', oid::int8, ev_class::int8, CASE ev_type WHEN '1' THEN 'view' ELSE 'rule' END
            FROM pg_catalog.pg_rewrite WHERE oid >= {FIRST_OWN_OID}
            UNION ALL SELECT 'pg_policy', oid::int8, polrelid::int8, 'policy' FROM pg_catalog.pg_policy
            UNION ALL SELECT 'pg_attrdef', oid::int8, adrelid::int8, 'default' FROM pg_catalog.pg_attrdef"""
# A generated column depends on the columns from which it is computed. It reaches no other row, so that is left out.
USES = f"""SELECT DISTINCT classid::regclass::text, objid::int8, refclassid = 'pg_proc'::regclass, refobjid::int8
           FROM pg_catalog.pg_depend WHERE objid >= {FIRST_OWN_OID} AND deptype = 'n'
           AND refclassid IN ('pg_class'::regclass, 'pg_proc'::regclass)
           AND NOT (classid = 'pg_attrdef'::regclass AND refobjsubid > 0)
           AND classid = ANY ('{{pg_rewrite, pg_policy, pg_attrdef, pg_proc}}'::regclass[])"""
TRIGGERS = f"SELECT tgrelid::int8, tgfoid::int8 FROM pg_catalog.pg_trigger WHERE tgfoid >= {FIRST_OWN_OID}"
PARTITIONS = "SELECT inhparent::int8, inhrelid::int8 FROM pg_catalog.pg_inherits"
KEYS = """SELECT confrelid::int8, conrelid::int8, confupdtype::text, confdeltype::text FROM pg_catalog.pg_constraint
          WHERE contype = 'f'"""

_QUERY = re.compile(r"\b(?:select|table)\b", re.IGNORECASE)
# EXECUTE, and the built-in functions that take a query or the name of a table.
_RUNS_TEXT = re.compile(r"\b(?:execute|ts_stat|ts_rewrite|\w+_to_xml\w*)\b", re.IGNORECASE)


class _Routine(NamedTuple):
    """Holds a row of ROUTINES."""

    oid: int
    name: str
    is_volatile: bool
    is_pure: bool
    is_in_c: bool
    takes_text: bool
    body: str | None  # None if it is not in SQL, and empty if it is stored as a parse tree
    writes: bool | None  # whether the parse tree has a write
    calls: str | None  # the names of the functions in the parse tree


def read_facts(rows: Rows) -> list[Fact]:
    found = rows(RELATIONS)
    relations = {oid: name for oid, name, *_ in found}
    facts: set[Fact] = {("view" if kind == "v" else "table", name, "") for _, name, kind, _ in found}
    facts.update(schema_facts(((schema or TEMPORARY).strip('"'), name) for _, name, _, schema in found))
    facts.add(("dialect", "postgresql", ""))
    listed = [_Routine(*row) for row in rows(ROUTINES)]
    routines = _add_routines(rows, listed, facts)
    views = {oid for oid, _, kind, _ in found if kind == "v"}
    facts.update(_uses(rows, relations, routines, views, _text_runners(listed)))
    facts.update(
        ("trigger", relations[table], f"{routines[routine][1]}()")
        for table, routine in rows(TRIGGERS)
        if table in relations and routine in routines
    )
    facts.update(
        ("partition", relations[parent], relations[child])
        for parent, child in rows(PARTITIONS)
        if parent in relations and child in relations
    )
    for parent, child, on_update, on_delete in rows(KEYS):
        kinds = ["reference"]
        if on_update in ACTIONS:
            kinds.append("on_update")
        if on_delete in ACTIONS:
            kinds.append("on_delete")
        if parent in relations and child in relations:
            facts.update((kind, relations[parent], relations[child]) for kind in kinds)
    return list(facts)


def _add_routines(rows: Rows, listed: list[_Routine], facts: set[Fact]) -> dict[int, tuple[str, str, str]]:
    """Add the facts of all routines to `facts`.

    Return, by OID, each routine that is not written in C: its kind, its name, and VERBS if its parsed body writes."""
    of_extensions = {oid for (oid,) in rows(EXTENSION_ROUTINES)}
    routines = {}
    declared = set()
    own = set()
    for oid, name, is_volatile, _, is_in_c, takes_text, body, writes, _ in listed:
        if oid not in of_extensions:
            own.add(name)
        elif not is_volatile:
            declared.add(name)
        if not is_in_c:
            routines[oid] = "routine" if is_volatile else "reader", name, VERBS if writes else ""
            facts.add((routines[oid][0], name, body))
        elif is_volatile and takes_text:
            facts.add(("runs_text", name, ""))
    # A query's text does not show which overload of a routine it calls. So if an extension declares one overload STABLE
    # or IMMUTABLE, all count as writing nothing, unless the application has a routine of the same name.
    facts.update(("query_safe", name, "") for _, name, _ in routines.values() if name in declared and name not in own)
    return routines


def _text_runners(listed: list[_Routine]) -> set[int]:
    """Return the OIDs of the routines that may use a string as SQL, by themselves or through other routines."""
    callers: dict[str, list[_Routine]] = {}  # by each word of their code
    waiting = []
    found = set()
    for routine in listed:
        code = routine.body or routine.calls or ""
        if routine.is_in_c:
            is_opaque = routine.takes_text and not routine.is_pure
        else:
            is_opaque = routine.body is None
        if is_opaque or _RUNS_TEXT.search(code):
            waiting.append(routine)
        else:
            for word in set(words_of(code.casefold())):
                callers.setdefault(word, []).append(routine)
    while waiting:
        routine = waiting.pop()
        found.add(routine.oid)
        waiting += callers.pop(max(words_of(routine.name.casefold()), key=len, default=""), ())
    return found


def _uses(
    rows: Rows, relations: dict[int, str], routines: dict[int, tuple[str, str, str]], views: set[int], runners: set[int]
) -> Iterator[Fact]:
    """Yield a fact for each relation, routine, lock or string in a view, rule, policy, default or parsed routine."""
    users = {("pg_proc", oid): routine for oid, routine in routines.items()}
    for system_table, oid, table, role in rows(PARTS):
        # The query of a materialized view is skipped, because reading that view reads only its own stored rows.
        if table in relations and (role != "view" or table in views):
            kind = role if role in ("view", "policy") else "trigger"
            users[system_table, oid] = kind, relations[table], VERBS if role == "rule" else ""
    for query, text in (LOCKING, ANY_LOCK), (READING_CATALOG, ANY_CATALOG):
        for system_table, oid in rows(query):
            if (user := users.get((system_table, oid))) is not None:
                kind, name, _ = user
                yield kind, name, text
    uses = rows(USES)
    for system_table, oid, is_routine, used in uses:
        user = users.get((system_table, oid))
        if user is not None and used in (routines if is_routine else relations):
            kind, name, verbs = user
            yield kind, name, f"{routines[used][1]}()" if is_routine else verbs + relations[used]
    strings = [((system_table, oid), _text_of(numbers)) for system_table, oid, numbers in rows(STRINGS)]
    # Most strings are plain values, as in kind = 'comment', and must not count as names of tables. The strings of an
    # object count only if one of them looks like a query, or if the object calls one of the `runners`.
    may_run = {(system_table, oid) for system_table, oid, is_routine, used in uses if is_routine and used in runners}
    may_run.update(owner for owner, text in strings if _QUERY.search(text))
    for owner, text in strings:
        if owner not in may_run or (user := users.get(owner)) is None:
            continue
        kind, name, _ = user
        # A policy's strings mostly name settings, such as 'app.tenant', so there only a string with SELECT counts. A
        # view's strings become facts of the kind "policy", which affect only reads, because a write to the view does
        # not reach the tables that they name.
        if kind != "policy" or "select" in text.lower():
            yield "policy" if kind == "view" else kind, name, "'" + text.replace("'", "''") + "'"


def _text_of(numbers: str) -> str:
    """Decode a string constant from the list of decimal bytes that a parse tree has for it."""
    return bytes(int(number) & 0xFF for number in numbers.split()[4:]).decode(errors="replace")
