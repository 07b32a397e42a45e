"""Finds the conditions of a WHERE that compare one column with given values, for rule 13 of slices/__init__.py."""

from __future__ import annotations

import itertools
import re
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

from sqlalchemy.sql import operators
from sqlalchemy.sql.elements import AsBoolean, BinaryExpression, BindParameter, ColumnClause, False_, True_

from ..slices.occurrences import COMPARED_MAX, Comparison
from .statements import is_plain, sent_for

_TESTS: dict[object, str] = {
    operators.eq: "= {}",
    operators.ne: "<> {}",
    operators.lt: "< {}",
    operators.le: "<= {}",
    operators.gt: "> {}",
    operators.ge: ">= {}",
    operators.in_op: "IN ({})",
    operators.between_op: "BETWEEN {} AND {}",
}
_PLAIN_SQL = re.compile(r'[\w :.,()"-]*')


class Compared(NamedTuple):
    """Describes a comparison in a compiled statement, whose values differ with each execution."""

    text: str  # has {} for each bound parameter
    binds: list[tuple[BindParameter[Any], str]]  # each with its cast


def cast_of(compiler: Any, bind: BindParameter[Any]) -> str:
    """Return the SQL that follows a parameter's placeholder, such as "::VARCHAR"."""
    dialect = compiler.dialect
    kind = bind.type._unwrapped_dialect_impl(dialect)
    if not is_plain(bind):
        return "?"
    if dialect._bind_typing_render_casts and kind.render_bind_cast:
        return str(compiler.render_bind_cast(bind.type, kind, ""))
    return ""


def compared_in(compiler: Any, source: Any, conjuncts: Iterable[Any]) -> Iterator[Compared]:
    for each in filter(is_plain, conjuncts):
        column, test, operands = _parts_of(each)
        if _is_column_of(column, source) and all(map(_is_sent_as_it_is, operands)):
            name = compiler.preparer.quote(column.name)
            binds = [(bind, cast_of(compiler, bind)) for bind in operands]
            if _PLAIN_SQL.fullmatch(name + "".join(cast for _, cast in binds)):
                yield Compared(f"{name} {test}", binds)


def _parts_of(condition: Any) -> tuple[Any, str, list[Any]]:
    """Return what a condition tests, the SQL of that test, and its operands. Any other condition tests itself."""
    if isinstance(condition, AsBoolean):
        return condition.element, f"= {condition.operator is operators.is_true}", []
    if isinstance(condition, BinaryExpression) and not condition.modifiers.get("symmetric"):
        operator = condition.operator
        right = condition.right
        if operator in (operators.eq, operators.is_) and isinstance(right, (True_, False_)):
            return condition.left, f"= {isinstance(right, True_)}", []
        if operator is operators.between_op:
            return condition.left, _TESTS[operator], list(right.clauses)
        if operator in _TESTS:
            return condition.left, _TESTS[operator], [right]
    return condition, "= true", []


def _is_column_of(column: Any, source: Any) -> bool:
    if not isinstance(column, ColumnClause) or column.is_literal or not is_plain(column):
        return False
    return column.table is not None and column.table._deannotate() is source._deannotate()


def _is_sent_as_it_is(bind: Any) -> bool:
    return isinstance(bind, BindParameter) and not bind.literal_execute and not bind.type._has_bind_expression


def comparisons_of(context: Any, compared: Iterable[Compared]) -> Iterator[Comparison]:
    """Yield the comparisons with the values of one execution."""
    for text, binds in compared:
        operands = []
        values = []
        for bind, cast in binds:
            sent = list(itertools.islice(sent_for(context, context.compiled.bind_names.get(bind)), COMPARED_MAX + 1))
            operands.append(", ".join("{}" + cast for _ in sent))
            values += sent
        if all(operands) and len(values) <= COMPARED_MAX:
            yield Comparison(text.format(*operands), values)
