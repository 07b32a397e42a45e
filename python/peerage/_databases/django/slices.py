"""Reports to slices/ which key values each statement of Django's ORM reads or writes.

While an SQL compiler runs its statement, a `_Statement` is the connection's innermost execute wrapper. So it sees the
SQL that the database gets. It runs after peerage has noted the statement's tables, and before they are invalidated.

To learn the keys of the rows that an UPDATE or DELETE writes, it adds a RETURNING clause. That takes no further lock
and no further round trip.
"""

from __future__ import annotations

import contextlib
import functools
import pkgutil
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

from django.core.exceptions import EmptyResultSet, FullResultSet
from django.db.models import lookups
from django.db.models.expressions import Col
from django.db.models.fields.related_lookups import RelatedExact, RelatedIn
from django.db.models.sql.compiler import SQLCompiler, SQLDeleteCompiler, SQLInsertCompiler, SQLUpdateCompiler
from django.db.models.sql.where import AND, WhereNode

from ..._patches import failures, install, note_failure
from ..slices.connection import ConnectionSlices
from ..slices.keys import VALUES_MAX
from ..slices.occurrences import UNKNOWN, Occurrence, plain_name
from ..slices.writes import Change, Insert
from ..sql import restrictions
from ..tables import run_reads
from .transactions import blocks_of_test_case, tables_of

PATCH = "django.slices"

# The lookups that compare tuples of columns. Django 5.2 and later use them for composite keys, and to prefetch by a
# foreign key.
_OF_TUPLES: set[type] = set()
with contextlib.suppress(ImportError):
    _OF_TUPLES.update(pkgutil.resolve_name(f"django.db.models.fields.tuple_lookups:{name}")
                      for name in ("TupleExact", "TupleIn"))
# Only these exact classes count as `=` or IN, because a subclass may compile to any SQL. Django 4.2 does not have
# IntegerFieldExact.
_EQUALITIES = {lookups.Exact, getattr(lookups, "IntegerFieldExact", lookups.Exact), lookups.In, RelatedExact, RelatedIn,
               *_OF_TUPLES}
_PLACEHOLDERS = re.compile(r"\(*%s(?:\)?, \(?%s)*\)*")

Compiled = tuple[str, Sequence[object]]     # the SQL of a statement, and its parameters


@contextlib.contextmanager
def _guard() -> Iterator[None]:
    """Log an error of the enclosed code instead of raising it. The statement then counts for its whole tables."""
    try:
        yield
    except Exception as error:
        note_failure(PATCH, error)


# -- restrictions ----------------------------------------------------------------------------------------


def _conjuncts(node: Any) -> Iterator[Any]:
    if type(node) is WhereNode and not node.negated and (node.connector == AND or len(node.children) == 1):
        for child in node.children:
            yield from _conjuncts(child)
    else:
        yield node


def _conditions(compiler: Any, where: object, alias: str) -> list[tuple[str, Sequence[object]]]:
    found = []
    for each in _conjuncts(where):
        columns = _columns_of(each) if type(each) in _EQUALITIES else []
        if columns and all(column.alias == alias for column in columns) and each.rhs_is_direct_value():
            with contextlib.suppress(EmptyResultSet, FullResultSet):
                text, values = each.process_rhs(compiler, compiler.connection)
                if _PLACEHOLDERS.fullmatch(text) and text.count("%s") == len(values):
                    found += [(column.target.column, values[at :: len(columns)]) for at, column in enumerate(columns)]
    return found


def _columns_of(lookup: Any) -> list[Any]:
    """Return the columns on the left side of a lookup, or an empty list if there is any other expression.

    A lookup on the columns (a, b) has its parameters in the order a, b, a, b."""
    columns = list(lookup.lhs) if type(lookup) in _OF_TUPLES and isinstance(lookup.lhs, Iterable) else [lookup.lhs]
    return columns if all(type(column) is Col for column in columns) else []


def _occurrences(compiler: Any) -> list[Occurrence]:
    """Return the tables in the FROM of a SELECT that has just been compiled, apart from those of `select_related`."""
    query = compiler.query
    # A UNION, or a filter on a window function, only wraps inner queries. Their own compilers report their tables.
    if query.combinator or compiler.qualify:
        return []
    return [Occurrence(plain_name(join.table_name), _conditions(compiler, compiler.where, alias))
            for alias, join in query.alias_map.items() if query.alias_refcount[alias]]


