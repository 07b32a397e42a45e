"""Reports to slices/ which key values each statement of SQLAlchemy reads or writes, for sync and async engines.

SQLAlchemy caches compiled statements. So a statement's tables and conditions are recorded once, as a `_Shape`, while it
is compiled. Each execution fills in the values of the parameters.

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

from sqlalchemy import event
from sqlalchemy.engine import Dialect, Engine
from sqlalchemy.sql import crud, operators
from sqlalchemy.sql.compiler import SQLCompiler
from sqlalchemy.sql.elements import BinaryExpression, BindParameter, BooleanClauseList, ColumnClause, Grouping
from sqlalchemy.sql.selectable import Alias, FromGrouping, Join, TableClause
from sqlalchemy.types import TypeDecorator

from ..._patches import failures, install, note_failure
from ..drivers import Fate
from ..slices.connection import ConnectionSlices
from ..slices.keys import VALUES_MAX
from ..slices.occurrences import UNKNOWN, Occurrence, plain_name
from ..slices.writes import Change, Insert
from ..sql import restrictions
from ..tables import run_reads
from .connections import driver_of, has_autocommit_on, record_of

PATCH = "sqlalchemy.slices"
SHAPE = "_peerage_shape"        # the attribute in which a compiled statement keeps its `_Shape`
FIRST_BATCH = "_peerage_insert"     # the attribute in which an execution context keeps the `Insert` of its first batch
RESULT = "_setup_result_proxy"      # the method that an execution context runs after its last statement

_PLACEHOLDER = re.compile(r"%\((\w+)\)s(?:::(?:INTEGER|BIGINT|SMALLINT|UUID))?")
_STYLES = {"numeric_dollar": "${}", "format": "%s", "pyformat": "%s"}       # the placeholder for each paramstyle

_dialects: weakref.WeakSet[Dialect] = weakref.WeakSet()     # the dialect of each engine that has rows=True


class _Aborted(Exception):
    """Wraps the driver's error if peerage's query for keys has failed and aborted the application's transaction."""


@contextlib.contextmanager
def _guard() -> Iterator[None]:
    """Log an error of the enclosed code instead of raising it. The statement then counts for its whole tables.

    A database error that has aborted the transaction is raised, such as a deadlock or a lock timeout. The application's
    statement would have met the same error, and can no longer succeed."""
    try:
        yield
    except _Aborted as aborted:
        raise aborted.args[0] from None
    except Exception as error:
        note_failure(PATCH, error)


# -- shapes ----------------------------------------------------------------------------------------------


class _From(NamedTuple):
    """Describes one use of a table in a statement, with the columns that the WHERE compares with bound parameters."""

    table: str
    conditions: list[tuple[str, BindParameter[Any]]]


class _Write(NamedTuple):
    """Describes an INSERT, UPDATE or DELETE."""

    table: TableClause
    where: _From
    has_one_condition: bool
    # For each column that is set, the name of its bound parameter in each row of VALUES. None stands for an expression.
    assigned: dict[str, list[str | None]]


class _Shape:
    """Holds the tables and conditions of all SELECTs in a compiled statement, and what the statement writes."""

    def __init__(self) -> None:
        self.selects: list[_From] = []
        self.write: _Write | None = None


def _conjuncts(parts: Iterable[Any]) -> Iterator[Any]:
    for part in parts:
        if isinstance(part, Grouping):
            yield from _conjuncts([part.element])
        elif isinstance(part, BooleanClauseList) and part.operator is operators.and_:
            yield from _conjuncts(part.clauses)
        else:
            yield part


def _is_plain(element: object) -> bool:
    """Return whether an expression compiles as SQLAlchemy defines it. A subclass or `@compiles` may emit any SQL."""
    return all(cls.__module__.startswith("sqlalchemy.") and "_compiler_dispatcher" not in vars(cls)
               for cls in type(element).__mro__ if hasattr(cls, "_compiler_dispatch"))


