"""Implements the seams for rows in results (_cache/seams.py). Our code for an ORM loads only after the ORM."""

from __future__ import annotations

import contextlib
import functools
import sys
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from ..._base.after_import import after_import
from ..._native import collecting
from ..plugin import DATABASE_LIBRARIES
from .sessions import SessionOption, visit_of_loader

if TYPE_CHECKING:
    from ..._cache.terms import Terms


class Sessions:
    session_option = SessionOption
    visit_of_loader = staticmethod(visit_of_loader)

    def bind(self, terms: Terms, value: Any, args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
        edits = sys.modules.get(f"{__package__}.edits")
        if terms.function_name in getattr(edits, "functions", ()):
            users = terms.users_in_key(args, kwargs) if terms.users_in_key else {}
            edits.bind(value, terms.function_name, users)  # type: ignore[union-attr]


class Rows:
    def watch(self) -> None:
        if "sqlalchemy.orm" in sys.modules:
            from . import homes, lost_columns

            lost_columns.watch()
            homes.watch()
        _watch_django_saves()

    def are_possible(self) -> bool:
        return not sys.modules.keys().isdisjoint(DATABASE_LIBRARIES)

    def pickled(self, terms: Terms, encode: Callable[[], tuple[int, bytes]]) -> tuple[int, bytes]:
        """Call `encode`, and add a note to Django's rows, unless an integration loads the result for itself."""
        if "django.db.models" not in sys.modules or getattr(collecting.get(), "terms", None) is not terms:
            return encode()
        noted: tuple[int, bytes] = _django_saves().encoded(encode)
        return noted

    def has_query(self, content: bytes) -> bool:
        return b"_result_cache" in content  # an attribute of Django's QuerySet

    def checked(self, terms: Terms, value: Any, content: bytes, encode: Callable[[], tuple[int, bytes]]) -> bytes:
        if "sqlalchemy.orm" not in sys.modules or type(value) in (str, bytes) or b"_sa_instance_state" not in content:
            return content
        from .storing import checked

        return checked(value, content, terms.function_name, lambda: self.pickled(terms, encode)[1])

    def together(self, results: list[Any]) -> contextlib.AbstractContextManager[None]:
        if "sqlalchemy.orm" not in sys.modules:
            return contextlib.nullcontext()
        from .storing import together

        return together(results)


@functools.cache  # only the first miss pays for the import
def _django_saves() -> Any:
    from . import django_saves

    return django_saves


@functools.cache
def _watch_django_saves() -> None:
    after_import("django.db.models", lambda: _django_saves().watch())
