"""Learns which attributes of Django's rows come from queries, for `testing.verify`.

A row does not say whether an attribute is an annotation, or was set by the application, as a load time would be. An
annotation that may depend on the clock or on randomness counts as the latter: it differs even in a correct result.
"""

from __future__ import annotations

import datetime
import functools
import re
import sys
from collections.abc import Callable
from typing import Any

from ..._base.interruptions import ignoring
from ..._base.patches import install

by_model: dict[type, set[str]] = {}

_VARYING_SQL = re.compile(r"\w\(\)|\bcurrent_time|\blocaltime|'now'", re.IGNORECASE)


def watch() -> None:
    """Record the annotations of all further queries, if the program has imported Django's ORM."""
    if module := sys.modules.get("django.db.models.query"):
        _patch(module)


@functools.cache
def _patch(module: Any) -> None:
    with install("django.annotations") as patch:
        patch.wrap(
            module.ModelIterable,
            "__iter__",
            _noting(lambda rows: (rows.queryset.model, _selected_by(rows.queryset.query))),
        )
        patch.wrap(
            module.RawQuerySet,
            "resolve_model_init_order",
            _noting(lambda raw: (raw.model, dict.fromkeys(raw.columns, raw.raw_query))),
        )


def _selected_by(query: Any) -> dict[str, Any]:
    """Return the expression or the SQL text of each annotation."""
    return {**query.annotation_select, **{name: sql for name, (sql, _) in query.extra.items()}}


def _may_vary(expression: Any) -> bool:
    """Return whether an expression or SQL text contains a time, or a function without arguments such as `Now()`."""
    from django.db import models

    sql = getattr(expression, "sql", expression)
    if isinstance(sql, str):
        return bool(_VARYING_SQL.search(sql))
    if isinstance(expression, models.Value):
        return isinstance(expression.value, datetime.datetime)
    if hasattr(expression, "annotation_select"):  # a subquery
        return any(map(_may_vary, _selected_by(expression).values()))
    if hasattr(expression, "get_source_expressions") and (parts := expression.get_source_expressions()):
        return any(map(_may_vary, parts))
    return isinstance(expression, models.Func) and not expression.window_compatible


def _noting(selected_by: Callable[[Any], tuple[type, dict[str, Any]]]) -> Callable[[Any], Any]:
    def wrap(method: Callable[..., object]) -> Callable[..., object]:
        @functools.wraps(method)
        def noting(self: object, *args: object, **kwargs: object) -> object:
            result = method(self, *args, **kwargs)
            with ignoring(AttributeError):
                model, selected = selected_by(self)
                names = by_model.setdefault(model, set())
                for name, expression in selected.items():
                    (names.discard if _may_vary(expression) else names.add)(name)
            return result

        return noting

    return wrap
