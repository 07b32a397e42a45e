"""Spells the names of slices in the ledger, and limits how many of them a process sends.

    name                a write sends it if                         it is used by those who read
    item                it does not know its rows                   anything of the table
    item#               it knows its rows                           the whole table
    item#owner_id#7     one of its rows has or had this value       this slice
    item#owner_id       it does not know its rows' owner_id         any slice of this key
    item#5              it knew 5 columns of the table              a slice of a later column

After an unwatched migration, a reader may know a key that a writer does not. So a write says what it knew: it counts
the columns, and names each integer or UUID column that it did not take for a key.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping

from .keys import Table, Values

# The ledger drops all results if it hears 65,536 names between two of its sweeps, which are 20 s apart.
WINDOW_NAMES_MAX, WINDOW_S = 16_384, 10.0


def of_whole_table(table: str) -> str:
    return f"{table}#"


def of_read(table: Table, column: str, values: Iterable[str]) -> Iterator[str]:
    """Yield the names that a reader of these slices uses, beside the table's own."""
    yield f"{table.name}#{column}"
    yield from (f"{table.name}#{column}#{value}" for value in values)
    yield from (f"{table.name}#{width}" for width in range(1, table.keys[column].position))


def of_write(table: Table, written: Mapping[str, Values]) -> Iterator[str]:
    """Yield the names that a write of these values sends, in place of the table's own."""
    yield of_whole_table(table.name)
    yield f"{table.name}#{table.width}"
    for column in table.candidates:
        if (values := written.get(column)) is None:
            yield f"{table.name}#{column}"
        else:
            yield from (f"{table.name}#{column}#{value}" for value in values)


class Budget:
    """Counts the different names that this process has sent in the present window. Threads may miscount a little."""

    def __init__(self, count_members: Callable[[], int]) -> None:
        self._count_members = count_members
        self._until, self._left = 0.0, 0
        self._sent: dict[str, set[str]] = {}

    def allows(self, table: str, names: Collection[str]) -> bool:
        """Return whether these names may be sent. No table gets more than it leaves, so a quiet one finds room."""
        if (now := time.monotonic()) > self._until:
            self._until, self._sent = now + WINDOW_S, {}
            self._left = WINDOW_NAMES_MAX // max(self._count_members(), 1)
        sent = self._sent.setdefault(table, set())
        new = set(names) - sent
        if new and len(sent) + len(new) > self._left - len(new):
            return False
        sent |= new
        self._left -= len(new)
        return True
