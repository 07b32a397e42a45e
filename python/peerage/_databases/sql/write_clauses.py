"""Finds the clauses of an UPDATE or DELETE that an ORM has compiled for PostgreSQL."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

from .lexer import lex

_NAME = r'(?:"[^"%]+"|\w+)'
_TARGET = re.compile(rf"(?:UPDATE|DELETE FROM) ((?:{_NAME}\.)?{_NAME}) (?=(?:SET|USING|WHERE) )")
_MARKS = re.compile(r"[][(),]|\b(?:from|using|where|returning)\b")
_SUBQUERY = re.compile(r"\bselect\b")
_OUTPUT = re.compile(rf"(?:.* AS |(?:{_NAME}\.)+)({_NAME})", re.DOTALL)


class Clauses(NamedTuple):
    target: str  # the written table as the statement spells it, with its schema
    # Whether a subquery or a join chooses the rows by their columns. The role may then SELECT from the table.
    is_joined: bool
    returned: tuple[str, ...]  # the name of each item of RETURNING, or "" for one like `*`, which has none


def clauses_of(text: str) -> Clauses | None:
    """Return the clauses of a statement, or None if it is no UPDATE or DELETE of a table without an alias."""
    if (start := _TARGET.match(text)) is None:
        return None
    target = start[1]
    code = lex(text, "postgresql")[0]
    marks = list(_outer_marks(code, start.end()))
    places = {mark[0]: mark.start() for mark in marks}
    end = places.get("returning", len(text))
    where = places.get("where", end)
    has_others = "from" in places or "using" in places or _SUBQUERY.search(code, where, end)
    is_joined = has_others and re.search(rf"[ (]{re.escape(target)}\.", text[where:end])
    starts = [mark.end() for mark in marks if mark.start() == end or (mark.start() > end and mark[0] == ",")]
    items = [text[first:last].strip(" ,") for first, last in zip(starts, [*starts[1:], None], strict=False)]
    names = [found[1] if (found := _OUTPUT.fullmatch(item)) else "" for item in items]
    return Clauses(target, bool(is_joined), tuple(names))


def _outer_marks(code: str, start: int) -> Iterator[re.Match[str]]:
    """Yield the commas, and the words that begin a clause, unless they stand in brackets."""
    depth = 0
    for mark in _MARKS.finditer(code, start):
        if mark[0] in "()[]":
            depth += 1 if mark[0] in "([" else -1
        elif not depth:
            yield mark
