"""Reports to slices/ which key values each INSERT, UPDATE and DELETE of SQLAlchemy writes.

SQLAlchemy writes many rows by `executemany`, which can't return rows. So the keys of written rows are read by one
further query, and only inside a transaction. That query comes after an UPDATE, which has locked its rows by then. It
comes before a DELETE, and must then lock the rows itself. To cause no new deadlock, it is sent only if it is certain
which rows the DELETE would lock, and in which order.
"""

from __future__ import annotations

import contextlib
import functools
import re
import weakref
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from sqlalchemy.sql.elements import ColumnClause
from sqlalchemy.sql.selectable import TableClause
from sqlalchemy.types import TypeDecorator

from ..drivers import Fate
from ..slices.connection import ConnectionSlices
from ..slices.keys import VALUES_MAX
from ..slices.occurrences import UNKNOWN, plain_name
from ..slices.writes import Change, Insert
from ..sql import restrictions
from .connections import driver_of, has_autocommit_on
from .statements import Aborted, From, conditions_of, conjuncts_of, guard, occurrence_of, sent_for

FIRST_BATCH = "_peerage_insert"     # the attribute in which an execution context keeps the `Insert` of its first batch
RESULT = "_setup_result_proxy"      # the method that an execution context runs after its last statement

_PLACEHOLDER = re.compile(r"%\((\w+)\)s(?:::(?:INTEGER|BIGINT|SMALLINT|UUID))?")
_STYLES = {"numeric_dollar": "${}", "format": "%s", "pyformat": "%s"}       # the placeholder for each paramstyle


class Write(NamedTuple):
    """Describes an INSERT, UPDATE or DELETE."""

    table: TableClause
    where: From
    has_one_condition: bool
    # For each column that is set, the name of its bound parameter in each row of VALUES. None stands for an expression.
    assigned: dict[str, list[str | None]]


def write_of(statement: Any, rows: Sequence[Sequence[Any]]) -> Write | None:
    table, assigned = statement.table, dict[str, list[str | None]]()
    if not isinstance(table, TableClause) or getattr(statement, "select", None) is not None:
        return None
    for column, _, text, *_ in (each for row in rows for each in row):
        if not isinstance(column, ColumnClause) or column.is_literal:
            return None
        assigned.setdefault(column.name, []).append(found[1] if (found := _PLACEHOLDER.fullmatch(text or "")) else None)
    conjuncts = list(conjuncts_of(getattr(statement, "_where_criteria", ())))
    return Write(table, From(plain_name(table.name), conditions_of(table, conjuncts)), len(conjuncts) == 1, assigned)


def _given(context: Any, write: Write) -> Iterator[tuple[str, Iterator[object]]]:
    for column, names in write.assigned.items():
        yield column, (value for name in names for value in sent_for(context, name))


def explain_write(context: Any, write: Write, slices: ConnectionSlices, text: str) -> None:
    if context.isinsert:
        if (insert := slices.take_insert(text, write.where.table)) is not None:
            _explain_insert(context, write, insert)
    else:
        where, columns = occurrence_of(context, write.where), [column.name for column in write.table.columns]
        if (change := slices.take_change(text, where, columns, write.assigned)) is not None:
            _explain_change(context, write, change)


def _explain_insert(context: Any, write: Write, insert: Insert) -> None:
    if (first := vars(context).setdefault(FIRST_BATCH, insert)) is insert:
        for column, values in _given(context, write):
            insert.give(column, values)
    else:
        insert.give_as(first)
    # In autocommit mode, the invalidation is sent before SQLAlchemy fetches the new primary keys, so they stay unknown.
    if context.compiled.implicit_returning and not has_autocommit_on(context.root_connection):
        _After.add(context, functools.partial(_finish_insert, write, insert))
    else:
        insert.finish()


def _explain_change(context: Any, write: Write, change: Change) -> None:
    for column, values in _given(context, write):
        change.assign(column, values)
    table = restrictions.target_of(context.statement)
    # In autocommit mode, no lock lasts from our query to the statement, so another writer could change the keys.
    may_query = context.dialect.paramstyle in _STYLES and not has_autocommit_on(context.root_connection)
    if table is None or not (change.needs_rows and may_query):
        change.finish()
    elif context.isupdate:
        _After.add(context, functools.partial(_finish_update, table, change))
    else:
        _finish_delete(table, change, _deleted_ids(context, write, change), context)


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
        context = self._context()
        result = getattr(type(context), RESULT)(context, *args, **kwargs)
        with guard():
            for step in self._steps:
                step(context)
        return result


