"""Patches Django's SQL compilers, and reports the key values that each query reads, for row dependencies (slices/)."""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any

from django.db.models.sql.compiler import SQLCompiler, SQLDeleteCompiler, SQLInsertCompiler, SQLUpdateCompiler

from ..._base.interruptions import expected
from ..._base.patches import install
from ..._node.usage import begin_overhead
from ..drivers import LostConnection
from ..listeners import note_unfollowed_rows
from ..slices.connection import ConnectionSlices
from ..tables import run_reads
from .selects import Selects
from .statements import PATCH, Compiled, Statement, guard
from .transactions import blocks_of_test_case, driver_of
from .written_rows import ChangeStatement, InsertStatement


class _Select(Statement):
    def __init__(self, compiler: Any) -> None:
        super().__init__(compiler)
        self.selects = Selects()

    def follow(self, slices: ConnectionSlices, text: str, send: Callable[[str], object], cursor: Any) -> object:
        query = None
        connection = self.compiler.connection
        with guard():
            if (query := slices.take_query(self._noted)) is not None:
                query.explain(*self.selects.found_in(self._noted), self.selects.outermost(self._noted))
        result = send(text)
        if query is not None and query.needs_lookup:
            try:
                with guard():
                    query.look_up(driver_of(connection), "%s", cursor.cursor)
            except LostConnection as lost:
                with connection.wrap_database_errors:
                    raise lost.error from None
        return result


# -- patches ---------------------------------------------------------------------------------------------


def _statement_of(compiler: Any) -> Statement | None:
    connection = compiler.connection
    if connection.vendor != "postgresql" or "as_sql" in vars(compiler):
        return None
    if not isinstance(compiler, (SQLInsertCompiler, SQLUpdateCompiler, SQLDeleteCompiler)):
        if run_reads.current() is None:
            return None
        return _Select(compiler)
    if blocks_of_test_case(connection):  # a TestCase may assert the SQL of a write, so add no RETURNING
        return None
    if isinstance(compiler, SQLInsertCompiler):
        return InsertStatement(compiler)
    return ChangeStatement(compiler)


def _following(execute_sql: Callable[..., object]) -> Callable[..., object]:
    @functools.wraps(execute_sql)
    def following(compiler: object, *args: object, **kwargs: object) -> object:
        overhead = begin_overhead()
        try:
            statement = _statement_of(compiler)
        except expected() as error:
            statement = None
            note_unfollowed_rows(PATCH, error)
        if statement is None:
            return execute_sql(compiler, *args, **kwargs)
        return statement.run(functools.partial(execute_sql, compiler, *args, **kwargs), overhead)

    return following


def _noting_select(as_sql: Callable[..., Compiled]) -> Callable[..., Compiled]:
    @functools.wraps(as_sql)
    def noting(compiler: Any, *args: object, **kwargs: object) -> Compiled:
        overhead = begin_overhead()
        wrappers = run_reads.current() and getattr(compiler.connection, "execute_wrappers", None)
        if wrappers and isinstance(statement := wrappers[-1], _Select):
            return statement.selects.compile(compiler, functools.partial(as_sql, compiler, *args, **kwargs), overhead)
        return as_sql(compiler, *args, **kwargs)

    return noting


def watch(_engine: None) -> None:
    """Do nothing. Importing this module has patched Django's compilers, and all connections use those."""


with install(PATCH) as _patch:
    _patch.wrap(SQLCompiler, "as_sql", _noting_select)
    _patch.wrap(SQLCompiler, "execute_sql", _following)
    _patch.wrap(SQLInsertCompiler, "execute_sql", _following)
    if hasattr(SQLUpdateCompiler, "execute_returning_sql"):  # Django 6 saves expressions such as F() by this method
        _patch.wrap(SQLUpdateCompiler, "execute_returning_sql", _following)