def _conditions(source: Any, conjuncts: Sequence[Any]) -> list[tuple[str, BindParameter[Any]]]:
    """Return the columns of a table or alias that are compared by `=` or IN, each with its bound parameter.

    The ORM works with annotated copies of tables, so the originals are compared."""
    return [(column.name, value) for part in conjuncts
            if isinstance(part, BinaryExpression) and part.operator in (operators.eq, operators.in_op)
            and _is_plain(part)
            for column, value in ((part.left, part.right), (part.right, part.left))
            if isinstance(column, ColumnClause) and not column.is_literal and column.table is not None
            and column.table._deannotate() is source._deannotate()
            and isinstance(value, BindParameter) and not value.type._has_bind_expression]


def _froms(source: Any, conjuncts: Sequence[Any]) -> list[_From]:
    if isinstance(source, FromGrouping):
        return _froms(source.element, conjuncts)
    if isinstance(source, Join):
        return _froms(source.left, conjuncts) + _froms(source.right, conjuncts)
    table = source.element if isinstance(source, Alias) else source
    return [_From(plain_name(table.name), _conditions(source, conjuncts))] if isinstance(table, TableClause) else []


def _shape_of(compiled: SQLCompiler) -> _Shape:
    shape: _Shape = vars(compiled).setdefault(SHAPE, _Shape())
    return shape


def _noting_select(compose: Callable[..., str]) -> Callable[..., str]:
    @functools.wraps(compose)
    def compose_select_body(compiler: SQLCompiler, *args: Any, **kwargs: object) -> str:
        if compiler.dialect in _dialects:
            with _guard():
                _, select, _, _, froms, *_ = args
                conjuncts = [] if select._suffixes else list(_conjuncts(select._where_criteria))
                _shape_of(compiler).selects += [each for source in froms for each in _froms(source, conjuncts)]
        return compose(compiler, *args, **kwargs)

    return compose_select_body


