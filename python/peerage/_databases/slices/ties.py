"""Finds the ties of a query: which of its tables matter only in the rows that match those of another table.

An adapter describes each SELECT of a statement by its FROM and its equalities. The directions are decided here:

    equality                            restricts
    in the WHERE                        each of its sides that is in this SELECT's FROM, and so no outer table
    in the ON of an inner join          both sides
    in the ON of a left join            only the right side, because each left row is returned anyway
    column IN (subquery) in the WHERE   the column's table, and the subquery's table too
    in an EXISTS that the WHERE needs   the outer table too, because that is another way to write the IN

A column of a subquery stands for the column that it selects. That can always restrict others. It can be restricted from
outside only if the subquery treats each row or group by itself, which a LIMIT or a window function does not.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from typing import NamedTuple

from .occurrences import plain_name

# These search the SQL text, because a query tree can hold such clauses as raw SQL.
_COMPARES_ROWS = re.compile(r"\b(?:limit|offset|fetch|over|distinct\s+on|rollup|cube|grouping)\b")
# An aggregate returns a row even if nothing matches. It needs parentheses before the FROM, or one of these clauses.
_SELECTS_NO_CALL = re.compile(r'select (?:%\(\w+\)s|[\w\s.,:"%*])*\sfrom ')  # %(name)s is a parameter
_MAY_AGGREGATE = re.compile(r"\b(?:group\s+by|having|order\s+by|distinct\s+from|union)\b")


class Reference(NamedTuple):
    """Names a column as the SQL does."""

    alias: str
    column: str


class Column(NamedTuple):
    occurrence: int  # the number that the adapter has given to the occurrence
    name: str


class Tie(NamedTuple):
    """Says that a query returns the same without the target's rows whose value is in no row of the source."""

    source: Column
    target: Column


Equality = tuple[Reference, Reference]


class Join(NamedTuple):
    """Describes an inner or left join. Each side is given as the aliases in it."""

    left: Collection[str]
    right: Collection[str]
    is_inner: bool
    equalities: Collection[Equality]

    def restricts(self, alias: str) -> bool:
        return alias in self.right or (self.is_inner and alias in self.left)


class Select:
    """Describes one SELECT of a statement. An adapter fills it in while the ORM compiles that SELECT."""

    def __init__(self, outer: Select | None) -> None:
        self.outer = outer  # the SELECT whose tables this one may name too
        self.text = ""
        # What each alias of the FROM stands for: the number of an occurrence, a subquery, or None for anything else.
        self.sources: dict[str, int | Select | None] = {}
        self.is_shared = False  # true for the body of a WITH, which other places may read too
        self.outputs: dict[str, Reference] = {}  # the plain columns that it selects, by their labels
        self.joins: list[Join] = []
        # The next three hold conditions from the top level of the WHERE.
        self.equalities: list[Equality] = []
        self.memberships: list[tuple[Reference, Select]] = []  # column IN (subquery)
        self.required: list[Select] = []  # EXISTS (subquery)

    def ties(self) -> list[Tie]:
        return [Tie(source, target) for source, target in self._pairs() if source and target]

    def _pairs(self) -> Iterator[tuple[Column | None, Column | None]]:
        for source, target in _both_ways(self.equalities):
            yield self.source_of(source), self._target(target)
        for join in self.joins:
            for source, target in _both_ways(join.equalities):
                if join.restricts(target.alias) and (source.alias in join.left or source.alias in join.right):
                    yield self.source_of(source), self._target(target)
        for column, inner in self.memberships:
            for label in inner.outputs:
                yield inner._output_as_source(label), self._target(column)
                yield self.source_of(column), inner._output_as_target(label)
        for inner in filter(Select._is_empty_without_match, self.required):
            for source, target in _both_ways(inner.equalities):
                if inner._owner_of(target.alias) is self:
                    yield inner.source_of(source), self._target(target)

    def _owner_of(self, alias: str) -> Select | None:
        """Return the SELECT in whose FROM an alias is. SQL searches from the inside out."""
        if alias in self.sources:
            return self
        # A name without a schema would also match a table of this FROM that has one.
        if self.outer is None or plain_name(alias) in map(plain_name, self.sources):
            return None
        return self.outer._owner_of(alias)

    def source_of(self, reference: Reference) -> Column | None:
        """Return the table's column from which each value of a reference comes, unless it is NULL."""
        owner = self._owner_of(reference.alias)
        if owner is None or (found := owner.sources[reference.alias]) is None:
            return None
        if isinstance(found, int):
            return Column(found, reference.column)
        return found._output_as_source(reference.column)

    def _target(self, reference: Reference) -> Column | None:
        """Return the table's column that a condition of this SELECT restricts through a reference."""
        if (found := self.sources.get(reference.alias)) is None:
            return None
        if isinstance(found, int):
            return Column(found, reference.column)
        return found._output_as_target(reference.column)

    def _output_as_source(self, label: str) -> Column | None:
        if label not in self.outputs:
            return None
        return self.source_of(self.outputs[label])

    def _output_as_target(self, label: str) -> Column | None:
        if label not in self.outputs or self.is_shared or _COMPARES_ROWS.search(self.text.lower()):
            return None
        return self._target(self.outputs[label])

    def _is_empty_without_match(self) -> bool:
        text = self.text.lower()
        return bool(_SELECTS_NO_CALL.match(text)) and not _MAY_AGGREGATE.search(text)


def _both_ways(equalities: Collection[Equality]) -> list[Equality]:
    return [*equalities, *((right, left) for left, right in equalities)]
