"""Attaches our listeners to a library's methods, and keeps the listeners' errors from reaching the application."""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import ParamSpec, TypeVar

from .._base.interruptions import expected
from .._base.patches import note_failure
from .._base.warn_once import warn_once
from .._node.usage import begin_overhead, end_overhead
from . import libraries
from .drivers import LostConnection

# Our code raises these errors if a new version of a library has other attributes or signatures than we expect.
LIBRARY_HAS_CHANGED = AttributeError, TypeError

P = ParamSpec("P")
T = TypeVar("T")


def calling(
    *,
    before: Callable[..., object] | None = None,
    only_if: Callable[[], object] = lambda: True,
    after: Callable[..., object] | None = None,
) -> Callable[[Callable[P, T]], Callable[P, T]]:
    """Return a decorator that calls listeners around a method, with its arguments. `only_if` can skip `before`."""

    def decorate(method: Callable[P, T]) -> Callable[P, T]:
        @functools.wraps(method)
        def watched(*args: P.args, **kwargs: P.kwargs) -> T:
            if before is not None and only_if():
                before(*args, **kwargs)
            result = method(*args, **kwargs)
            if after is not None:
                after(*args, **kwargs)
            return result

        return watched

    return decorate


def listener_of(patch: str) -> Callable[[Callable[P, None]], Callable[P, None]]:
    """Return a decorator that catches a listener's LIBRARY_HAS_CHANGED errors, and marks the named patch as failed."""

    def decorate(listener: Callable[P, None]) -> Callable[P, None]:
        @functools.wraps(listener)
        def call(*args: P.args, **kwargs: P.kwargs) -> None:
            try:
                listener(*args, **kwargs)
            except expected(*LIBRARY_HAS_CHANGED) as error:
                note_failure(patch, error)

        return call

    return decorate


def note_unfollowed_rows(patch: str, error: Exception) -> None:
    """Log the error that makes one statement fall back to whole tables. The next statement tracks rows again."""
    if isinstance(error, LIBRARY_HAS_CHANGED):
        note_failure(patch, error)
    else:
        warn_once(f"A statement falls back to whole tables, because tracking its rows raised {type(error).__name__}")


class RowsGuard:
    """Guards code that tracks a statement's rows. Its time counts as overhead, and an expected error is logged.

    After such an error, the statement falls back to whole tables."""

    __slots__ = ("_overhead",)
    patch: str

    def __enter__(self) -> None:
        self._overhead = begin_overhead()

    def __exit__(self, _class: object, error: BaseException | None, _trace: object) -> bool:
        if self._overhead:
            end_overhead(*self._overhead)
        return error is not None and self.absorbs(error)

    def absorbs(self, error: BaseException) -> bool:
        if not isinstance(error, expected()):
            return False
        note_unfollowed_rows(self.patch, error)
        return True


def guarded(listener: Callable[P, T]) -> Callable[P, T | None]:
    """Wrap a listener, so that its expected errors are logged and not raised. The listener still gets later events."""

    @functools.wraps(listener)
    def call(*args: P.args, **kwargs: P.kwargs) -> T | None:
        try:
            return listener(*args, **kwargs)
        except LostConnection as lost:
            raise lost.error from None
        except expected() as error:
            _report(listener.__module__, listener.__qualname__, error)
            return None

    return call


def _report(module: str, listener: str, error: Exception) -> None:
    """Log a listener's error.

    If the call itself has raised TypeError, the library now passes other arguments to the listener. Every such event
    would be lost, so the library's patch is marked as failed."""
    library = libraries.BY_NAME.get(module.removesuffix(".transactions").rpartition(".")[2])
    is_from_call = error.__traceback__ is not None and error.__traceback__.tb_next is None
    if isinstance(error, TypeError) and is_from_call and library is not None:
        library.turn_cache_off()
        note_failure(f"{library.name}.transactions", error)
    else:
        warn_once(f"An event of a transaction was skipped, because {module}.{listener} raised {type(error).__name__}")
