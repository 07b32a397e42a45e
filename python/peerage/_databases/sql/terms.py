"""Splits a PostgreSQL statement into terms, and finds the tables whose columns an expression names.

A *term* is a word in lower case, a name in its quotes, a number, a sign, VALUE, or a tuple of the terms between two
parentheses. The tuple for two brackets begins with "[".
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from typing import Any

from .lexer import lex

Terms = tuple[Any, ...]

VALUE = "?"  # stands for a string or parameter
DEPTH_MAX = 40

_PARAMETER = r"(?:%s|%\(\w+\)s|\$\d+)"
_LISTED = rf"{_PARAMETER}(?:::\w+)?"
# The words of a phrase are no columns, although PostgreSQL does not reserve them.
_TERM = re.compile(
    rf"(?P<value>(?<= in )\({_LISTED}(?:, {_LISTED})*\)|{_PARAMETER}|(?:escape |interval )?'_*')"
    r"|(?P<phrase>(?:(?:at|with|without) time zone|nulls (?:first|last)|(?:group|order|partition)\s+by"
    r"|(?<=\bextract\()\w+ from)\b)"
    r'|(?P<quoted>"_*")|(?:[\w$]|[^\x00-\x7f])+|::|%%|\S'
)
_SPACES = re.compile(r"\s+")
_NAME = re.compile(r'".*"|(?:[a-z_]|[^\x00-\x7f])[^ ]*', re.DOTALL)
_KEYWORDS = frozenset(
    "all and any array as asc between case collate current_date current_timestamp desc distinct else end false from "
    "having ilike in inner is join left like limit not null offset on or outer select then true when where".split()
)
_AFTER_FROM = "where", "group by", "having", "order by", "limit", "offset", "select"


class NotUnderstood(Exception):
    """Says that a statement has something whose meaning this reader does not know."""


def terms_of(text: str) -> Terms:
    code, is_certain = lex(text, "postgresql")
    levels: list[list[object]] = [[]]
    for found in _TERM.finditer(code):
        if found.lastgroup == "value":
            levels[-1].append(VALUE)
        elif found.lastgroup == "quoted":
            levels[-1].append(text[found.start() : found.end()])
        elif found[0] == "(":
            levels.append([])
        elif found[0] == "[":
            levels.append(["["])
        elif found[0] not in ")]":
            levels[-1].append(_SPACES.sub(" ", found[0]))
        elif 1 < len(levels) <= DEPTH_MAX:
            closed = levels.pop()
            levels[-1].append(tuple(closed))
        else:
            raise NotUnderstood
    if len(levels) > 1 or not is_certain:
        raise NotUnderstood
    return tuple(levels[0])


def is_name(term: object) -> bool:
    return isinstance(term, str) and term not in _KEYWORDS and _NAME.fullmatch(term) is not None


def is_subquery(term: object) -> bool:
    return isinstance(term, tuple) and term[:1] == ("select",)


def folded(name: str) -> str:
    return name.strip('"').casefold()


def split(terms: Terms, separators: Collection[str]) -> list[tuple[str, Terms]]:
    """Return the parts between the separators, each after its separator. The first part has "" for that."""
    parts: list[tuple[str, list[object]]] = [("", [])]
    before = ""
    for term in terms:
        if term in separators and before not in (".", "as", "distinct"):
            parts.append((term, []))
        else:
            parts[-1][1].append(term)
        before = term
    return [(separator, tuple(part)) for separator, part in parts]


def names_in(terms: Terms) -> Iterator[str]:
    for term in terms:
        if isinstance(term, tuple):
            yield from names_in(term)
        elif is_name(term):
            yield folded(term)


def aliases_in(terms: Terms) -> Iterator[str]:
    """Yield the name before each dot. Raise NotUnderstood if a name may be a whole row, or a column of any table."""
    if not is_subquery(terms):
        yield from _aliases_in_expression(terms)
        return
    for clause, part in split(terms, ("from", *_AFTER_FROM)):
        if clause == "from":
            yield from _aliases_in_from(part)
        else:
            yield from _aliases_in_expression(part)


def _aliases_in_from(terms: Terms) -> Iterator[str]:
    for separator, part in split(terms, (",", "join", "on")):
        if separator == "on":
            yield from _aliases_in_expression(part)
        else:  # the names here are those of tables
            yield from _aliases_in_expression(tuple(term for term in part if isinstance(term, tuple)))


def _aliases_in_expression(terms: Terms) -> Iterator[str]:
    for before, term, after in zip(("", *terms), terms, (*terms[1:], ""), strict=False):
        if isinstance(term, tuple):
            yield from aliases_in(term)
        elif after == ".":
            yield folded(term)
        elif is_name(term) and before not in (".", "::", "as", "collate") and not _is_call(after):
            raise NotUnderstood


def _is_call(after: object) -> bool:
    return isinstance(after, tuple) and after[:1] != ("[",)
