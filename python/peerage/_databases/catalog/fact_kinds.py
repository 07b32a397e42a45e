"""Defines the facts in which each database system describes its catalog."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

Rows = Callable[[str], list[Any]]       # runs a query, and returns its rows as tuples

# A fact has a kind, a name and a text. A text of None is hidden from this user, or is in another language than SQL.
Fact = tuple[str, str, str | None]

KINDS = (
    "table",            # it has rows of its own
    "view",             # the text says what it reads, and what a write to it reaches
    "policy",           # the text says what else a query of this table or view reads
    "trigger",          # the text runs when the table or view is written
    "routine",          # the text runs when the routine is called
    "reader",           # the same, for a routine that declares that it writes nothing itself
    "query_safe",       # the routines of this name write nothing when a query calls them
    "runs_text",        # a routine without a body in SQL that may run a statement that it is given, such as dblink_exec
    "partition",        # the text names a table whose rows this one includes
    "reference",        # the text names a table with a foreign key to this one
    "on_update",        # the same, if an update of this table changes that one
    "on_delete",        # the same, if a delete does
    "dialect",          # the name says how the server reads quotes and comments
    "hidden_triggers",  # the server may have triggers that it does not list for this user
)
