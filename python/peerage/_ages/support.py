"""Keeps a listener's error from the application, and tells which ages can no longer be trusted."""

from __future__ import annotations

import functools
from collections.abc import Callable

from .._patches import failures, note_failure

ROW_PATCHES = {"django.models", "django.rows", "sqlalchemy.models", "sqlalchemy.rows"}
REQUEST_PATCHES = {"celery.tasks", "django.requests", "flask.requests"}

LIBRARY_HAS_CHANGED = AttributeError, TypeError     # what our code raises if a library's objects or calls differ


def listener_of(patch: str) -> Callable[[Callable[..., None]], Callable[..., None]]:
    """Return a decorator for a listener. If its library has changed, the patch counts as failed, and nothing raises."""
    def decorate(listener: Callable[..., None]) -> Callable[..., None]:
        @functools.wraps(listener)
        def call(*args: object, **kwargs: object) -> None:
            try:
                listener(*args, **kwargs)
            except LIBRARY_HAS_CHANGED as error:
                note_failure(patch, error)

        return call

    return decorate


def misses_rows() -> bool:
    """Return whether rows may have been loaded unseen."""
    return bool(failures) and not failures.keys().isdisjoint(ROW_PATCHES)


def misses_requests() -> bool:
    """Return whether requests may have begun unseen."""
    return bool(failures) and not failures.keys().isdisjoint(REQUEST_PATCHES)
