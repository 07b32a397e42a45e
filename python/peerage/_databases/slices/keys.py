"""Reads from PostgreSQL's catalog which tables have slices, and spells the values of their keys.

Schemas are not told apart. So a name has only the keys that all its tables have, and none if one of them has none.
"""

from __future__ import annotations

import collections
import re
import uuid
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from ..catalog.facts import Rows
from ..catalog.postgresql import FIRST_OWN_OID

VALUES_MAX = 256        # the most values of one key in a statement or commit; more count as unknown

Values = frozenset[str] | None      # the values of one key, or None if they are unknown

# The pattern searches the table's privileges for a role that has DELETE (d) without UPDATE (w), and so may not lock
# rows.
TABLES = f"""SELECT oid::int8, relname::text, relnatts::int, coalesce(relacl::text !~ '=[^w/]*d[^/]*/', true)
             FROM pg_catalog.pg_class WHERE oid >= {FIRST_OWN_OID} AND relkind IN ('r', 'p', 'f', 'm', 'v')"""
# A trigger or rule may write other values than a statement has. Under a policy or a column's privileges, reading the
# keys of a written row may fail. Other kinds of storage may lack the versions of rows.
OBSTACLES = f"""SELECT oid::int8, CASE WHEN relrowsecurity THEN 'row policies' WHEN relkind = 'p' THEN 'partitions'
                                       ELSE 'rules or another kind of storage' END
                FROM pg_catalog.pg_class WHERE oid >= {FIRST_OWN_OID} AND relkind IN ('r', 'p', 'f', 'm', 'v')
                AND (relrowsecurity OR relhasrules OR relkind <> 'r' OR relam NOT IN (0, 2))
                UNION SELECT tgrelid::int8, 'triggers' FROM pg_catalog.pg_trigger WHERE NOT tgisinternal
                UNION SELECT unnest(ARRAY[inhparent, inhrelid])::int8, 'partitions' FROM pg_catalog.pg_inherits
                UNION SELECT attrelid::int8, 'column privileges' FROM pg_catalog.pg_attribute
                      WHERE attrelid >= {FIRST_OWN_OID} AND attacl IS NOT NULL AND NOT attisdropped"""
COLUMNS = f"""SELECT attrelid::int8, attnum::int, attname::text, atttypid = 'uuid'::regtype, attgenerated <> ''
              FROM pg_catalog.pg_attribute WHERE attrelid >= {FIRST_OWN_OID} AND attnum > 0
              AND atttypid = ANY ('{{int2, int4, int8, uuid}}'::regtype[])"""
CONSTRAINTS = f"""SELECT conrelid::int8, unnest(conkey)::int, confrelid::int8,
                         contype = 'p' AND cardinality(conkey) = 1 AND NOT condeferrable
                  FROM pg_catalog.pg_constraint WHERE conrelid >= {FIRST_OWN_OID} AND contype IN ('p', 'f')"""

NO_KEY = "it has no integer or UUID column in a primary or foreign key"

_PLAIN_NAME = re.compile(r"[A-Za-z0-9_]{1,62}")     # it needs no escapes, and PostgreSQL has not cut it
_INTEGER = re.compile(r"-?[0-9]{1,19}")
_UUID = re.compile(r"[0-9a-fA-F]{8}(-?[0-9a-fA-F]{4}){4}[0-9a-fA-F]{8}")


class Key(NamedTuple):
    """Describes a column that cuts its table into slices."""

    is_uuid: bool
    position: int       # among all columns that the table has ever had, from 1

    def values_of(self, given: Iterable[object]) -> Values:
        """Return what a driver gets or returns, in the one spelling that all equal values have."""
        found = set()
        for value in given:
            if value is None:       # NULL is equal to nothing
                continue
            if (spelled := self._spell(value)) is None:
                return None
            found.add(spelled)
            if len(found) > VALUES_MAX:
                return None
        return frozenset(found)

    def _spell(self, value: object) -> str | None:
        if self.is_uuid:
            if isinstance(value, uuid.UUID):
                return value.hex
            return value.replace("-", "").lower() if type(value) is str and _UUID.fullmatch(value) else None
        if type(value) is str and _INTEGER.fullmatch(value):
            value = int(value)
        is_integer = isinstance(value, int) and type(value) is not bool and value.bit_length() < 64
        return int.__repr__(value) if is_integer else None      # a subclass, such as an enum, may have another text


class Table(NamedTuple):
    """Describes the tables of one name."""

    name: str
    keys: Mapping[str, Key]     # by their columns
    obstacle: str = ""          # why the table has no keys
    primary: str | None = None  # the key that is unique by itself
    candidates: frozenset[str] = frozenset()    # the columns that are keys, or that a migration could make keys
    width: int = 0              # how many columns it has ever had
    may_lock: bool = False      # each role that may delete its rows may lock them too
    is_referenced: bool = False     # a foreign key refers to it


def union(*parts: Values) -> Values:
    found: set[str] = set()
    for part in parts:
        if part is None:
            return None
        found |= part
    return frozenset(found) if len(found) <= VALUES_MAX else None


def read_tables(rows: Rows) -> dict[str, Table]:
    """Return all tables by their names in lower case. Python joins the queries, as in catalog/postgresql.py."""
    constrained: dict[tuple[int, int], bool] = {}       # whether each column of a constraint is unique by itself
    referenced = set()
    for oid, position, parent, is_primary in rows(CONSTRAINTS):
        constrained[oid, position] = is_primary or constrained.get((oid, position), False)
        referenced.add(parent)
    columns = collections.defaultdict(list)
    for oid, position, column, is_uuid, is_generated in rows(COLUMNS):
        if _PLAIN_NAME.fullmatch(column) and not is_generated:
            columns[oid].append((column, Key(is_uuid, position)))
    obstacles = {oid: f"it has {what}" for oid, what in sorted(rows(OBSTACLES))}
    tables: dict[str, Table] = {}
    for oid, name, width, may_lock in rows(TABLES):
        obstacle = obstacles.get(oid, "" if _PLAIN_NAME.fullmatch(name) else "its name is no plain word")
        keys = {column: key for column, key in columns[oid] if (oid, key.position) in constrained and not obstacle}
        primary = next((column for column, key in keys.items() if constrained[oid, key.position]), None)
        table = Table(name.casefold(), keys, obstacle, primary, frozenset(column for column, _ in columns[oid]), width,
                      may_lock, oid in referenced)
        tables[table.name] = _merged(tables[table.name], table) if table.name in tables else table
    return tables


def _merged(one: Table, other: Table) -> Table:
    keys = {column: max(key, same) for column, key in one.keys.items()
            if (same := other.keys.get(column)) is not None and same.is_uuid == key.is_uuid}
    primary = one.primary if one.primary == other.primary and one.primary in keys else None
    return Table(one.name, keys, one.obstacle or other.obstacle, primary, one.candidates | other.candidates,
                 max(one.width, other.width), one.may_lock and other.may_lock, one.is_referenced or other.is_referenced)
