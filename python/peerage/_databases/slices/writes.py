"""Finds the slices that a write changes (rules 2, 3 and 5), and collects those of a transaction."""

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
        """Take the values that one of the added statements has written. A key that is missing is unknown."""
        known, earlier = self._values.setdefault(table.name, (table, dict.fromkeys(table.keys, frozenset())))
        if known == table:      # otherwise the catalog has changed within the transaction
            earlier.update({column: union(earlier[column], values.get(column)) for column in table.keys})
            self._unexplained[table.name] -= 1

    def names(self) -> dict[str, frozenset[str]]:
        """Return the names to send for each table whose statements are all explained."""
        return {name: frozenset(names.of_write(table, values)) for name, (table, values) in self._values.items()
                if not self._unexplained[name]}


class Insert:
    """Collects the values of the rows that one INSERT adds."""

    def __init__(self, table: Table, written: Written) -> None:
        self.table, self._written = table, written
        self._values: dict[str, Values] = {}

    def give(self, column: str, values: Iterable[object]) -> None:
        """Take a column's values in all rows, as the driver has got or returned them. Other keys may have defaults."""
        if (key := self.table.keys.get(column)) is not None:
            self._values[column] = key.values_of(values)

    def give_as(self, other: Insert) -> None:
        """Take the values of another batch of the same statement, which has got those of all batches."""
        self._values = other._values

    def finish(self) -> None:
        self._written.explain(self.table, self._values)


class Change:
    """Collects the old and new values of the rows that one UPDATE or DELETE writes."""

    def __init__(self, table: Table, written: Written, where: Occurrence, columns: Collection[str],
                 assigned: Iterable[str]) -> None:
        """`columns` are those of the model. Only they may be queried, because a migration may have dropped others."""
        self.table, self._written = table, written
        self.restricted = where.restrictions(table)
        self.columns = [column for column in table.keys if column in columns]
        targets = set(map(plain_name, assigned))
        self.assigned = frozenset(column for column in table.keys if column.casefold() in targets)
        self._old: dict[str, Values] = dict(self.restricted)
        self._new: dict[str, Values] = {column: frozenset() for column in table.keys.keys() - self.assigned}

    @property
    def needs_rows(self) -> bool:
        """Whether the written rows would show further values. Without a restriction, they may be the whole table, and
        the role may lack the privilege to read them."""
        return bool(self.restricted) and any(
            (self._new if column in self.assigned else self._old).get(column) is None for column in self.columns)

    @property
    def needs_earlier_rows(self) -> bool:
        """Whether some old values are only in the rows' earlier versions, and the primary key finds those."""
        primary = self.table.primary
        return (primary in self.restricted and primary not in self.assigned
                and not self.assigned <= self.restricted.keys())

    def assign(self, column: str, values: Iterable[object]) -> None:
        """Take the values that the statement gives to a column."""
        if column in self.assigned:
            self._new[column] = self.table.keys[column].values_of(values)

    def learn(self, rows: Sequence[Sequence[object]]) -> None:
        """Take the `columns` of all written rows as the statement has left them. Further rows do no harm."""
        for column, values in self._values_in(rows).items():
            known = self._new if column in self.assigned else self._old
            if known.get(column) is None:
                known[column] = values

    def learn_earlier(self, rows: Sequence[Sequence[object]]) -> None:
        """Take the `columns` of all written rows as they were directly before the statement."""
        self._old.update(self._values_in(rows))

    def _values_in(self, rows: Sequence[Sequence[object]]) -> dict[str, Values]:
        return {column: self.table.keys[column].values_of(row[at] for row in rows)
                for at, column in enumerate(self.columns if len(rows) <= VALUES_MAX else ())}

    def finish(self) -> None:
        self._written.explain(self.table, {
            column: union(self._old.get(column), self._new.get(column)) for column in self.table.keys})
