"""Records the tables, conditions and equalities of each SELECT while Django compiles it, for slices/ties.py."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from django.db.models import lookups
from django.db.models.expressions import Col, Exists, Subquery
from django.db.models.fields.related_lookups import RelatedExact, RelatedIn
from django.db.models.sql import datastructures
from django.db.models.sql.constants import INNER, LOUTER
from django.db.models.sql.query import Query

from ..._node.usage import OpenOverhead, end_overhead
from ..slices.occurrences import Occurrence, plain_name
from ..slices.ties import Join, Reference, Select, Tie
from .comparisons import comparisons_of
from .statements import Compiled, conditions_of, conjuncts_of, guard

# Only these exact classes count, because a subclass may compile to any SQL.
_EXACT = {lookups.Exact, getattr(lookups, "IntegerFieldExact", lookups.Exact), RelatedExact}
_IN = {lookups.In, RelatedIn}


class Selects:
    """Collects the query and the subqueries of one statement."""

    def __init__(self) -> None:
        self._by_text: dict[str, list[_Compilation]] = {}
        self._current: _Compilation | None = None
        self._count = 0  # the number of table occurrences so far

    def compile(self, compiler: Any, as_sql: Callable[[], Compiled], overhead: OpenOverhead) -> Compiled:
        """Call a compiler's `as_sql`, and record the SELECT that it makes."""
        outer = self._current
        own = vars(compiler)
        if "get_from_clause" in own or "compile" in own:
            return as_sql()
        compilation = _Compilation(compiler, outer.select if outer else None)
        try:
            self._current, own["get_from_clause"] = compilation, compilation.get_from_clause
            if overhead:
                end_overhead(*overhead)
            made = as_sql()
        finally:
            self._current = outer
            own.pop("get_from_clause", None)
            own.pop("compile", None)
        with guard():
            compilation.finish(made[0], self._count)
            self._count += len(compilation.occurrences)
            self._by_text.setdefault(made[0], []).append(compilation)
            if outer is not None:
                outer.subqueries.append(compilation.select)
        return made

    def found_in(self, text: str) -> tuple[dict[int, Occurrence], list[Tie]]:
        """Return the table occurrences and ties of the final SQL, without the subqueries that Django has dropped."""
        kept = [each for part, times in self._by_text.items() if len(times) == _count(part, text) for each in times]
        occurrences = {number: occurrence for each in kept for number, occurrence in each.occurrences.items()}
        return occurrences, [tie for each in kept for tie in each.select.ties()] if len(occurrences) > 1 else []

    def outermost(self, text: str) -> Select | None:
        """Return the SELECT that is the whole of the final SQL, if there is one."""
        return next((each.select for each in self._by_text.get(text, ())), None)


class _Compilation:
    """Watches one call of a compiler's `as_sql`, by standing in for two of the compiler's methods."""

    def __init__(self, compiler: Any, outer: Select | None) -> None:
        self._compiler = compiler
        self.select = Select(outer)
        self.occurrences: dict[int, Occurrence] = {}
        self.subqueries: list[Select] = []
        # This maps each alias to its FROM item. It is empty for a UNION or a window filter, which wrap inner queries.
        self._sources: dict[str, Any] = {}
        self._conjuncts: list[Any] = []
        # This maps the id of each IN or EXISTS conjunct to its SQL and its subqueries, once for each compilation.
        self._compiled: dict[int, list[tuple[str, list[Select]]]] = {}

    def get_from_clause(self, *args: object, **kwargs: object) -> object:
        """Record the FROM now, because Django forgets the joins of `select_related` and `order_by` afterwards."""
        compiler = self._compiler
        made = type(compiler).get_from_clause(compiler, *args, **kwargs)
        with guard():
            query = compiler.query
            self._sources = {alias: each for alias, each in query.alias_map.items() if query.alias_refcount[alias]}
            self._conjuncts = list(conjuncts_of(compiler.where))
            self._compiled = {id(each): [] for each in self._conjuncts if _is_in_subquery(each) or _is_exists(each)}
            if self._compiled:
                vars(compiler)["compile"] = self._compile
        return made

    def _compile(self, node: object) -> object:
        """Record which subquery belongs to a condition. The tree can't tell, because Django compiles a copy."""
        first = len(self.subqueries)
        made = type(self._compiler).compile(self._compiler, node)
        if id(node) in self._compiled:
            self._compiled[id(node)].append((made[0], self.subqueries[first:]))
        return made

    def finish(self, text: str, first_number: int) -> None:
        compiler = self._compiler
        select = self.select
        select.text = text
        for number, (alias, source) in enumerate(self._sources.items(), first_number):
            name = source.table_name
            self.occurrences[number] = Occurrence(
                plain_name(name),
                conditions_of(compiler, compiler.where, alias),
                compiler.connection.ops.quote_name(name),
                comparisons=comparisons_of(compiler, self._conjuncts, alias),
            )
            if type(source) is datastructures.Join and source.join_type in (INNER, LOUTER):
                equalities = [
                    (Reference(source.parent_alias, left), Reference(alias, right)) for left, right in source.join_cols
                ]
                select.joins.append(Join([source.parent_alias], [alias], source.join_type == INNER, equalities))
            if type(source) in (datastructures.Join, datastructures.BaseTable):
                select.sources[alias] = number
            else:
                select.sources[alias] = None
        if compiler.query.extra_tables:  # these may hide the aliases of outer queries
            select.outer = None
        if self._sources and len(compiler.select) == 1:
            [(column, (column_text, _), _)] = compiler.select
            if type(column) is Col and column_text == compiler.compile(column)[0]:
                select.outputs[column_text] = _reference(column)
        for each in self._conjuncts:
            self._add_condition(each)

    def _add_condition(self, condition: Any) -> None:
        if type(condition) in _EXACT and type(condition.lhs) is Col and type(condition.rhs) is Col:
            self.select.equalities.append((_reference(condition.lhs), _reference(condition.rhs)))
        match self._compiled.get(id(condition)):
            case [(text, [inner])] if text == f"EXISTS({inner.text})":
                self.select.required.append(inner)
            case [(text, [inner])] if _is_in_subquery(condition) and text.endswith(f" IN ({inner.text})"):
                self.select.memberships.append((_reference(condition.lhs), inner))


def _count(select: str, text: str) -> int:
    """Return how often a SELECT occurs in a statement. A filter on a window function puts spaces around it."""
    if select == text:
        return 1
    return text.count(f"({select})") + text.count(f"( {select} )")


def _reference(column: Any) -> Reference:
    return Reference(column.alias, column.target.column)


def _is_in_subquery(condition: Any) -> bool:
    return type(condition) in _IN and type(condition.lhs) is Col and isinstance(condition.rhs, (Query, Subquery))


def _is_exists(condition: Any) -> bool:
    return type(condition) in _EXACT and type(condition.lhs) is Exists
