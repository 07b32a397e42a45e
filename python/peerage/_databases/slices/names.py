"""Builds the names by which writes invalidate the results that have read rows, and limits how many a process sends.

    name                a write invalidates it if                   a result depends on it if it has read
    item                its rows are unknown                        anything of the table
    item#               its rows are known                          the whole table
    item#owner_id#7     one of its rows has or had owner_id 7       the rows with owner_id 7
    item#owner_id       the owner_id of its rows is unknown         rows by any owner_id
    item#5              its process knows 5 columns of the table    rows by a column after the fifth

After a migration that peerage has not seen, a reader may know a key column that a writer does not. The last two names
cover that case: a write says how many columns it knows, and counts each integer or UUID column that it does not know
as a key among those with unknown values.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping

from .keys import Table, Values

# All workers together send at most this many different names in this many seconds. A node's record of invalidations
# has room for 65,536 names and is cleaned up every 20 s. If it overflows, the node drops all results that depend on it.
WINDOW_NAMES_MAX = 16_384
WINDOW_S = 10.0


def of_whole_table(table: str) -> str:
    return f"{table}#"


def has_value(table: str, name: str) -> bool:
    """Return whether a name stands for the rows with one value of a key."""
    return name.count("#", len(table)) > 1


def of_read(table: Table, column: str, values: Iterable[str]) -> Iterator[str]:
    """Yield the names on which a result depends if it has read the rows with these values in this column."""
    yield f"{table.name}#{column}"
    yield from (f"{table.name}#{column}#{value}" for value in values)
    yield from (f"{table.name}#{width}" for width in range(1, table.keys[column].position))


def of_write(table: Table, written: Mapping[str, Values]) -> Iterator[str]:
    """Yield the names that a write invalidates if its rows have or had these values in their key columns."""
    yield of_whole_table(table.name)
    yield f"{table.name}#{table.width}"
    for column in table.candidates:
        if (values := written.get(column)) is None:
            yield f"{table.name}#{column}"
        else:
            yield from (f"{table.name}#{column}#{value}" for value in values)


class Budget:
    """Limits how many different names this process invalidates in WINDOW_S seconds.

    It takes no lock, so concurrent threads may exceed the limit slightly."""

    def __init__(self, count_members: Callable[[], int]) -> None:
        self._count_members = count_members
        self._until = 0.0
        self._left = 0
        self._sent: dict[str, set[str]] = {}

    def allows(self, table: str, names: Collection[str]) -> bool:
        """Return whether these names fit into the limit, and count them if they do.

        A table may use only as many names as remain free afterwards, so a busy table leaves room for the others."""
        if (now := time.monotonic()) > self._until:
            self._until = now + WINDOW_S
            self._sent = {}
            self._left = WINDOW_NAMES_MAX // max(self._count_members(), 1)
        sent = self._sent.setdefault(table, set())
        new = set(names) - sent
        if new and len(sent) + len(new) > self._left - len(new):
            return False
        sent |= new
        self._left -= len(new)
        return True
