"""Reads the integer and UUID key columns of each table from PostgreSQL's catalog, and turns their values into text.

Tables of the same name in different schemas count as one table, which has only the keys that all of them share.
"""

from __future__ import annotations

import collections
import re
import uuid
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from ..catalog.facts import Rows
from ..catalog.postgresql import FIRST_OWN_OID
from .foreign_keys import ForeignKey, read_foreign_keys
from .statistics import Statistics, read_statistics
from .unique_keys import Part, UniqueKey, read_unique_keys

VALUES_MAX = 256  # if a write or commit has more values in one key column, they count as unknown
READ_VALUES_MAX = 8192  # the same for a query, whose names are not sent to all workers

Values = frozenset[str] | None  # the values of one key column, or None if they are unknown

# The fourth column is false if the table's privileges give some role DELETE (d) without UPDATE (w). PostgreSQL refuses
# SELECT ... FOR UPDATE to such a role.
TABLES = f"""SELECT oid::int8, relname::text, relnatts::int, coalesce(relacl::text !~ '=[^w/]*d[^/]*/', true),
                    pg_catalog.current_setting('log_statement') = 'mod'
             FROM pg_catalog.pg_class WHERE oid >= {FIRST_OWN_OID} AND relkind IN ('r', 'p', 'f', 'm', 'v')"""
# This finds the tables whose rows can't be followed, each with the reason. A trigger or rule may write other values
# than the statement gives. Row security or column privileges may forbid reading the keys of a written row. Storage
# other than PostgreSQL's heap may lack the columns xmin and xmax, by which returning.py finds a row's old version.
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

_PLAIN_NAME = re.compile(r"[A-Za-z0-9_]{1,62}")  # such a name needs no escaping, and was not truncated
_INTEGER = re.compile(r"-?[0-9]{1,19}")
_UUID = re.compile(r"[0-9a-fA-F]{8}(-?[0-9a-fA-F]{4}){4}[0-9a-fA-F]{8}")


class Key(NamedTuple):
    """Describes an integer or UUID column of a primary or foreign key."""

    is_uuid: bool
    position: int  # PostgreSQL's number of the column, which starts at 1 and counts dropped columns too

    def values_of(self, given: Iterable[object], limit: int = VALUES_MAX) -> Values:
        """Return values of this column as text, in which equal values are spelled alike, such as 7 and "07".

        Return None if there are too many, or if one is not recognized as an integer or UUID."""
        found = set()
        for value in given:
            if value is None:  # no `=` or IN matches a NULL
                continue
            if (spelled := self._spell(value)) is None:
                return None
            found.add(spelled)
            if len(found) > limit:
                return None
        return frozenset(found)

    def _spell(self, value: object) -> str | None:
        if self.is_uuid:
            if isinstance(value, uuid.UUID):
                return value.hex
            if type(value) is str and _UUID.fullmatch(value):
                return value.replace("-", "").lower()
            return None
        if type(value) is str and _INTEGER.fullmatch(value):
            value = int(value)
        is_integer = isinstance(value, int) and type(value) is not bool and value.bit_length() < 64
        return int.__repr__(value) if is_integer else None  # an enum member would print its name


class Table(NamedTuple):
    """Describes a table, or all tables that have this name in different schemas."""

    name: str
    keys: Mapping[str, Key]  # by column name
    obstacle: str = ""  # why the table's rows can't be followed, such as its triggers
    primary: str | None = None  # the primary key, if that is a single column among `keys`
    candidates: frozenset[str] = frozenset()  # all integer and UUID columns, which a migration could make keys
    width: int = 0  # the number of columns, including dropped ones
    may_lock: bool = False  # whether each role that may delete rows may also SELECT them FOR UPDATE
    is_referenced: bool = False  # whether a foreign key refers to this table
    statistics: Statistics = Statistics()
    unique: frozenset[UniqueKey] = frozenset()
    logs_only_writes: bool = False  # whether the server logs a statement only if its outermost verb writes
    searchable: frozenset[tuple[Part, ...]] = frozenset()  # the unique keys on which a result may rely
    foreign_keys: frozenset[ForeignKey] = frozenset()  # only those that hold for every row

    def has_constraints_of(self, earlier: Table) -> bool:
        return self.searchable >= earlier.searchable and self.foreign_keys >= earlier.foreign_keys

    def count_values(self, key: str) -> int:
        """Estimate how many different values a key can have."""
        if key == self.primary:
            return self.statistics.rows
        return self.statistics.values.get(key, 1)


def union(*parts: Values) -> Values:
    found: set[str] = set()
    for part in parts:
        if part is None:
            return None
        found |= part
    if len(found) <= VALUES_MAX:
        return frozenset(found)
    return None


def read_tables(rows: Rows) -> dict[str, Table]:
    """Query the catalog through `rows`, and return all tables by their names in lower case."""
    constrained: dict[tuple[int, int], bool] = {}  # for each column of a key: whether it alone is the primary key
    referenced = set()
    for oid, position, parent, is_primary in rows(CONSTRAINTS):
        constrained[oid, position] = is_primary or constrained.get((oid, position), False)
        referenced.add(parent)
    columns = collections.defaultdict(list)
    for oid, position, column, is_uuid, is_generated in rows(COLUMNS):
        if _PLAIN_NAME.fullmatch(column) and not is_generated:
            columns[oid].append((column, Key(is_uuid, position)))
    obstacles = {oid: f"it has {what}" for oid, what in sorted(rows(OBSTACLES))}
    statistics = read_statistics(rows)
    unique = read_unique_keys(rows)
    foreign_keys = read_foreign_keys(rows)
    tables: dict[str, Table] = {}
    for oid, name, width, may_lock, logs_only_writes in rows(TABLES):
        obstacle = obstacles.get(oid, "" if _PLAIN_NAME.fullmatch(name) else "its name is no plain word")
        keys = {column: key for column, key in columns[oid] if (oid, key.position) in constrained and not obstacle}
        primary = next((column for column, key in keys.items() if constrained[oid, key.position]), None)
        table = Table(
            name.casefold(),
            keys,
            obstacle,
            primary,
            frozenset(column for column, _ in columns[oid]),
            width,
            may_lock,
            oid in referenced,
            statistics.get(oid, Statistics()),
            frozenset(unique[oid].all),
            logs_only_writes,
            frozenset(unique[oid].searchable),
            foreign_keys.get(oid, frozenset()),
        )
        if table.name in tables:
            tables[table.name] = _merged(tables[table.name], table)
        else:
            tables[table.name] = table
    return tables


def _merged(one: Table, other: Table) -> Table:
    keys = {
        column: max(key, same)
        for column, key in one.keys.items()
        if (same := other.keys.get(column)) is not None and same.is_uuid == key.is_uuid
    }
    primary = None
    if one.primary == other.primary and one.primary in keys:
        primary = one.primary
    return Table(
        one.name,
        keys,
        one.obstacle or other.obstacle,
        primary,
        one.candidates | other.candidates,
        max(one.width, other.width),
        one.may_lock and other.may_lock,
        one.is_referenced or other.is_referenced,
        one.statistics.merged(other.statistics),
        one.unique & other.unique,
        one.logs_only_writes,
        one.searchable & other.searchable,
        one.foreign_keys & other.foreign_keys,
    )
