"""Finds the conditions in the WHERE of an SQLAlchemy statement, and the values that are sent for them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from sqlalchemy.sql import operators
from sqlalchemy.sql.elements import BinaryExpression, BindParameter, BooleanClauseList, ColumnClause, Grouping

from ..listeners import RowsGuard
from ..slices.occurrences import UNKNOWN, Occurrence

PATCH = "sqlalchemy.slices"


class Aborted(Exception):
    """Wraps the driver's error if peerage's query for keys has failed and aborted the application's transaction."""


class guard(RowsGuard):  # noqa: N801  (it is used like `contextlib.suppress`)
    __slots__ = ()
    patch = PATCH

    def absorbs(self, error: BaseException) -> bool:
        """Raise a database error that has aborted the transaction, such as a deadlock or a lock timeout.

        The application's statement would have met the same error, and can no longer succeed."""
        if isinstance(error, Aborted):
            raise error.args[0] from None
        return super().absorbs(error)


class From(NamedTuple):
    """Describes one use of a table in a statement, with the columns that the WHERE compares with bound parameters."""

    table: str
    conditions: list[tuple[str, BindParameter[Any]]]


def conjuncts_of(parts: Iterable[Any]) -> Iterator[Any]:
    for part in parts:
        if isinstance(part, Grouping):
            yield from conjuncts_of([part.element])
        elif isinstance(part, BooleanClauseList) and part.operator is operators.and_:
            yield from conjuncts_of(part.clauses)
        else:
            yield part


def is_plain(element: object) -> bool:
    """Return whether an expression compiles as SQLAlchemy defines it. A subclass or `@compiles` may emit any SQL."""
    return all(
        cls.__module__.startswith("sqlalchemy.") and "_compiler_dispatcher" not in vars(cls)
        for cls in type(element).__mro__
        if hasattr(cls, "_compiler_dispatch")
    )


def conditions_of(source: Any, conjuncts: Sequence[Any]) -> list[tuple[str, BindParameter[Any]]]:
    """Return the columns of a table or alias that are compared by `=` or IN, each with its bound parameter.

    The ORM works with annotated copies of tables, so the originals are compared."""
    return [
        (column.name, value)
        for part in conjuncts
        if isinstance(part, BinaryExpression) and part.operator in (operators.eq, operators.in_op) and is_plain(part)
        for column, value in ((part.left, part.right), (part.right, part.left))
        if isinstance(column, ColumnClause)
        and not column.is_literal
        and column.table is not None
        and column.table._deannotate() is source._deannotate()
        and isinstance(value, BindParameter)
        and not value.type._has_bind_expression
    ]


def sent_for(context: Any, name: str | None) -> Iterator[object]:
    """Yield the values that the driver gets for a bound parameter, across an IN list and all rows of `executemany`."""
    expanded = (getattr(context, "_expanded_parameters", None) or {}).get(name, [name])
    process = context.compiled._bind_processors.get(name)
    for row in context.compiled_parameters:
        for each in expanded:
            yield UNKNOWN if each not in row else process(row[each]) if process else row[each]


def occurrence_of(context: Any, source: From) -> Occurrence:
    names = context.compiled.bind_names
    return Occurrence(
        source.table, [(column, sent_for(context, names.get(bind))) for column, bind in source.conditions]
    )