# -- statements ------------------------------------------------------------------------------------------


class _Statement:
    """Intercepts the statement of one SQL compiler, as an execute wrapper of its connection.

    Any other statement passes unchanged, such as a SET search_path that django-tenants sends first."""

    def __init__(self, compiler: Any) -> None:
        self.compiler = compiler
        self._compiled: Compiled | None = None
        self._noted = ""        # the SQL as the compiler made it, without added comments or RETURNING

    def run(self, execute_sql: Callable[[], object]) -> object:
        compiler, wrappers = self.compiler, self.compiler.connection.execute_wrappers
        spies = self.spies()
        vars(compiler).update(spies)
        wrappers.append(self)
        try:
            return execute_sql()
        finally:
            wrappers.remove(self)
            for name in spies:
                vars(compiler).pop(name, None)

    def spies(self) -> dict[str, Callable[..., object]]:
        """Return the methods that replace the compiler's own while it runs, to record what it compiles."""
        return {"as_sql": self._as_sql}

    def _as_sql(self, *args: object, **kwargs: object) -> object:
        made = type(self.compiler).as_sql(self.compiler, *args, **kwargs)
        self._compiled = made[0] if type(made) is list and len(made) == 1 else made     # an INSERT compiles to a list
        return made

    def __call__(self, execute: Callable[..., object], text: object, parameters: object, many: bool,
                 context: dict[str, Any]) -> object:
        send, slices = functools.partial(_send, execute, parameters, many, context), None
        with _guard():
            slices = self._slices_for(text, parameters, context["connection"])
        if slices is None:
            return send(text)
        self._compiled = None
        return self.follow(slices, str(text), send, context["cursor"])

    def _slices_for(self, text: object, parameters: object, connection: Any) -> ConnectionSlices | None:
        """Return the object to report to, or None if this is another statement or another wrapper has changed it."""
        if type(self._compiled) is not tuple or parameters is not self._compiled[1] or not isinstance(text, str):
            return None
        self._noted, record = self._compiled[0], tables_of(connection)
        return record.slices if record and restrictions.only_adds_comments(text, self._noted) else None

    def follow(self, slices: ConnectionSlices, text: str, send: Callable[[str], object], cursor: Any) -> object:
        raise NotImplementedError


def _send(execute: Callable[..., object], parameters: object, many: bool, context: object, text: object) -> object:
    return execute(text, parameters, many, context)


class _Select(_Statement):
    def __init__(self, compiler: Any) -> None:
        super().__init__(compiler)
        # For the SQL of the query and of each subquery: its tables and conditions, once for each time it was compiled.
        self.parts: dict[str, list[list[Occurrence]]] = {}

    def follow(self, slices: ConnectionSlices, text: str, send: Callable[[str], object], cursor: Any) -> object:
        with _guard():
            if (query := slices.take_query(self._noted)) is not None:
                query.explain(each for part, times in self.parts.items() if len(times) == self._count(part)
                              for occurrences in times for each in occurrences)
        return send(text)

    def _count(self, part: str) -> int:
        """Return how often a SELECT occurs in the final SQL. Django compiles some subqueries and then omits them."""
        return 1 if part == self._noted else self._noted.count(f"({part})")


