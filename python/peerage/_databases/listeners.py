"""Keeps a listener's error from the application."""

from __future__ import annotations

import functools
from collections.abc import Callable

from .._patches import note_failure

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
