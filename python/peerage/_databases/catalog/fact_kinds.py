"""Defines the facts in which each database system describes its catalog."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

Rows = Callable[[str], list[Any]]       # runs a query, and returns its rows as tuples

# A fact has a kind, a name and a text:
#
#     table       it has rows of its own
#     view        the text says what it reads. So does that of a `policy`, for a table
#     trigger     the text runs when the table or view is written
#     routine     the text runs when it is called. A `reader` is a routine that can't write by itself
#     partition   the text is the name of a table whose rows this one includes
#     reference   the text is the name of a table with a foreign key to this one
#     on_update   the same, if an update of this table changes that one. `on_delete` is for deletes
#     replica     the server applies the writes of another one
#
# A text of None can't be read, so it may name any table.
Fact = tuple[str, str, str | None]

KINDS = ("table", "view", "policy", "trigger", "routine", "reader", "partition", "reference", "on_update", "on_delete",
         "replica")