def _finish_insert(write: Write, insert: Insert, context: Any) -> None:
    """Add the primary keys that the database has generated, and report the INSERT."""
    rows = context.inserted_primary_key_rows
    returned = {each.name for each in context.compiled.implicit_returning if isinstance(each, ColumnClause)}
    for at, column in enumerate(write.table.primary_key if len(rows) == len(context.compiled_parameters) else ()):
        if column.name in returned and not isinstance(column.type, TypeDecorator):
            insert.give(column.name, (UNKNOWN if row[at] is None else row[at] for row in rows))
    insert.finish()


def _finish_update(table: str, change: Change, context: Any) -> None:
    """Query the keys of the rows that an UPDATE has written and still locks, and report the UPDATE.

    The rows are found again by those key columns of its WHERE that it has not changed."""
    where = {column: list(values) for column, values in change.restricted.items() if column not in change.assigned}
    if where:
        query = f"{_query_for(context, table, change, where)} LIMIT {VALUES_MAX + 1}"
        change.learn(_fetch(context, query, *where.values()))
    change.finish()


def _deleted_ids(context: Any, write: Write, change: Change) -> list[str]:
    """Return the primary keys that a DELETE names, in its order, or an empty list if locking them first is not safe.

    If a foreign key refers to the table, deleting a row may lock the rows that refer to it. Locking several rows first
    would then change the order of the locks, and could cause a deadlock."""
    table = change.table
    if not (table.may_lock and write.has_one_condition and table.primary in change.restricted):
        return []
    [(column, sent)] = occurrence_of(context, write.where).conditions
    ids = [each for value in sent for each in table.keys[column].values_of([value]) or ()]
    is_one_by_one = len(ids) == len(context.compiled_parameters)
    return ids if is_one_by_one and (len(ids) == 1 or not table.is_referenced) else []


def _finish_delete(table: str, change: Change, ids: list[str], context: Any) -> None:
    """Lock the rows that a DELETE is about to remove, query their keys, and report the DELETE."""
    if ids and (primary := change.table.primary) is not None:
        order = f'ORDER BY array_position({_array(context, change, primary, 2)}, "{primary}"{_cast(change, primary)})'
        # Take the table's lock before the locks of the rows, as the DELETE itself would.
        table_lock = f"WITH peerage_lock AS (DELETE FROM {table} WHERE false)"
        query = f"{table_lock} {_query_for(context, table, change, [primary])} {order} FOR UPDATE"
        rows = _fetch(context, query, ids, ids)
        if len(rows) == len(set(ids)):      # a missing row is not locked, and may be inserted before the DELETE runs
            change.learn(rows)
    change.finish()


def _cast(change: Change, column: str) -> str:
    return "::uuid" if change.table.keys[column].is_uuid else "::int8"


def _array(context: Any, change: Change, column: str, number: int) -> str:
    return f"CAST({_STYLES[context.dialect.paramstyle].format(number)} AS text[]){_cast(change, column)}[]"


def _query_for(context: Any, table: str, change: Change, columns: Iterable[str]) -> str:
    """Return a query for the keys of the rows that have given values in `columns`.

    Each column gets one array as its parameter, so a driver can reuse the prepared statement for any number of rows."""
    keys = ", ".join(f'"{column}"::text AS "{column}"' for column in change.columns)
    conditions = " AND ".join(f'"{column}" = ANY ({_array(context, change, column, number)})'
                              for number, column in enumerate(columns, 1))
    return f"SELECT {keys} FROM {table} WHERE {conditions}"


def _fetch(context: Any, query: str, *parameters: list[str]) -> list[Sequence[object]]:
    with contextlib.closing(context.root_connection.connection.cursor()) as cursor:
        try:
            cursor.execute(query, parameters)
        except Exception as error:
            if driver_of(context.root_connection).reported_fate() is Fate.INTACT:
                raise
            raise Aborted(error) from None
        return [list(row.values()) if isinstance(row, Mapping) else row for row in cursor.fetchall()]
