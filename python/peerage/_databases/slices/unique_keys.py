"""Reads the primary and unique keys of each table from PostgreSQL's catalog, whatever the types of their columns.

A WHERE that gives a value for each column of such a key finds at most one row, and finds it by an index.
"""

from __future__ import annotations

import collections

from ..catalog.facts import Rows
from ..catalog.postgresql import FIRST_OWN_OID

UniqueKey = tuple[tuple[str, str], ...]  # the name and the type of each column

# Each row has a table, an index, and one column of that. The column is NULL if it is an expression, or if the index has
# another collation, because `=` can't use the index then. LIMIT makes the server look up each column by itself, which
# is fast also without statistics.
COLUMNS = f"""SELECT indrelid::int8, indexrelid::int8, attname::text, atttypid::regtype::text
              FROM pg_catalog.pg_index CROSS JOIN unnest(indkey::int2[], indcollation::oid[]) AS part (number, sorting)
              LEFT JOIN LATERAL (SELECT attname, atttypid FROM pg_catalog.pg_attribute WHERE attrelid = indrelid
                                 AND attnum = number AND attcollation = sorting LIMIT 1) AS found ON true
              WHERE indrelid >= {FIRST_OWN_OID} AND indisunique AND indimmediate AND indisvalid AND indpred IS NULL
              AND sorting IS NOT NULL"""


def read_unique_keys(rows: Rows) -> dict[int, frozenset[UniqueKey]]:
    """Query the catalog through `rows`, and return the keys by the OID of their table."""
    indexes = collections.defaultdict(list)
    for table, index, name, kind in rows(COLUMNS):
        indexes[table, index].append((name, kind))
    keys: dict[int, frozenset[UniqueKey]] = {}
    for (table, _), columns in indexes.items():
        if all(name for name, _ in columns):
            keys[table] = keys.get(table, frozenset()) | {tuple(sorted(columns))}
    return keys
