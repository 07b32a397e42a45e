"""Finds the statements that change only the system catalog, such as COMMENT, and those that may read such a change."""

from __future__ import annotations

import re
from collections.abc import Iterable

from .lexer import code_of, first_word

_VERBS = frozenset({"comment", "create", "cluster", "reindex", "optimize"})
_CHANGE = re.compile(r"(?:^|;)\s*(?:comment|cluster|reindex|optimize|create\s+(?:(?:unique\s+)?index|statistics))\b")
_READING_VERBS = frozenset({"show", "describe", "desc", "pragma"})
_PREFIXES = "pg_", "sqlite_", "pragma_", "information_schema", "col_description", "obj_description", "shobj_description"


def changes_catalog(sql: str) -> bool:
    """Return whether a statement or script sets a comment, or makes or rebuilds an index."""
    return (";" in sql or first_word(sql) in _VERBS) and bool(_CHANGE.search(code_of(sql, "")))


def shows_catalog(sql: str) -> bool:
    """Return whether a statement may read the catalog without a query, as SHOW INDEX does."""
    return first_word(sql) in _READING_VERBS


def names_catalog(words: Iterable[str]) -> bool:
    """Return whether these words may name a table or function of the system catalog."""
    return any(word.startswith(_PREFIXES) for word in words)
