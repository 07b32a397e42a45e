"""Outlines a SELECT of PostgreSQL: which columns it returns, how it joins, and which tables decide on its rows.

This reads the text, because an ORM's query tree can hold raw SQL anywhere. If a part is not understood, every table
counts as deciding. Aliases and tables are in lower case.
"""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from .terms import VALUE, NotUnderstood, Terms, aliases_in, folded, is_name, is_subquery, names_in, split, terms_of

_CLAUSES = "select", "from", "where", "group by", "having", "order by", "limit", "offset"
_REFUSED = "union", "intersect", "except", "fetch", "for", "window", "into", ";"
_OTHER_JOINS = "right", "full", "cross", "natural", "lateral", "using", ","
_DIRECTIONS = "asc", "desc", "nulls first", "nulls last"


class Field(NamedTuple):
    alias: str
    column: str


class PlainJoin(NamedTuple):
    """Describes an inner or left join whose whole condition is `target = source`."""

    target: Field  # of the joined table
    source: Field
    is_inner: bool
    nested: tuple[PlainJoin, ...]  # the joins that are in parentheses with the joined table
    aliases: frozenset[str]  # of all these tables


class Outline(NamedTuple):
    outputs: tuple[Field | None, ...]  # None stands for an expression
    tables: Mapping[str, str]  # by alias; a subquery has ""
    joins: tuple[PlainJoin, ...] = ()
    deciding: frozenset[str] = frozenset()  # the aliases that are named outside of plain outputs and plain joins
    shown: frozenset[str] = frozenset()  # the names that occur only in subqueries that are outputs
    returns_all: bool = False  # whether each row that meets the WHERE is returned, whatever the other rows are


def outline_of(text: str) -> Outline | None:
    """Return the outline of a single SELECT, or None if not even its outputs and tables are certain."""
    outline = None
    with contextlib.suppress(NotUnderstood):
        reader = _Reader(terms_of(text))
        outline = Outline(tuple(map(_field_of, reader.outputs)), reader.tables)
        outline = reader.with_joins(outline)
    return outline


