"""Defines how an adapter reports the restrictions in a library's tree."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import NamedTuple

from .keys import Table

UNKNOWN = object()      # stands for a value that an adapter can't tell


class Occurrence(NamedTuple):
    """Describes one place where a SELECT, UPDATE or DELETE takes rows from a table."""

    table: str
    # The columns that the top of its WHERE compares by `=` or IN, each with the values that the driver gets.
    conditions: Collection[tuple[str, Iterable[object]]]

    def restrictions(self, table: Table) -> dict[str, frozenset[str]]:
        """Return the values that each row has in the restricted keys."""
        return {column: values for column, given in self.conditions
                if column in table.keys and (values := table.keys[column].values_of(given))}


def plain_name(name: str) -> str:
    """Return a table's or column's name as a model has it, without its schema and quotes, and in lower case."""
    return name.rpartition(".")[2].strip('"').casefold()
