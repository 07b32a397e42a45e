"""Collects the old and new values in the key columns of written rows, for a statement and for its transaction."""

from __future__ import annotations

import collections
from collections.abc import Collection, Iterable, Mapping, Sequence

from . import names
from .keys import VALUES_MAX, Table, Values, union
from .occurrences import Occurrence, plain_name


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
        if known == table:      # if the schema has changed within the transaction, the whole table is invalidated
            earlier.update({column: union(earlier[column], values.get(column)) for column in table.keys})
            self._unexplained[table.name] -= 1

    def names(self) -> dict[str, frozenset[str]]:
        """Return the names to invalidate, for each table whose writes have all reported their key values."""
        return {name: frozenset(names.of_write(table, values)) for name, (table, values) in self._values.items()
                if not self._unexplained[name]}


class Insert:
    """Collects the values of the rows that one INSERT adds."""

    def __init__(self, table: Table, written: Written) -> None:
        self.table, self._written = table, written
        self._values: dict[str, Values] = {}

    def give(self, column: str, values: Iterable[object]) -> None:
        """Record a column's values in all inserted rows.

        A key column that is never given counts as unknown, because the database may fill in a default."""
        if (key := self.table.keys.get(column)) is not None:
            self._values[column] = key.values_of(values)

    def give_as(self, other: Insert) -> None:
        """Share the values of `other`. If an INSERT is sent in batches, the first one records the values of all."""
        self._values = other._values

    def finish(self) -> None:
        self._written.explain(self.table, self._values)


class Change:
    """Collects the old and new values of the rows that one UPDATE or DELETE writes."""

    def __init__(self, table: Table, written: Written, where: Occurrence, columns: Collection[str],
                 assigned: Iterable[str]) -> None:
        """`assigned` are the columns that an UPDATE sets, and `columns` are all columns of the ORM's model.

        Only the model's columns are queried later, because a migration may have dropped any other column."""
        self.table, self._written = table, written
        self.restricted = where.restrictions(table)
        self.columns = [column for column in table.keys if column in columns]
        targets = set(map(plain_name, assigned))
        self.assigned = frozenset(column for column in table.keys if column.casefold() in targets)
        self._old: dict[str, Values] = dict(self.restricted)
        self._new: dict[str, Values] = {column: frozenset() for column in table.keys.keys() - self.assigned}

    @property
    def needs_rows(self) -> bool:
        """Whether the written rows should be read from the database, to learn key values that the statement lacks.

        They are not read if the WHERE restricts no key. Such a statement may write the whole table, and its role may
        have no SELECT privilege."""
        return bool(self.restricted) and any(
            (self._new if column in self.assigned else self._old).get(column) is None for column in self.columns)

    @property
    def needs_earlier_rows(self) -> bool:
        """Whether an UPDATE overwrites unknown key values, in rows whose old versions the primary key can find."""
        primary = self.table.primary
        return (primary in self.restricted and primary not in self.assigned
                and not self.assigned <= self.restricted.keys())

    def assign(self, column: str, values: Iterable[object]) -> None:
        """Record the values to which an UPDATE sets a column."""
        if column in self.assigned:
            self._new[column] = self.table.keys[column].values_of(values)

    def learn(self, rows: Sequence[Sequence[object]]) -> None:
        """Record the values of `self.columns` in the updated rows after the statement, or in the deleted rows.

        `rows` must include every written row. Any other row in it only invalidates more results."""
        for column, values in self._values_in(rows).items():
            known = self._new if column in self.assigned else self._old
            if known.get(column) is None:
                known[column] = values

    def learn_earlier(self, rows: Sequence[Sequence[object]]) -> None:
        """Record the values that all written rows had in `self.columns` directly before the statement."""
        self._old.update(self._values_in(rows))

    def _values_in(self, rows: Sequence[Sequence[object]]) -> dict[str, Values]:
        return {column: self.table.keys[column].values_of(row[at] for row in rows)
                for at, column in enumerate(self.columns if len(rows) <= VALUES_MAX else ())}

    def finish(self) -> None:
        self._written.explain(self.table, {
            column: union(self._old.get(column), self._new.get(column)) for column in self.table.keys})