class _Reader:
    def __init__(self, terms: Terms) -> None:
        parts = split(terms, _CLAUSES)
        self._clauses = dict(parts)
        if not is_subquery(terms) or len(self._clauses) != len(parts) or len(split(terms, _REFUSED)) > 1:
            raise NotUnderstood
        selected = self._clauses["select"]
        self._is_distinct = selected[:1] == ("distinct",)
        if self._is_distinct:
            selected = selected[1:]
        self.outputs = [_without_label(each) for _, each in split(selected, [","])]
        if selected[:1] == ("on",) or any(each[-1:] == ("*",) for each in self.outputs):
            raise NotUnderstood
        self.tables: dict[str, str] = {}
        self._conditions: list[Terms] = []  # of the joins that are not plain
        _, self._joins = self._read_from(self._clauses.get("from", ()))

    def _read_from(self, terms: Terms) -> tuple[str, tuple[PlainJoin, ...]]:
        """Return the first alias of a FROM, and its plain joins."""
        if len(split(terms, _OTHER_JOINS)) > 1:
            raise NotUnderstood
        (_, first), *rest = split(terms, ("left", "inner", "join"))
        alias = self._read_table(first)
        joins = []
        is_inner = True
        for word, part in rest:
            if word == "join":
                joins += self._read_join(part, is_inner=is_inner)
            elif part not in ((), ("outer",)):
                raise NotUnderstood
            is_inner = word != "left"
        return alias, tuple(joins)

    def _read_join(self, terms: Terms, *, is_inner: bool) -> list[PlainJoin]:
        earlier = set(self.tables)
        match split(terms, ["on"]):
            case [(_, [tuple(group)]), (_, condition)]:
                alias, nested = self._read_from(group)
            case [(_, table), (_, condition)]:
                alias = self._read_table(table)
                nested = ()
            case _:
                raise NotUnderstood
        aliases = frozenset({alias}).union(*(each.aliases for each in nested))
        for target, source in _sides_of(condition):
            if target.alias == alias and source.alias in earlier and aliases == self.tables.keys() - earlier:
                return [PlainJoin(target, source, is_inner, nested, aliases)]
        self._conditions.append(condition)
        return []

    def _read_table(self, terms: Terms) -> str:
        if terms[1:2] == (".",):
            terms = terms[2:]
        if not terms or terms[1:-1] not in ((), ("as",)) or not is_name(terms[-1]):
            raise NotUnderstood
        if (alias := folded(terms[-1])) in self.tables:
            raise NotUnderstood
        if is_subquery(terms[0]):  # without LATERAL, it can't name the tables beside it
            self.tables[alias] = ""
        elif is_name(terms[0]):
            self.tables[alias] = folded(terms[0])
        else:
            raise NotUnderstood
        return alias

    def with_joins(self, outline: Outline) -> Outline:
        clauses = self._clauses
        has_groups = "group by" in clauses or "having" in clauses
        is_page = "limit" in clauses or "offset" in clauses
        has_window = "over" in names_in((clauses["select"], clauses.get("order by", ())))
        returns_all = not (has_groups or is_page or has_window)
        deciding = [clauses.get(name, ()) for name in ("where", "group by", "having", "limit", "offset")]
        deciding += self._conditions
        if "order by" in clauses:
            deciding += [key for key in self._sort_keys() if not (returns_all and _is_column(key))]
        subqueries = []
        for each in self.outputs:
            if has_groups:
                deciding.append(each)
            elif _is_one_subquery(each) and not self._is_distinct:
                subqueries.append(each)
            elif not _field_of(each):
                deciding.append(each)
        return outline._replace(
            joins=self._joins,
            deciding=frozenset(aliases_in((*deciding, *subqueries))),
            shown=frozenset(names_in(tuple(subqueries))).difference(names_in((*deciding, clauses["from"]))),
            returns_all=returns_all,
        )

    def _sort_keys(self) -> Iterator[Terms]:
        """Yield the expressions of the ORDER BY. A number there stands for an output, and a parameter may be one."""
        positions: dict[Terms, Terms] = {(str(at),): each for at, each in enumerate(self.outputs, 1)}
        for _, item in split(self._clauses["order by"], [","]):
            key = tuple(term for term in item if term not in _DIRECTIONS)
            if key not in positions and not any(names_in(key)):
                raise NotUnderstood
            yield positions.get(key, key)


def _without_label(output: Terms) -> Terms:
    if output[-2:-1] == ("as",):
        return output[:-2]
    return output


def _field_of(terms: Terms) -> Field | None:
    match terms:
        case [alias, ".", column] | [str(), ".", alias, ".", column] if is_name(alias) and is_name(column):
            return Field(sys.intern(folded(alias)), sys.intern(column.strip('"')))
    return None


def _is_column(terms: Terms) -> bool:
    return _field_of(terms) is not None or (len(terms) == 1 and is_name(terms[0]))


def _sides_of(condition: Terms) -> list[tuple[Field, Field]]:
    """Return the sides of an equality of two columns in both orders, and nothing for any other condition."""
    if len(condition) == 1 and isinstance(condition[0], tuple):
        condition = condition[0]
    match [_field_of(side) for _, side in split(condition, ["="])]:
        case [Field() as left, Field() as right]:
            return [(left, right), (right, left)]
    return []


def _is_one_subquery(output: Terms) -> bool:
    """Return whether an output only shows the value of a subquery, and so can't drop a row or look at others."""
    match output:
        case ["not", *rest]:
            return _is_one_subquery(tuple(rest))
        case ["exists" | "array", inner]:
            return is_subquery(inner)
        case ["coalesce", [inner, ",", default] | [inner, ",", default, "::", _]]:
            return is_subquery(inner) and default == VALUE
        case [tuple(inner)]:
            return is_subquery(inner) or _is_one_subquery(inner)
    return False
