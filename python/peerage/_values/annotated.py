"""Learns which attributes of Django's rows come from queries, for `testing.verify`.

A row does not say whether an attribute is an annotation, or was set by the application, as a time of loading is.
"""

from __future__ import annotations

import functools
import sys
from collections.abc import Callable
from typing import Any

from .._interruptions import ignoring
from .._patches import install

by_model: dict[type, set[str]] = {}


def watch() -> None:
    """Record the annotations of all further queries, if the program has imported Django's ORM."""
    if module := sys.modules.get("django.db.models.query"):
        _patch(module)


@functools.cache
def _patch(module: Any) -> None:
    with install("django.annotations") as patch:
        patch.wrap(module.ModelIterable, "__iter__", _noting(
            lambda rows: (rows.queryset.model, [*rows.queryset.query.annotation_select, *rows.queryset.query.extra])))
        patch.wrap(module.RawQuerySet, "resolve_model_init_order", _noting(lambda raw: (raw.model, raw.columns)))


def _noting(selected_by: Callable[[Any], tuple[type, list[str]]]) -> Callable[[Any], Any]:
    def wrap(method: Callable[..., object]) -> Callable[..., object]:
        @functools.wraps(method)
        def noting(self: object, *args: object, **kwargs: object) -> object:
            result = method(self, *args, **kwargs)
            with ignoring(AttributeError):
                model, names = selected_by(self)
                by_model.setdefault(model, set()).update(names)
            return result

        return noting

    return wrap
