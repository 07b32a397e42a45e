"""Reads the sizes and indexes of tables from PostgreSQL's catalog. They decide hits and costs, but never an answer."""

from __future__ import annotations

import collections
import dataclasses
from collections.abc import Mapping

from ..catalog.facts import Rows
from ..catalog.postgresql import FIRST_OWN_OID

# A table that has never been analyzed counts as one row.
SIZES = f"""SELECT oid::int8, greatest(reltuples, 1)::int8 FROM pg_catalog.pg_class
            WHERE oid >= {FIRST_OWN_OID} AND relkind IN ('r', 'p')"""
REFERENCES = f"""SELECT conrelid::int8, attname::text, confrelid::int8 FROM pg_catalog.pg_constraint
                 JOIN pg_catalog.pg_attribute ON attrelid = conrelid AND attnum = ANY (conkey)
                 WHERE conrelid >= {FIRST_OWN_OID} AND contype = 'f'"""
# A part of a composite primary key may refer to no table, and autovacuum analyzes no tiny or partitioned table. So this
# reads how many different values ANALYZE has seen in the tables with such keys. A negative number is a share of the
# rows. The view pg_stats is slow, so it is asked only for the largest table of each name, which OFFSET enforces.
SAMPLES = f"""SELECT conrelid::int8, attname::text, greatest(n_distinct, -n_distinct * reltuples)::int8
              FROM (SELECT DISTINCT ON (own.relname) conrelid, own.relname, own.relnamespace, own.reltuples
                    FROM pg_catalog.pg_constraint JOIN pg_catalog.pg_class own ON own.oid = conrelid
                    LEFT JOIN pg_catalog.pg_class parent ON parent.oid = confrelid
                    WHERE conrelid >= {FIRST_OWN_OID} AND own.reltuples > 0
                    AND (contype = 'p' AND cardinality(conkey) > 1 OR parent.reltuples <= 0 OR parent.relkind = 'p')
                    ORDER BY own.relname, own.reltuples DESC) largest
              JOIN pg_catalog.pg_namespace space ON space.oid = relnamespace,
              LATERAL (SELECT attname, n_distinct FROM pg_catalog.pg_stats
                       WHERE schemaname = nspname AND tablename = relname OFFSET 0) sample"""
INDEXES = f"""SELECT indrelid::int8, attname::text
              FROM pg_catalog.pg_index JOIN pg_catalog.pg_attribute ON attrelid = indrelid AND attnum = indkey[0]
              JOIN pg_catalog.pg_class class ON class.oid = indexrelid JOIN pg_catalog.pg_am am ON am.oid = relam
              WHERE indrelid >= {FIRST_OWN_OID} AND indisvalid AND indpred IS NULL AND amname = 'btree'"""


@dataclasses.dataclass(frozen=True)
class Statistics:
    """Describes the size and indexes of a table. All compare equal, because new figures are no change of the schema."""

    rows: int = dataclasses.field(default=1, compare=False)
    # How many different values each key can have: the rows of the table that it refers to, or what ANALYZE has seen.
    values: Mapping[str, int] = dataclasses.field(default_factory=dict, compare=False)
    # The columns with which a B-tree index over all rows begins.
    indexed: frozenset[str] = dataclasses.field(default=frozenset(), compare=False)

    def merged(self, other: Statistics) -> Statistics:
        """Combine the tables of one name in two schemas: the larger sizes, and the indexes that both have."""
        larger = {column: count for column, count in other.values.items() if count > self.values.get(column, 0)}
        return Statistics(max(self.rows, other.rows), {**self.values, **larger}, self.indexed & other.indexed)


def read_statistics(rows: Rows) -> dict[int, Statistics]:
    """Query the catalog through `rows`, and return the statistics of each table by its oid."""
    sizes: dict[int, int] = dict(rows(SIZES))
    values: dict[int, dict[str, int]] = collections.defaultdict(dict)
    for oid, column, parent in rows(REFERENCES):
        size = sizes.get(parent, 1)  # a tenant's id may be part of several foreign keys, and the smallest one counts
        values[oid][column] = min(size, values[oid].get(column, size))
    for oid, column, count in rows(SAMPLES):
        values[oid][column] = max(count, values[oid].get(column, 1))
    indexed = collections.defaultdict(set)
    for oid, column in rows(INDEXES):
        indexed[oid].add(column)
    return {oid: Statistics(size, values[oid], frozenset(indexed[oid])) for oid, size in sizes.items()}
