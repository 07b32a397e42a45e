"""Defines how an ORM's adapter reports a statement's tables, and the conditions on their columns."""

from __future__ import annotations

import datetime
import decimal
import re
import uuid
from collections.abc import Collection, Iterable, Sequence
from typing import NamedTuple

from .keys import VALUES_MAX, Table

UNKNOWN = object()  # stands for a value that is not known in Python, such as that of an SQL expression
COMPARED_MAX = 64  # the most values in a comparison that a lookup repeats

_CONSTANTS = int, float, str, decimal.Decimal, uuid.UUID, datetime.date, datetime.time, datetime.timedelta
_MOMENT = re.compile(r"(?<![a-z])(?:now|today|tomorrow|yesterday)(?![a-z])", re.IGNORECASE)


class Comparison(NamedTuple):
    """Describes a condition at the top level of a WHERE that compares one column with given values. NULL fails it."""

    text: str  # names the column without its table, and has {} for each value
    values: Sequence[object]

    @property
    def is_repeatable(self) -> bool:
        """Whether it means the same in a later statement. PostgreSQL may read the string "now" as a time."""
        if any(isinstance(value, str) and _MOMENT.search(value) for value in self.values):
            return False
        return all(isinstance(value, _CONSTANTS) for value in self.values)


class Occurrence(NamedTuple):
    """Describes one place where a SELECT, UPDATE or DELETE takes rows from a table."""

    table: str
    # The columns that the top level of the WHERE compares by `=` or IN, each with the values that are sent for it.
    conditions: Collection[tuple[str, Iterable[object]]]
    spelling: str = ""  # for a SELECT, the table's name as the SQL has it, with its schema and quotes
    casts: Collection[tuple[str, str]] = ()  # the column of each condition, and the SQL after its placeholder
    comparisons: Iterable[Comparison] = ()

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
