"""Records the tables, conditions and equalities of each SELECT while SQLAlchemy compiles it, for slices/ties.py.

The ORM copies and adapts tables and columns on their way to the compiler. So a column is identified by the SQL that it
compiles to, as the database does it.
"""

from __future__ import annotations

import functools
import re
import weakref
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from sqlalchemy.sql import operators, selectable
from sqlalchemy.sql.elements import BinaryExpression, ColumnClause, Grouping, Label, UnaryExpression

from ..slices.occurrences import Occurrence, plain_name
from ..slices.ties import Equality, Join, Reference, Select, Tie
from ..sql import restrictions
from .comparisons import Compared, cast_of, compared_in, comparisons_of
from .raw_sql import has_own_sql, has_raw_sql
from .statements import From, conditions_of, conjuncts_of, is_plain, occurrence_of

SELECT = "peerage_select"  # our key in an entry of a compiler's stack
SCHEMA_TOKEN = "__[SCHEMA_"  # begins a schema that `schema_translate_map` replaces at each execution

_NAME = r'(?:"[^"]+"|[\w\[\]]+)'
_COLUMN = re.compile(rf'((?:{_NAME}\.)?{_NAME})\."?(\w+)"?(?: AS "?(\w+)"?)?')
_WRAPPERS = (
    Grouping,
    selectable.ScalarSelect,
    selectable.SelectStatementGrouping,
    selectable.Subquery,
    selectable.Alias,
    selectable.Lateral,
)


class _Table(NamedTuple):
    """Describes an occurrence, without the values of an execution."""

    source: From
    name: str  # as the SQL has it
    casts: list[tuple[str, str]]
    compared: list[Compared]


class Selects:
    """Collects the query and the subqueries of one compiled statement."""

    def __init__(self) -> None:
        self._tables: list[_Table] = []
        self.outermost: Select | None = None
        self._compiled: list[tuple[object, Select]] = []  # each SELECT, after the object that it was made from
        self._parts: list[object] = []  # the tree and the FROM of each SELECT

    def add(self, compiler: Any, arguments: Sequence[Any], text: str) -> None:
        """Record the SELECT that the compiler's `_compose_select_body` has just made of these arguments."""
        _, statement, state, columns, froms, *_ = arguments
        select = _select_of(compiler.stack)
        select.text = text
        self._parts += [statement, *froms]
        trusts_joins = not (statement._suffixes or self._doubts_joins(text))
        _Reader(compiler, select, self._tables, self._compiled, trusts_joins).read(statement, columns, froms)
        self._compiled.append((getattr(state, "select_statement", statement), select))
        if len(compiler.stack) == 1:
            self.outermost = select

    def _doubts_joins(self, text: str) -> bool:
        if not restrictions.doubt_about_joins(text):
            return False
        return bool(restrictions.doubt_about_joins(text, may_be_raw=has_raw_sql(self._parts)))

    @functools.cached_property
    def has_raw_sql(self) -> bool:
        return has_raw_sql(self._parts)

    @functools.cached_property
    def ties(self) -> list[Tie]:
        return [tie for _, select in self._compiled for tie in select.ties()]

    def occurrences(self, context: Any) -> dict[int, Occurrence]:
        """Return the occurrences with the values and schemas of one execution."""
        found = {}
        for number, (source, name, casts, compared) in enumerate(self._tables):
            spelling = name
            if SCHEMA_TOKEN in name:
                schemas = context.execution_options.get("schema_translate_map", {})
                spelling = context.compiled.preparer._render_schema_translates(name, schemas)
            conditions = occurrence_of(context, source).conditions
            # These are evaluated only for a lookup. A strong reference would keep a failed query's connection alive.
            comparisons = comparisons_of(weakref.proxy(context), compared)
            found[number] = Occurrence(source.table, conditions, spelling, casts, comparisons)
        return found


def _select_of(stack: Sequence[dict[str, Any]]) -> Select:
    """Return the record for the last entry of a compiler's stack, which has one entry for each unfinished statement."""
    if SELECT not in stack[-1]:
        stack[-1][SELECT] = Select(_select_of(stack[:-1]) if len(stack) > 1 else None)
    select: Select = stack[-1][SELECT]
    return select


