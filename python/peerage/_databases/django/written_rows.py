"""Reports to slices/ which key values each INSERT, UPDATE and DELETE of Django's ORM writes.

To learn the keys of the rows that an UPDATE or DELETE writes, it adds a RETURNING clause. That takes no further lock
and no further round trip.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from ..slices.connection import ConnectionSlices
from ..slices.keys import VALUES_MAX
from ..slices.occurrences import UNKNOWN, Occurrence, plain_name
from ..slices.writes import Change, Insert
from ..sql import restrictions
from .statements import Statement, conditions_of, guard


class InsertStatement(Statement):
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
        if (returning := self.compiler.returning_fields) and 0 < cursor.rowcount <= VALUES_MAX:
            cursor.scroll(0, "absolute")        # a driver that can't rewind raises here, before any row is consumed
            returned = cursor.fetchall()
            cursor.scroll(0, "absolute")
            for at, field in enumerate(returning):
                insert.give(field.column, (row[at] for row in returned))
        insert.finish()


class ChangeStatement(Statement):
    def follow(self, slices: ConnectionSlices, text: str, send: Callable[[str], object], cursor: Any) -> object:
        change, returning = None, ""
        with guard():
            if (taken := self._take(slices)) is not None:
                change, returning = taken, self._returning(taken)
        result = send(text.replace(self._noted, self._noted + returning, 1) if returning else text)
        if change is not None:
            with guard():
                if returning and 0 <= cursor.rowcount <= VALUES_MAX:
                    _learn(change, cursor.cursor.fetchall())
                change.finish()
        return result

    def _take(self, slices: ConnectionSlices) -> Change | None:
        query = self.compiler.query
        meta = query.get_meta().concrete_model._meta
        where = Occurrence(plain_name(meta.db_table), conditions_of(self.compiler, query.where, query.base_table))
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
