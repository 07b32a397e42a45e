"""Collects the old and new values in the key columns of written rows, for a statement and for its transaction."""

from __future__ import annotations

import collections
import itertools
import math
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import NamedTuple

from . import names
from .keys import VALUES_MAX, Table, Values, union
from .occurrences import UNKNOWN, Occurrence, plain_name


class Written:
    """Holds the values of the keys in all rows that a transaction has written."""

    def __init__(self) -> None:
        # For each table, how many of its writes have not had their key values reported yet.
        self._unexplained: collections.Counter[str] = collections.Counter()
        self._values: dict[str, tuple[Table, dict[str, Values]]] = {}

    def add_statement(self, tables: Iterable[str]) -> None:
        self._unexplained.update(tables)

    def explain(self, table: Table, values: Mapping[str, Values]) -> None:
        """Record the key values that one statement has written. The values of a missing column count as unknown."""
        known, earlier = self._values.setdefault(table.name, (table, dict.fromkeys(table.keys, frozenset())))
        if known == table:  # if the schema has changed within the transaction, the whole table is invalidated
            earlier.update({column: union(earlier[column], values.get(column)) for column in table.keys})
            self._unexplained[table.name] -= 1

    def withdraw(self, tables: Iterable[str]) -> None:
        """Record that one statement has written no row of these tables."""
        self._unexplained.subtract(tables)

    def names(self) -> dict[str, frozenset[str]]:
        """Return the names to invalidate, for each table whose writes have all reported their key values."""
        return {
            name: frozenset(names.of_write(*self._values[name]) if name in self._values else ())
            for name, count in self._unexplained.items()
            if not count
        }


class Target(NamedTuple):
    """Describes the table that one statement names, and takes the statement's report."""

    table: Table  # it has no keys if the statement's values don't tell which of its rows change
    written: Written
    spared: frozenset[str]  # the tables that stay as they are if the statement writes no row

    def report(self, values: Mapping[str, Values], *, has_rows: bool) -> None:
        if not has_rows:
            self.written.withdraw(self.spared)
        elif self.table.keys:
            self.written.explain(self.table, values)


class Insert:
    """Collects the values of the rows that one INSERT adds."""

    def __init__(self, target: Target) -> None:
        self.table = target.table
        self._target = target
        self._values: dict[str, Values] = {}

    def give(self, column: str, values: Iterable[object]) -> None:
        """Record a column's values in all inserted rows.

        A key column that is never given counts as unknown, because the database may fill in a default."""
        if (key := self.table.keys.get(column)) is not None:
            self._values[column] = key.values_of(values)

    def give_as(self, other: Insert) -> None:
        """Share the values of `other`. If an INSERT is sent in batches, the first one records the values of all."""
        self._values = other._values

    def finish(self, *, has_rows: bool = True) -> None:
        self._target.report(self._values, has_rows=has_rows)


class Change:
    """Collects the old and new values of the rows that one UPDATE or DELETE writes."""

    def __init__(self, target: Target, where: Occurrence, columns: Collection[str], assigned: Iterable[str]) -> None:
        """`assigned` are the columns that an UPDATE sets, and `columns` are all columns of the ORM's model.

        Only the model's columns are queried later, because a migration may have dropped any other column."""
        self.table = target.table
        self._target = target
        self._columns = [column for column in self.table.keys if column in columns]
        self._assigned = frozenset(map(plain_name, assigned))
        # The values with which the WHERE compares each column, up to one more than VALUES_MAX.
        self.given: dict[str, list[object]] = {}
        conditions = []
        for column, values in where.conditions:
            rest = iter(values)
            self.given[column] = list(itertools.islice(rest, VALUES_MAX + 1))
            conditions.append((column, itertools.chain(self.given[column], rest)))
        self.restricted = Occurrence(where.table, conditions).restrictions(self.table)
        self._old: dict[str, Values] = dict(self.restricted)
        self._new: dict[str, Values] = {column: frozenset() for column in self.table.keys if not self.sets(column)}

    def sets(self, column: str) -> bool:
        return column.casefold() in self._assigned

    @property
    def is_bounded(self) -> bool:
        """Whether the WHERE finds at most VALUES_MAX rows, because it gives so few values of a whole unique key."""
        counts = {
            column: len(values)
            for column, values in self.given.items()
            if all(value is not UNKNOWN for value in values)
        }
        return any(
            math.prod(counts.get(column, math.inf) for column, _ in key) <= VALUES_MAX for key in self.table.unique
        )

    def unknown_columns(self) -> list[str]:
        """Return the keys whose values in the updated or deleted rows only the database knows."""
        return [column for column in self._columns if self._latest(column).get(column) is None]

    def overwritten_columns(self) -> list[str]:
        """Return the keys whose unknown values an UPDATE overwrites, if the primary key can find the old rows."""
        primary = self.table.primary
        if primary is None or primary not in self._columns or self.sets(primary):
            return []
        return [column for column in self._columns if self.sets(column) and column not in self.restricted]

    def assign(self, column: str, values: Iterable[object]) -> None:
        """Record the values to which an UPDATE sets a column."""
        if (key := self.table.keys.get(column)) is not None:
            self._new[column] = key.values_of(values)

    def learn(self, columns: Sequence[str], rows: Sequence[Sequence[object]]) -> None:
        """Record the values of `unknown_columns` in all updated rows after the statement, or in all deleted rows."""
        for at, column in enumerate(columns):
            self._latest(column)[column] = self.table.keys[column].values_of(row[at] for row in rows)

    def learn_earlier(self, columns: Sequence[str], rows: Sequence[Sequence[object]]) -> None:
        """Record the values that all written rows had in `overwritten_columns` directly before the statement."""
        for at, column in enumerate(columns):
            self._old[column] = self.table.keys[column].values_of(row[at] for row in rows)

    def _latest(self, column: str) -> dict[str, Values]:
        return self._new if self.sets(column) else self._old

    def finish(self, *, has_rows: bool = True) -> None:
        values = {column: union(self._old.get(column), self._new.get(column)) for column in self.table.keys}
        self._target.report(values, has_rows=has_rows)