def _noting_write(get_parameters: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(get_parameters)
    def get_crud_params(compiler: SQLCompiler, *args: Any, **kwargs: object) -> object:
        found = get_parameters(compiler, *args, **kwargs)
        if compiler.dialect in _dialects:
            with _guard():
                statement, _, is_top_level, *_ = args
                if is_top_level:
                    _shape_of(compiler).write = _write_of(statement, found.all_multi_params or [found.single_params])
        return found

    return get_crud_params


def _write_of(statement: Any, rows: Sequence[Sequence[Any]]) -> _Write | None:
    table, assigned = statement.table, dict[str, list[str | None]]()
    if not isinstance(table, TableClause) or getattr(statement, "select", None) is not None:
        return None
    for column, _, text, *_ in (each for row in rows for each in row):
        if not isinstance(column, ColumnClause) or column.is_literal:
            return None
        assigned.setdefault(column.name, []).append(found[1] if (found := _PLACEHOLDER.fullmatch(text or "")) else None)
    conjuncts = list(_conjuncts(getattr(statement, "_where_criteria", ())))
    return _Write(table, _From(plain_name(table.name), _conditions(table, conjuncts)), len(conjuncts) == 1, assigned)


# -- values ----------------------------------------------------------------------------------------------


def _sent(context: Any, name: str | None) -> Iterator[object]:
    """Yield the values that the driver gets for a bound parameter, across an IN list and all rows of `executemany`."""
    expanded = (getattr(context, "_expanded_parameters", None) or {}).get(name, [name])
    process = context.compiled._bind_processors.get(name)
    for row in context.compiled_parameters:
        for each in expanded:
            yield UNKNOWN if each not in row else process(row[each]) if process else row[each]


def _occurrence(context: Any, source: _From) -> Occurrence:
    names = context.compiled.bind_names
    return Occurrence(source.table, [(column, _sent(context, names.get(bind))) for column, bind in source.conditions])


def _given(context: Any, write: _Write) -> Iterator[tuple[str, Iterator[object]]]:
    for column, names in write.assigned.items():
        yield column, (value for name in names for value in _sent(context, name))


# -- statements ------------------------------------------------------------------------------------------


def _on_statement(_cursor: object, text: str, *rest: Any) -> None:
    """Report the key values of a statement that is about to be executed.

    The listener in transactions.py has noted the statement's tables by now, because SQLAlchemy calls the listeners of a
    class before those of an instance."""
    context = rest[-1]
    shape = getattr(getattr(context, "compiled", None), SHAPE, None)
    if shape is None or (shape.write is None and run_reads.current() is None) or PATCH in failures:
        return
    with _guard():
        record = record_of(context.root_connection).tables
        if record is not None and record.slices is not None and _is_unchanged(context, text, rest[:-1]):
            _explain(context, shape, record.slices, text)


def _is_unchanged(context: Any, text: str, parameters: Sequence[object]) -> bool:
    """Return whether this is the context's own statement, and no listener has replaced it or its parameters."""
    if not hasattr(context, "statement"):       # SQLAlchemy is fetching a column's default before the statement
        return False
    # SQLAlchemy itself makes new SQL and parameters for each batch of a bulk insert, so a difference proves nothing.
    if context.execute_style.name == "INSERTMANYVALUES":
        return True
    return restrictions.only_adds_comments(text, context.statement) and all(
        each is context.parameters or each is context.parameters[0] for each in parameters)


def _explain(context: Any, shape: _Shape, slices: ConnectionSlices, text: str) -> None:
    """Report a statement's key values now, or after its execution if the database has to supply some of them."""
    if (write := shape.write) is None:
        if (query := slices.take_query(text)) is not None:
            query.explain(_occurrence(context, each) for each in shape.selects)
    elif context.isinsert:
        if (insert := slices.take_insert(text, write.where.table)) is not None:
            _explain_insert(context, write, insert)
    else:
        columns = [column.name for column in write.table.columns]
        if (change := slices.take_change(text, _occurrence(context, write.where), columns, write.assigned)) is not None:
            _explain_change(context, write, change)


def _explain_insert(context: Any, write: _Write, insert: Insert) -> None:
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


def _explain_change(context: Any, write: _Write, change: Change) -> None:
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
        with _guard():
            for step in self._steps:
                step(context)
        return result


def _finish_insert(write: _Write, insert: Insert, context: Any) -> None:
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


def _deleted_ids(context: Any, write: _Write, change: Change) -> list[str]:
    """Return the primary keys that a DELETE names, in its order, or an empty list if locking them first is not safe.

    If a foreign key refers to the table, deleting a row may lock the rows that refer to it. Locking several rows first
    would then change the order of the locks, and could cause a deadlock."""
    table = change.table
    if not (table.may_lock and write.has_one_condition and table.primary in change.restricted):
        return []
    [(column, sent)] = _occurrence(context, write.where).conditions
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
            raise _Aborted(error) from None
        return [list(row.values()) if isinstance(row, Mapping) else row for row in cursor.fetchall()]


def watch(engine: Engine) -> None:
    """Start to follow rows for an engine. Its cached statements are dropped, so that each gets a `_Shape`."""
    if engine.dialect.name == "postgresql" and engine.dialect not in _dialects and PATCH not in failures:
        with install(PATCH):
            for name in "do_execute", "do_executemany", "do_execute_no_params":
                event.listen(engine, name, _on_statement)
            _dialects.add(engine.dialect)
            engine.clear_compiled_cache()


with install(PATCH) as _patch:
    _patch.wrap(SQLCompiler, "_compose_select_body", _noting_select,
                takes=("text", "select", "compile_state", "inner_columns", "froms"))
    _patch.wrap(crud, "_get_crud_params", _noting_write, takes=("stmt", "compile_state", "toplevel"))
