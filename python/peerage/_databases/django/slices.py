"""Patches Django's SQL compilers, and reports to slices/ which key values each query reads."""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any

from django.db.models.sql.compiler import SQLCompiler, SQLDeleteCompiler, SQLInsertCompiler, SQLUpdateCompiler

from ..._interruptions import expected
from ..._patches import failures, install, note_failure
from ..slices.connection import ConnectionSlices
from ..slices.occurrences import Occurrence, plain_name
from ..tables import run_reads
from .statements import PATCH, Compiled, Statement, conditions_of, guard
from .transactions import blocks_of_test_case
from .written_rows import ChangeStatement, InsertStatement


def _occurrences(compiler: Any) -> list[Occurrence]:
    """Return the tables in the FROM of a SELECT that has just been compiled, apart from those of `select_related`."""
    query = compiler.query
    # A UNION, or a filter on a window function, only wraps inner queries. Their own compilers report their tables.
    if query.combinator or compiler.qualify:
        return []
    return [Occurrence(plain_name(join.table_name), conditions_of(compiler, compiler.where, alias))
            for alias, join in query.alias_map.items() if query.alias_refcount[alias]]


class _Select(Statement):
    def __init__(self, compiler: Any) -> None:
        super().__init__(compiler)
        # For the SQL of the query and of each subquery: its tables and conditions, once for each time it was compiled.
        self.parts: dict[str, list[list[Occurrence]]] = {}

    def follow(self, slices: ConnectionSlices, text: str, send: Callable[[str], object], cursor: Any) -> object:
        with guard():
            if (query := slices.take_query(self._noted)) is not None:
                query.explain(each for part, times in self.parts.items() if len(times) == self._count(part)
                              for occurrences in times for each in occurrences)
        return send(text)

    def _count(self, part: str) -> int:
        """Return how often a SELECT occurs in the final SQL. Django compiles some subqueries and then omits them."""
        return 1 if part == self._noted else self._noted.count(f"({part})")


# -- patches ---------------------------------------------------------------------------------------------


def _statement_of(compiler: Any) -> Statement | None:
    connection = compiler.connection
    if connection.vendor != "postgresql" or PATCH in failures or "as_sql" in vars(compiler):
        return None
    if not isinstance(compiler, (SQLInsertCompiler, SQLUpdateCompiler, SQLDeleteCompiler)):
        return None if run_reads.current() is None else _Select(compiler)
    if blocks_of_test_case(connection):     # a TestCase may assert the SQL of a write, so add no RETURNING
        return None
    return InsertStatement(compiler) if isinstance(compiler, SQLInsertCompiler) else ChangeStatement(compiler)


def _following(execute_sql: Callable[..., object]) -> Callable[..., object]:
    @functools.wraps(execute_sql)
    def following(compiler: object, *args: object, **kwargs: object) -> object:
        try:
            statement = _statement_of(compiler)
        except expected() as error:
            statement = None
            note_failure(PATCH, error)
        if statement is None:
            return execute_sql(compiler, *args, **kwargs)
        return statement.run(functools.partial(execute_sql, compiler, *args, **kwargs))

    return following


def _noting_select(as_sql: Callable[..., Compiled]) -> Callable[..., Compiled]:
    @functools.wraps(as_sql)
    def noting(compiler: Any, *args: object, **kwargs: object) -> Compiled:
        if run_reads.current() is None:
            return as_sql(compiler, *args, **kwargs)
        made = as_sql(compiler, *args, **kwargs)
        with guard():
            wrappers = compiler.connection.execute_wrappers
            if wrappers and isinstance(statement := wrappers[-1], _Select):
                statement.parts.setdefault(made[0], []).append(_occurrences(compiler))
        return made

    return noting


def watch(_engine: None) -> None:
    """Do nothing. Importing this module has patched Django's compilers, and all connections use those."""


with install(PATCH) as _patch:
    _patch.wrap(SQLCompiler, "as_sql", _noting_select)
    _patch.wrap(SQLCompiler, "execute_sql", _following)
    _patch.wrap(SQLInsertCompiler, "execute_sql", _following)
