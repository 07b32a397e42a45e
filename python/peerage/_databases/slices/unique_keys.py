"""Reads the primary and unique keys of each table from PostgreSQL's catalog, whatever the types of their columns.

A WHERE that gives a value for each column of such a key finds at most one row, and finds it by an index.
"""

from __future__ import annotations

import collections
from typing import NamedTuple

from ..catalog.facts import Rows
from ..catalog.postgresql import FIRST_OWN_OID

UniqueKey = tuple[tuple[str, str], ...]  # the name and the type of each column

# Each row has a table, an index, and one column of that. The column is NULL if it is an expression, or if the index has
# another collation, because `=` can't use the index then. LIMIT makes the server look up each column by itself, which
# is fast also without statistics. The last value says whether the index has the operator class of the column's type.
COLUMNS = f"""SELECT indrelid::int8, indexrelid::int8, attname::text, atttypid::regtype::text,
                     (SELECT collname::text FROM pg_catalog.pg_collation WHERE oid = sorting),
                     (SELECT opcdefault AND opcintype = CASE WHEN atttypid = 'varchar'::regtype THEN 'text'::regtype
                                                             ELSE atttypid END AS has_own_class
                      FROM pg_catalog.pg_opclass WHERE oid = class)
              FROM pg_catalog.pg_index
              CROSS JOIN unnest(indkey::int2[], indcollation::oid[], indclass::oid[]) AS part (number, sorting, class)
              LEFT JOIN LATERAL (SELECT attname, atttypid FROM pg_catalog.pg_attribute WHERE attrelid = indrelid
                                 AND attnum = number AND attcollation = sorting LIMIT 1) AS found ON true
              WHERE indrelid >= {FIRST_OWN_OID} AND indisunique AND indimmediate AND indisvalid AND indpred IS NULL
              AND sorting IS NOT NULL"""


class Part(NamedTuple):
    """Describes one column of a unique key."""

    column: str
    kind: str
    collation: str


class UniqueKeys(NamedTuple):
    all: set[UniqueKey]
    # These tell values apart exactly as `=` does. An index with text_ops on a citext column does not.
    searchable: set[tuple[Part, ...]]


def read_unique_keys(rows: Rows) -> collections.defaultdict[int, UniqueKeys]:
    """Query the catalog through `rows`, and return the keys by the OID of their table."""
    indexes = collections.defaultdict(list)
    odd = set()
    for table, index, name, kind, collation, has_own_class in rows(COLUMNS):
        indexes[table, index].append(Part(name, kind, collation or ""))
        if not has_own_class:
            odd.add(index)
    keys = collections.defaultdict[int, UniqueKeys](lambda: UniqueKeys(set(), set()))
    for (table, index), parts in indexes.items():
        if all(part.column for part in parts):
            parts.sort()
            keys[table].all.add(tuple((part.column, part.kind) for part in parts))
            if index not in odd:
                keys[table].searchable.add(tuple(parts))
    return keys