class _Reader:
    """Fills in one `Select` after it and its subqueries have been compiled."""

    def __init__(
        self,
        compiler: Any,
        select: Select,
        tables: list[_Table],
        compiled: list[tuple[object, Select]],
        trusts_joins: bool,
    ) -> None:
        self._compiler = compiler
        self._select = select
        self._tables = tables
        self._compiled = compiled
        self._subqueries = [(made_from, each) for made_from, each in compiled if each.outer is select]
        self._trusts_joins = trusts_joins

    def read(self, statement: Any, columns: Sequence[str], froms: Sequence[Any]) -> None:
        select = self._select
        # A suffix is raw SQL, which may continue the last condition, or add a UNION.
        conjuncts = []
        if not statement._suffixes:
            conjuncts = list(conjuncts_of(statement._where_criteria))
        for source in froms:
            self._add_source(source, conjuncts)
        if not (statement._suffixes or statement._statement_hints):
            for found in filter(None, map(_COLUMN.fullmatch, columns)):
                select.outputs[found[3] or found[2]] = Reference(found[1], found[2])
        select.equalities += self._equalities(conjuncts)
        for each in filter(is_plain, conjuncts):
            self._add_subquery_condition(each)

    def _add_source(self, source: Any, conjuncts: Sequence[Any]) -> None:
        """Add a part of the FROM. Each of its rows must meet the conjuncts to matter."""
        if isinstance(source, selectable.FromGrouping):
            self._add_source(source.element, conjuncts)
        elif isinstance(source, selectable.Join):
            self._add_join(source, conjuncts)
        else:
            found = self._add_leaf(source, conjuncts)
            sources = self._select.sources
            if (alias := self._alias_of(source)) is None:  # raw SQL, which may hide the aliases of outer queries
                self._select.outer = None
            elif not has_own_sql(source) and alias not in sources:
                sources[alias] = found
            else:
                sources[alias] = None

    def _add_join(self, join: Any, conjuncts: Sequence[Any]) -> None:
        own = []
        if self._trusts_joins and is_plain(join) and not join.full:
            own = list(conjuncts_of([join.onclause]))
        first = len(self._select.sources)
        self._add_source(join.left, conjuncts if join.isouter else [*conjuncts, *own])
        middle = len(self._select.sources)
        self._add_source(join.right, [*conjuncts, *own])
        aliases = list(self._select.sources)
        self._select.joins.append(
            Join(aliases[first:middle], aliases[middle:], not join.isouter, list(self._equalities(own)))
        )

    def _add_leaf(self, source: Any, conjuncts: Sequence[Any]) -> int | Select | None:
        if isinstance(source, selectable.Alias):
            table = source.element
        else:
            table = source
        if isinstance(table, selectable.TableClause):
            conditions = conditions_of(source, conjuncts)
            casts = [(column, cast_of(self._compiler, bind)) for column, bind in conditions]
            compared = list(compared_in(self._compiler, source, conjuncts))
            self._tables.append(_Table(From(plain_name(table.name), conditions), self._name_of(table), casts, compared))
            return len(self._tables) - 1
        if not isinstance(source, selectable.CTE):
            body = _made_from(source, self._subqueries)
        elif body := None if source.recursive or source._suffixes else _made_from(source.element, self._compiled):
            body.is_shared = True
        if body is not None and not isinstance(source, selectable.Lateral):
            body.outer = None  # it can't name the tables beside it
        return body

    def _name_of(self, table: Any) -> str:
        preparer = self._compiler.preparer
        schema = preparer.schema_for_object(table)
        return f"{preparer.quote_schema(schema) + '.' if schema else ''}{preparer.quote(table.name)}"

    def _alias_of(self, source: Any) -> str | None:
        if isinstance(source, selectable.TableClause):
            return self._name_of(source)
        if isinstance(source, selectable.AliasedReturnsRows):
            return next((found.alias for found in map(self._reference, source.c) if found), None)
        return None

    def _reference(self, column: Any) -> Reference | None:
        while isinstance(column, (Grouping, Label)):
            column = column.element
        if not isinstance(column, ColumnClause) or column.is_literal or has_own_sql(column):
            return None
        found = _COLUMN.fullmatch(self._compiler.process(column))
        return Reference(found[1], found[2]) if found else None

    def _equalities(self, conjuncts: Sequence[Any]) -> Iterator[Equality]:
        for each in conjuncts:
            if isinstance(each, BinaryExpression) and each.operator is operators.eq and is_plain(each):
                left = self._reference(each.left)
                right = self._reference(each.right)
                if left and right:
                    yield left, right

    def _add_subquery_condition(self, condition: Any) -> None:
        if isinstance(condition, BinaryExpression) and condition.operator is operators.in_op:
            column = self._reference(condition.left)
            inner = _made_from(condition.right, self._subqueries)
            if column and inner:
                self._select.memberships.append((column, inner))
        elif isinstance(condition, UnaryExpression):
            if condition.operator is operators.is_true:  # and_() wraps an EXISTS like this
                for each in conjuncts_of([condition.element]):
                    self._add_subquery_condition(each)
            elif condition.operator is operators.exists and (inner := _made_from(condition.element, self._subqueries)):
                self._select.required.append(inner)


def _unwrapped(element: Any) -> Any:
    while isinstance(element, _WRAPPERS) and is_plain(element):
        element = element.element
    return element


def _made_from(element: Any, compiled: Sequence[tuple[object, Select]]) -> Select | None:
    """Return the SELECT to which a subquery was compiled. Return None if that has happened several times."""
    statement = _unwrapped(element)
    found = [select for made_from, select in compiled if made_from is statement]
    if len(found) == 1 and not has_own_sql(statement):
        return found[0]
    return None
