"""Finds raw SQL in a statement. Without any, each OR in the text is one that SQLAlchemy has put into parentheses."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Any

from sqlalchemy.sql import operators
from sqlalchemy.sql.elements import BindParameter, ColumnClause, TextClause

_ONE_TERM = re.compile(r"[\w.*]+|'[^']*'")  # SQLAlchemy writes such literals itself, as in count(*) and SELECT 1
_SYMBOL = re.compile(r"[^\w()]+")
_RAW_CLAUSES = "_prefixes", "_suffixes", "_hints", "_statement_hints"


def has_raw_sql(parts: Iterable[Any]) -> bool:
    """Return whether the application has written a piece of these parts' SQL itself."""
    pending = list(parts)
    seen = {}  # it keeps each element alive, so that no other gets its id
    while pending:
        element = pending.pop()
        if id(element) not in seen:
            seen[id(element)] = element
            if _is_raw(element):
                return True
            pending += element.get_children()
    return False


def has_own_sql(element: object) -> bool:
    """Return whether `@compiles` has changed a class. Mere subclasses of tables and SELECTs are common and harmless."""
    return hasattr(type(element), "_compiler_dispatcher")


def _is_raw(element: Any) -> bool:
    if isinstance(element, TextClause) or has_own_sql(element):
        return True
    if isinstance(element, ColumnClause):
        return element.is_literal and not _ONE_TERM.fullmatch(element.name)
    if isinstance(element, BindParameter):
        return bool(element.type._has_bind_expression)
    attributes = getattr(element, "__dict__", {})
    for operator in attributes.get("operator"), attributes.get("modifier"):
        if isinstance(operator, operators.custom_op) and not _SYMBOL.fullmatch(operator.opstring):
            return True
    return any(map(attributes.get, _RAW_CLAUSES))
