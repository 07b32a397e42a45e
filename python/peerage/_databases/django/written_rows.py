"""Reports to slices/ which key values each INSERT, UPDATE and DELETE of Django's ORM writes."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from ..slices.connection import ConnectionSlices
from ..slices.keys import VALUES_MAX
from ..slices.occurrences import UNKNOWN, Occurrence, plain_name
from ..slices.returning import Returning
from ..slices.writes import Insert
from .statements import Statement, conditions_of, guard


class InsertStatement(Statement):
    def __init__(self, compiler: Any) -> None:
        super().__init__(compiler)
        self._given: tuple[Sequence[Any], Sequence[Sequence[object]]] = (), ()  # the fields, and the rows of values

    def spies(self) -> dict[str, Callable[..., object]]:
        return super().spies() | {"assemble_as_sql": self._assemble_as_sql}

    def _assemble_as_sql(self, *args: Any, **kwargs: object) -> object:
        self._given = args if len(args) == 2 else ((), ())
        return type(self.compiler).assemble_as_sql(self.compiler, *args, **kwargs)

    def follow(self, slices: ConnectionSlices, text: str, send: Callable[[str], object], cursor: Any) -> object:
        insert = None
        with guard():
            insert = slices.take_insert(self._noted, plain_name(self.compiler.query.get_meta().db_table))
        result = send(text)
        if insert is not None:
            with guard():
                self._explain(insert, cursor.cursor)
        return result

    def _explain(self, insert: Insert, cursor: Any) -> None:
        fields, rows = self._given
        for at, field in enumerate(fields):
            if field is not None:
                is_wrapped = hasattr(field, "get_placeholder") or hasattr(field, "get_placeholder_sql")
                insert.give(field.column, (UNKNOWN if is_wrapped else row[at] for row in rows))
        returning = self.compiler.returning_fields
        if returning and 0 < cursor.rowcount <= VALUES_MAX:
            cursor.scroll(0, "absolute")  # a driver that can't rewind raises here, before any row is consumed
            returned = cursor.fetchall()
            cursor.scroll(0, "absolute")
            for at, field in enumerate(returning):
                insert.give(field.column, (row[at] for row in returned))
        insert.finish(has_rows=cursor.rowcount != 0)


class ChangeStatement(Statement):
    def follow(self, slices: ConnectionSlices, text: str, send: Callable[[str], object], cursor: Any) -> object:
        returning = None
        with guard():
            returning = self._take(slices)
        if returning is None:
            return send(text)
        result = send(text.replace(returning.original, returning.text, 1))
        with self.compiler.connection.wrap_database_errors:
            cursor.cursor = returning.finish(cursor.cursor, guard)
        return result and cursor.cursor  # psycopg returns its cursor, which the application's wrappers may look at

    def _take(self, slices: ConnectionSlices) -> Returning | None:
        sql = slices.facts_of(self._noted)
        query = self.compiler.query
        meta = query.get_meta().concrete_model._meta
        name = plain_name(meta.db_table)
        assigned = [field.column for field, _, _ in getattr(query, "values", ())]
        # A DELETE moves its conditions into a subquery if they join, or use its own table. A row that another
        # transaction has just changed need not meet them any more.
        has_moved = not assigned and sql.mentions[name] > 1
        where = Occurrence(name, [] if has_moved else conditions_of(self.compiler, query.where, query.base_table))
        change = slices.take_change(self._noted, where, [each.column for each in meta.local_concrete_fields], assigned)
        if change is None:
            return None
        return Returning(change, sql, has_one_condition=len(list(query.where.leaves())) == 1)
