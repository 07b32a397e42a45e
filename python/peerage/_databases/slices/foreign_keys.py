"""Reads from PostgreSQL's catalog which foreign keys of one column hold for every row."""

from __future__ import annotations

import collections
import functools
from typing import NamedTuple

from ..catalog.facts import Rows
from ..catalog.postgresql import FIRST_OWN_OID

# Triggers enforce a foreign key, and can be disabled. Since PostgreSQL 18, a NOT NULL can be unvalidated too. LIMIT
# makes the server look up each column by itself, which is fast also without statistics.
KEYS = f"""SELECT conrelid::int8, child.attname::text, confrelid::int8, parent.attname::text,
                  child.attnotnull AND conrelid NOT IN (SELECT conrelid FROM pg_catalog.pg_constraint
                                                        WHERE contype = 'n' AND NOT convalidated)
           FROM pg_catalog.pg_constraint own,
           LATERAL (SELECT * FROM pg_catalog.pg_attribute WHERE attrelid = conrelid AND attnum = conkey[1]
                    LIMIT 1) child,
           LATERAL (SELECT * FROM pg_catalog.pg_attribute WHERE attrelid = confrelid AND attnum = confkey[1]
                    LIMIT 1) parent
           WHERE conrelid >= {FIRST_OWN_OID} AND contype = 'f' AND convalidated AND cardinality(conkey) = 1
           AND own.oid NOT IN (SELECT tgconstraint FROM pg_catalog.pg_trigger WHERE tgenabled IN ('D', 'R'))"""
RELATIONS = f"""SELECT oid::int8, relname::text, relnamespace::int8 FROM pg_catalog.pg_class
                WHERE oid >= {FIRST_OWN_OID} AND relkind IN ('r', 'p', 'f', 'm', 'v')"""


class ForeignKey(NamedTuple):
    column: str
    parent: str
    parent_column: str
    is_required: bool  # whether the column is NOT NULL


def read_foreign_keys(rows: Rows) -> dict[int, frozenset[ForeignKey]]:
    """Query the catalog through `rows`, and return the keys by the OID of their table.

    A key is left out if some search path would join its table to another table that has the parent's name."""
    names = {}
    homes = {}
    schemas: dict[str, collections.Counter[int]] = collections.defaultdict(collections.Counter)
    for oid, name, schema in rows(RELATIONS):
        names[oid] = name.casefold()
        homes[oid] = schema
        schemas[names[oid]][schema] += 1

    @functools.cache
    def is_certain(child: str, parent: str, *, share_schema: bool) -> bool:
        if schemas[parent].total() == 1:
            return True
        return share_schema and schemas[child] == schemas[parent] and max(schemas[parent].values()) == 1

    keys = collections.defaultdict(set)
    for child, column, parent, parent_column, is_required in rows(KEYS):
        are_known = child in names and parent in names
        if are_known and is_certain(names[child], names[parent], share_schema=homes[child] == homes[parent]):
            keys[child].add(ForeignKey(column, names[parent], parent_column, is_required))
    return {oid: frozenset(found) for oid, found in keys.items()}
