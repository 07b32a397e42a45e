"""Checks that a PostgreSQL statement really is restricted to the rows that the ORM's query object says (slices/).

A query object may hold pieces of raw SQL, and the libraries put no parentheses around some of them. So a raw OR can
undo the other conditions. That takes an OR in the same parentheses as a WHERE or an AND.

Django gives each OR and each AND parentheses of its own. SQLAlchemy writes `(a OR b AND c)`, which looks the same as a
raw `a OR b` beside the condition `c`. So its adapter says whether a query may have raw SQL.
"""

from __future__ import annotations

import re

from .lexer import lex

_LOGIC = re.compile(r'[();]|\b(?:or|and|where)\b| between (?=[%"]|(?!and\b)\w*[.(])')
_BETWEEN = " between "
_COMMENT_START = re.compile(r"--|/\*")
_UPSERT = re.compile(r"\bdo\s+update\b")


def count_mentions(text: str, table: str) -> int:
    """Count how often a text may name a table, also in strings. A name before a dot or after AS reads none."""
    name = re.escape(table)  # it comes first in the pattern, because a search for a fixed start is much faster
    return len(re.findall(rf'{name}\b(?<!\w{name})(?<! as {name})(?<! as "{name})(?!"?\.| by\b)', text.casefold()))


def doubt_about_joins(text: str, *, may_be_raw: bool = True) -> str:
    """Describe what in the text may cancel a condition in the ON of a join. Return "" if nothing can."""
    if " ON " not in text:
        return ""
    return doubt_about(text.replace(" ON ", " WHERE "), may_be_raw=may_be_raw)


def doubt_about(text: str, *, may_be_raw: bool = True) -> str:
    """Describe what in the text may cancel a condition of its WHERE clause. Return "" if nothing can."""
    code, is_certain = lex(text, "postgresql")
    if not is_certain:
        return "a string whose end depends on a setting"
    if _has_inner_comment(text, code):
        return "a comment"
    levels: list[set[str]] = [set()]  # for each open parenthesis, the words of _LOGIC that it has had
    for word in _LOGIC.findall(code):
        if word == "(":
            levels.append(set())
        elif word == ";" or (word == ")" and len(levels) == 1):
            return "several statements"
        elif word == ")":
            levels.pop()
        elif word == "where":
            # Forget any OR before the WHERE, because that belongs to the selected columns or to a join.
            levels[-1] = {word}
        elif word == "and" and _BETWEEN in levels[-1]:  # this AND joins no conditions
            levels[-1].remove(_BETWEEN)
        else:
            levels[-1].add(word)
            if _has_loose_or(levels[-1], is_nested=len(levels) > 1, may_be_raw=may_be_raw):
                return "an OR without parentheses"
    return ""


def _has_loose_or(words: set[str], *, is_nested: bool, may_be_raw: bool) -> bool:
    """Return whether one level of parentheses has an OR that may cancel a condition."""
    if "or" not in words:
        return False
    if may_be_raw:
        return "where" in words or (is_nested and "and" in words)
    # SQLAlchemy itself omits the parentheses in rare places, as around the upper bound of a BETWEEN.
    return "where" in words and "and" in words


def _has_inner_comment(text: str, code: str) -> bool:
    """Return whether a comment may hide a condition. A /* */ around the statement, as tracing tools add, is fine."""
    first = len(code) - len(code.lstrip())
    last = len(code.rstrip())
    return any(
        code[found.start()] == " " and (found[0] == "--" or first < found.start() < last)
        for found in _COMMENT_START.finditer(text)
    )


def only_adds_comments(text: str, compiled: str) -> bool:
    """Return whether a text is the statement that a library has compiled, with at most comments around it."""
    if text is compiled or text == compiled:
        return True
    before, found, after = text.partition(compiled)
    return bool(found) and not any(lex(part, "postgresql")[0].strip() for part in (before, after))


def is_simple_write(text: str) -> bool:
    """Return whether a statement only inserts rows, or only updates or deletes those that its conditions find."""
    if not text.startswith(("INSERT INTO ", "UPDATE ", "DELETE FROM ")):
        return False
    return not doubt_about(text) and not (text.startswith("INSERT") and _UPSERT.search(text.lower()))