class _Insert(_Statement):
    def __init__(self, compiler: Any) -> None:
        super().__init__(compiler)
        self._given: tuple[Sequence[Any], Sequence[Sequence[object]]] = (), ()      # the fields, and the rows of values

    def spies(self) -> dict[str, Callable[..., object]]:
        return super().spies() | {"assemble_as_sql": self._assemble_as_sql}

    def _assemble_as_sql(self, *args: Any, **kwargs: object) -> object:
        self._given = args if len(args) == 2 else ((), ())
        return type(self.compiler).assemble_as_sql(self.compiler, *args, **kwargs)

    def follow(self, slices: ConnectionSlices, text: str, send: Callable[[str], object], cursor: Any) -> object:
        insert = None
        with _guard():
            insert = slices.take_insert(self._noted, plain_name(self.compiler.query.get_meta().db_table))
        result = send(text)
        if insert is not None:
            with _guard():
                self._explain(insert, cursor.cursor)
        return result

    def _explain(self, insert: Insert, cursor: Any) -> None:
        fields, rows = self._given
        for at, field in enumerate(fields):
            if field is not None:
                is_wrapped = hasattr(field, "get_placeholder") or hasattr(field, "get_placeholder_sql")
                insert.give(field.column, (UNKNOWN if is_wrapped else row[at] for row in rows))
        if (returning := self.compiler.returning_fields) and 0 < cursor.rowcount <= VALUES_MAX:
            cursor.scroll(0, "absolute")        # a driver that can't rewind raises here, before any row is consumed
            returned = cursor.fetchall()
            cursor.scroll(0, "absolute")
            for at, field in enumerate(returning):
                insert.give(field.column, (row[at] for row in returned))
        insert.finish()


class _Change(_Statement):
    def follow(self, slices: ConnectionSlices, text: str, send: Callable[[str], object], cursor: Any) -> object:
        change, returning = None, ""
        with _guard():
            if (taken := self._take(slices)) is not None:
                change, returning = taken, self._returning(taken)
        result = send(text.replace(self._noted, self._noted + returning, 1) if returning else text)
        if change is not None:
            with _guard():
                if returning and 0 <= cursor.rowcount <= VALUES_MAX:
                    _learn(change, cursor.cursor.fetchall())
                change.finish()
        return result

    def _take(self, slices: ConnectionSlices) -> Change | None:
        query = self.compiler.query
        meta = query.get_meta().concrete_model._meta
        where = Occurrence(plain_name(meta.db_table), _conditions(self.compiler, query.where, query.base_table))
        return slices.take_change(self._noted, where, [field.column for field in meta.local_concrete_fields],
                                  [field.column for field, _, _ in getattr(query, "values", ())])

    def _returning(self, change: Change) -> str:
        """Return a RETURNING clause for the keys of each written row, and if necessary for the keys that it had before.

        A subquery reads the old keys from the statement's snapshot. If another transaction has updated the row since
        then, the snapshot's version is not the one that this statement replaced. Its xmax then differs from the new
        version's xmin, so the subquery returns NULL, and the old keys count as unknown."""
        table = restrictions.target_of(self._noted)
        if not change.needs_rows or table is None or restrictions.has_returning(self._noted):
            return ""
        if not change.needs_earlier_rows:
            return f" RETURNING {_keys_of(table, change)}"
        primary = change.table.primary
        return (f" RETURNING {_keys_of(table, change)}, (SELECT {_keys_of('peerage_old', change)} "
                f'FROM {table} peerage_old WHERE peerage_old."{primary}" = {table}."{primary}" '
                f"AND peerage_old.xmax = {table}.xmin LIMIT 1)")


def _keys_of(table: str, change: Change) -> str:
    return "ARRAY[" + ", ".join(f'{table}."{column}"::text' for column in change.columns) + "]"


def _learn(change: Change, rows: Sequence[Sequence[Sequence[object]]]) -> None:
    change.learn([row[0] for row in rows])
    if change.needs_earlier_rows and all(row[1] is not None for row in rows):
        change.learn_earlier([row[1] for row in rows])


# -- patches ---------------------------------------------------------------------------------------------


def _statement_of(compiler: Any) -> _Statement | None:
    connection = compiler.connection
    if connection.vendor != "postgresql" or PATCH in failures or "as_sql" in vars(compiler):
        return None
    if not isinstance(compiler, (SQLInsertCompiler, SQLUpdateCompiler, SQLDeleteCompiler)):
        return None if run_reads.current() is None else _Select(compiler)
    if blocks_of_test_case(connection):     # a TestCase may assert the SQL of a write, so add no RETURNING
        return None
    return _Insert(compiler) if isinstance(compiler, SQLInsertCompiler) else _Change(compiler)


def _following(execute_sql: Callable[..., object]) -> Callable[..., object]:
    @functools.wraps(execute_sql)
    def following(compiler: object, *args: object, **kwargs: object) -> object:
        try:
            statement = _statement_of(compiler)
        except Exception as error:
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
        with _guard():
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
