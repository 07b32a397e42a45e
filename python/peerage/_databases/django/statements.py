"""Intercepts the statement of one of Django's SQL compilers, and finds the conditions of its WHERE.

While a compiler runs its statement, a `Statement` is the connection's innermost execute wrapper. So it sees the SQL
that the database gets. It runs after peerage has noted the statement's tables, and before they are invalidated.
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
from django.db.models.sql.where import AND, WhereNode

from ..._node.usage import OpenOverhead, end_overhead
from ..listeners import RowsGuard
from ..slices.connection import ConnectionSlices
from .transactions import tables_of

PATCH = "django.slices"

# The lookups that compare tuples of columns. Django 5.2 and later use them for composite keys, and to prefetch by a
# foreign key.
_OF_TUPLES: set[type] = set()
with contextlib.suppress(ImportError):
    _OF_TUPLES.update(
        pkgutil.resolve_name(f"django.db.models.fields.tuple_lookups:{name}") for name in ("TupleExact", "TupleIn")
    )
# Only these exact classes count as `=` or IN, because a subclass may compile to any SQL. Django 4.2 does not have
# IntegerFieldExact.
_EQUALITIES = {
    lookups.Exact,
    getattr(lookups, "IntegerFieldExact", lookups.Exact),
    lookups.In,
    RelatedExact,
    RelatedIn,
    *_OF_TUPLES,
}
_PLACEHOLDERS = re.compile(r"\(*%s(?:\)?, \(?%s)*\)*")

Compiled = tuple[str, Sequence[object]]  # the SQL of a statement, and its parameters


class guard(RowsGuard):  # noqa: N801  (it is used like `contextlib.suppress`)
    __slots__ = ()
    patch = PATCH


# -- restrictions ----------------------------------------------------------------------------------------


def conjuncts_of(node: Any) -> Iterator[Any]:
    if type(node) is WhereNode and not node.negated and (node.connector == AND or len(node.children) == 1):
        for child in node.children:
            yield from conjuncts_of(child)
    else:
        yield node


def conditions_of(compiler: Any, where: object, alias: str) -> list[tuple[str, Sequence[object]]]:
    found = []
    for each in conjuncts_of(where):
        columns = []
        if type(each) in _EQUALITIES:
            columns = _columns_of(each)
        if columns and all(column.alias == alias for column in columns) and each.rhs_is_direct_value():
            with contextlib.suppress(EmptyResultSet, FullResultSet):
                text, values = each.process_rhs(compiler, compiler.connection)
                if _PLACEHOLDERS.fullmatch(text) and text.count("%s") == len(values):
                    found += [(column.target.column, values[at :: len(columns)]) for at, column in enumerate(columns)]
    return found


def _columns_of(lookup: Any) -> list[Any]:
    """Return the columns on the left side of a lookup, or an empty list if there is any other expression.

    A lookup on the columns (a, b) has its parameters in the order a, b, a, b."""
    if type(lookup) in _OF_TUPLES and isinstance(lookup.lhs, Iterable):
        columns = list(lookup.lhs)
    else:
        columns = [lookup.lhs]
    if not all(type(column) is Col for column in columns):
        return []
    return columns


# -- statements ------------------------------------------------------------------------------------------


class Statement:
    """Intercepts the statement of one SQL compiler, as an execute wrapper of its connection.

    Any other statement passes unchanged, such as a SET search_path that django-tenants sends first."""

    def __init__(self, compiler: Any) -> None:
        self.compiler = compiler
        self._compiled: Compiled | None = None
        self._noted = ""  # the SQL as the compiler made it, without added comments or RETURNING

    def run(self, execute_sql: Callable[[], object], overhead: OpenOverhead) -> object:
        compiler = self.compiler
        wrappers = self.compiler.connection.execute_wrappers
        spies = self.spies()
        try:
            vars(compiler).update(spies)
            wrappers.append(self)
            if overhead:
                end_overhead(*overhead)
            return execute_sql()
        finally:
            if self in wrappers:
                wrappers.remove(self)
            for name in spies:
                vars(compiler).pop(name, None)

    def spies(self) -> dict[str, Callable[..., object]]:
        """Return the methods that replace the compiler's own while it runs, to record what it compiles."""
        return {"as_sql": self._as_sql}

    def _as_sql(self, *args: object, **kwargs: object) -> object:
        made = type(self.compiler).as_sql(self.compiler, *args, **kwargs)
        self._compiled = made[0] if type(made) is list and len(made) == 1 else made  # an INSERT compiles to a list
        return made

    def __call__(
        self, execute: Callable[..., object], text: object, parameters: object, many: bool, context: dict[str, Any]
    ) -> object:
        send = functools.partial(_send, execute, parameters, many, context)
        slices = None
        with guard():
            slices = self._slices_for(text, parameters, context["connection"])
        if slices is None:
            return send(text)
        self._compiled = None
        return self.follow(slices, str(text), send, context["cursor"])

    def _slices_for(self, text: object, parameters: object, connection: Any) -> ConnectionSlices | None:
        """Return the object to report to, or None if this is another statement or another wrapper has changed it."""
        if type(self._compiled) is not tuple or parameters is not self._compiled[1] or not isinstance(text, str):
            return None
        record = tables_of(connection)
        self._noted = self._compiled[0]
        if record and record.slices and record.slices.only_adds_comments(text, self._noted):
            return record.slices
        return None

    def follow(self, slices: ConnectionSlices, text: str, send: Callable[[str], object], cursor: Any) -> object:
        raise NotImplementedError


def _send(execute: Callable[..., object], parameters: object, many: bool, context: object, text: object) -> object:
    return execute(text, parameters, many, context)
