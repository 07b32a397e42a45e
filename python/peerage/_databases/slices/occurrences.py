"""Defines how an ORM's adapter reports a statement's tables, and the conditions on their columns."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import NamedTuple

from .keys import VALUES_MAX, Table

UNKNOWN = object()  # stands for a value that is not known in Python, such as that of an SQL expression


class Occurrence(NamedTuple):
    """Describes one place where a SELECT, UPDATE or DELETE takes rows from a table."""

    table: str
    # The columns that the top level of the WHERE compares by `=` or IN, each with the values that are sent for it.
    conditions: Collection[tuple[str, Iterable[object]]]
    spelling: str = ""  # for a SELECT, the table's name as the SQL has it, with its schema and quotes

    def restrictions(self, table: Table, limit: int = VALUES_MAX) -> dict[str, frozenset[str]]:
        """Return the key columns that the WHERE restricts, each with the values that a matching row can have."""
        return {
            column: values
            for column, given in self.conditions
            if column in table.keys and (values := table.keys[column].values_of(given, limit))
        }


def plain_name(name: str) -> str:
    """Return the name of a model's table or column in lower case, without its schema and quotes."""
    return name.rpartition(".")[2].strip('"').casefold()
