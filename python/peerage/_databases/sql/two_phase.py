"""Finds the steps of a two-phase commit."""

from __future__ import annotations

import re

from .lexer import first_word, lex

_STEP = re.compile(
    r"\b(?:(?P<prepare>prepare\s+transaction|xa\s+prepare)|commit\s+prepared|xa\s+commit)\b"
    r"\s*(?P<name>[^;]*[^\s;])?"
)


def step_of(sql: str) -> tuple[int, str]:
    """Return 1 for the PREPARE of a two-phase commit, 2 for its COMMIT and otherwise 0, with the transaction's name."""
    found = None
    if first_word(sql) in ("prepare", "commit", "xa"):
        found = _STEP.search(lex(sql)[0])
    if found is None or "one phase" in found[0]:
        return 0, ""
    return 1 if found["prepare"] else 2, sql[slice(*found.span("name"))]
