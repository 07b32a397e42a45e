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
INDEXES = f"""SELECT indrelid::int8, attname::text
              FROM pg_catalog.pg_index JOIN pg_catalog.pg_attribute ON attrelid = indrelid AND attnum = indkey[0]
              JOIN pg_catalog.pg_class class ON class.oid = indexrelid JOIN pg_catalog.pg_am am ON am.oid = relam
              WHERE indrelid >= {FIRST_OWN_OID} AND indisvalid AND indpred IS NULL AND amname = 'btree'"""


@dataclasses.dataclass(frozen=True)
class Statistics:
    """Describes the size and indexes of a table. All compare equal, because new figures are no change of the schema."""

    rows: int = dataclasses.field(default=1, compare=False)
    # For each column of a foreign key, the number of rows in the table that it refers to.
    referenced_rows: Mapping[str, int] = dataclasses.field(default_factory=dict, compare=False)
    # The columns with which a B-tree index over all rows begins.
    indexed: frozenset[str] = dataclasses.field(default=frozenset(), compare=False)

    def merged(self, other: Statistics) -> Statistics:
        """Combine the tables of one name in two schemas: the larger one's sizes, and the indexes that both have."""
        larger = self if self.rows >= other.rows else other
        return Statistics(larger.rows, larger.referenced_rows, self.indexed & other.indexed)


def read_statistics(rows: Rows) -> dict[int, Statistics]:
    """Query the catalog through `rows`, and return the statistics of each table by its oid."""
    sizes: dict[int, int] = dict(rows(SIZES))
    referenced: dict[int, dict[str, int]] = collections.defaultdict(dict)
    for oid, column, parent in rows(REFERENCES):
        size = sizes.get(parent, 1)     # a tenant's id may be part of several foreign keys, and the smallest one counts
        referenced[oid][column] = min(size, referenced[oid].get(column, size))
    indexed = collections.defaultdict(set)
    for oid, column in rows(INDEXES):
        indexed[oid].add(column)
    return {oid: Statistics(size, referenced[oid], frozenset(indexed[oid])) for oid, size in sizes.items()}
