"""Reports to slices/ which key values each INSERT, UPDATE and DELETE of SQLAlchemy writes.

A single UPDATE or DELETE returns its keys (write_cursors.py). Those of an `executemany` are looked up (key_lookups.py).
"""

from __future__ import annotations

import functools
import re
import weakref
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple

from sqlalchemy.sql.elements import ColumnClause
from sqlalchemy.sql.selectable import TableClause
from sqlalchemy.types import TypeDecorator

from ..slices.connection import ConnectionSlices
from ..slices.cursors import disguised
from ..slices.occurrences import UNKNOWN, plain_name
from ..slices.returning import Returning
from ..slices.writes import Change, Insert
from ..sql.facts import SqlFacts, facts_of
from .connections import has_autocommit_on
from .key_lookups import counts_all_rows, lookup_for
from .statements import From, conditions_of, conjuncts_of, guard, occurrence_of, sent_for
from .write_cursors import Replacement, WriteCursor

FIRST_BATCH = "_peerage_insert"  # the attribute in which an execution context keeps the `Insert` of its first batch
CURSOR = "_peerage_cursor"  # the attribute in which it keeps its `WriteCursor`
RESULT = "_setup_result_proxy"  # the method that an execution context runs after its last statement

_PLACEHOLDER = re.compile(r"%\((\w+)\)s(?:::(?:INTEGER|BIGINT|SMALLINT|UUID))?")


class Write(NamedTuple):
    """Describes an INSERT, UPDATE or DELETE."""

    table: TableClause
    where: From
    conditions: int  # how many the top level of its WHERE has, of any kind
    may_add_nothing: bool  # whether it is an INSERT with ON CONFLICT
    # For each column that is set, the name of its bound parameter in each row of VALUES. None stands for an expression.
    assigned: dict[str, list[str | None]]


def write_of(statement: Any, rows: Sequence[Sequence[Any]]) -> Write | None:
    table = statement.table
    assigned = dict[str, list[str | None]]()
    if not isinstance(table, TableClause) or getattr(statement, "select", None) is not None:
        return None
    for column, _, text, *_ in (each for row in rows for each in row):
        if not isinstance(column, ColumnClause) or column.is_literal:
            return None
        assigned.setdefault(column.name, []).append(found[1] if (found := _PLACEHOLDER.fullmatch(text or "")) else None)
    conjuncts = list(conjuncts_of(getattr(statement, "_where_criteria", ())))
    return Write(
        table,
        From(plain_name(table.name), conditions_of(table, conjuncts)),
        len(conjuncts),
        getattr(statement, "_post_values_clause", None) is not None,
        assigned,
    )


def _given(context: Any, write: Write) -> Iterator[tuple[str, Iterator[object]]]:
    for column, names in write.assigned.items():
        yield column, (value for name in names for value in sent_for(context, name))


def cursor_for(context: Any, write: Write, cursor: object) -> object:
    """Return the cursor that a write gets in place of the driver's."""
    is_single = not (context.executemany or context._is_server_side)
    if is_single and (write.may_add_nothing or not context.isinsert):
        stand_in = WriteCursor(cursor)
        shown = disguised(stand_in, cursor)
        vars(context)[CURSOR] = shown
        return shown
    return cursor


def explain_write(context: Any, write: Write, slices: ConnectionSlices, text: str) -> None:
    if context.isinsert:
        if (insert := slices.take_insert(text, write.where.table)) is not None:
            _explain_insert(context, write, insert)
    else:
        where = occurrence_of(context, write.where)
        columns = [column.name for column in write.table.columns]
        sql = slices.facts_of(text)
        if (change := slices.take_change(text, where, columns, write.assigned)) is not None:
            if text != context.statement:  # a listener has added a comment
                sql = facts_of(context.statement)
            _explain_change(context, sql, write, change)


def _explain_insert(context: Any, write: Write, insert: Insert) -> None:
    if (first := vars(context).setdefault(FIRST_BATCH, insert)) is insert:
        for column, values in _given(context, write):
            insert.give(column, values)
    else:
        insert.give_as(first)
    if context.cursor is vars(context).get(CURSOR):
        count = functools.partial(_count_inserted, weakref.ref(context), write, insert)
        context.cursor.replace(Replacement(context.statement, context.statement, count))
    else:
        _await_new_keys(context, write, insert)


def _count_inserted(context: weakref.ref[Any], write: Write, insert: Insert, cursor: Any) -> object:
    with guard():
        if cursor.rowcount == 0:
            insert.finish(has_rows=False)
        else:
            _await_new_keys(context(), write, insert)
    return cursor


def _await_new_keys(context: Any, write: Write, insert: Insert) -> None:
    # In autocommit mode, the invalidation is sent before SQLAlchemy fetches the new primary keys, so they stay unknown.
    if context.compiled.implicit_returning and not has_autocommit_on(context.root_connection):
        _After.add(context, functools.partial(_finish_insert, write, insert))
    else:
        insert.finish()


def _explain_change(context: Any, sql: SqlFacts, write: Write, change: Change) -> None:
    for column, values in _given(context, write):
        change.assign(column, values)
    if context.cursor is vars(context).get(CURSOR):
        returning = Returning(change, sql, has_one_condition=write.conditions == 1)
        finish = functools.partial(returning.finish, guard=guard)
        context.cursor.replace(Replacement(returning.original, returning.text, finish))
    elif not context.executemany or has_autocommit_on(context.root_connection):
        # In autocommit mode, no lock lasts from a lookup to the statement, so another writer could change the keys.
        change.finish()
    else:
        lookup = lookup_for(context, sql, change, write.conditions)
        if lookup is not None and context.isupdate:
            _After.add(context, lookup.after_update)
        elif lookup is not None:
            lookup.before_delete(context)
        _After.add(context, functools.partial(_finish_many, change))


class _After:
    """Runs callbacks after an execution context has sent all its statements, by wrapping its method named in RESULT.

    It refers to the context weakly, because a reference cycle would delay the connection's return to the pool."""

    def __init__(self, context: object) -> None:
        self._context = weakref.ref(context)
        self._steps: list[Callable[[Any], None]] = []

    @classmethod
    def add(cls, context: object, step: Callable[[Any], None]) -> None:
        if not hasattr(type(context), RESULT):
            raise AttributeError(f"a context lacks {RESULT}")
        vars(context).setdefault(RESULT, cls(context))._steps.append(step)

    def __call__(self, *args: object, **kwargs: object) -> object:
        context: Any = self._context()
        result = getattr(type(context), RESULT)(context, *args, **kwargs)
        try:
            with guard():
                for step in self._steps:
                    step(context)
        except context.dialect.loaded_dbapi.Error as error:
            # SQLAlchemy must wrap the error of a lookup, and discard a lost connection.
            context.root_connection._handle_dbapi_exception(error, None, None, None, context)
            raise
        return result


def _finish_insert(write: Write, insert: Insert, context: Any) -> None:
    """Add the primary keys that the database has generated, and report the INSERT."""
    rows = context.inserted_primary_key_rows
    returned = {each.name for each in context.compiled.implicit_returning if isinstance(each, ColumnClause)}
    for at, column in enumerate(write.table.primary_key if len(rows) == len(context.compiled_parameters) else ()):
        if column.name in returned and not isinstance(column.type, TypeDecorator):
            insert.give(column.name, (UNKNOWN if row[at] is None else row[at] for row in rows))
    insert.finish()


def _finish_many(change: Change, context: Any) -> None:
    change.finish(has_rows=context.rowcount != 0 or not counts_all_rows(context))
