"""Implements the option `expected`, which tells *answers* (exceptions such as "not found") from failures."""

from __future__ import annotations

import inspect
import logging
from collections.abc import Callable, Hashable, Iterable
from typing import Any, NamedTuple

from . import checks, seams
from . import interruptions as _interruptions

log = logging.getLogger("peerage")

# The argument is Any, so that a predicate may be annotated with the one class that it knows.
Predicate = Callable[[Any], object]
ExpectedOption = type[Exception] | Iterable[type[Exception]] | Predicate

_reported: set[str] = set()  # the predicates that have raised


class Expected(NamedTuple):
    """The checked option. Classes add to the default predicate, and the application's predicate replaces it."""

    classes: tuple[type[Exception], ...] = ()
    predicate: Predicate | None = None

    @classmethod
    def of(cls, given: Any) -> Expected:
        """Check what the application has passed as `expected`. Raise TypeError if that is neither form."""
        if isinstance(given, Iterable) and not isinstance(given, (str, bytes)):
            return cls(tuple(map(_checked_class, given)))
        if isinstance(given, type) or not callable(given):
            return cls((_checked_class(given),))
        if inspect.iscoroutinefunction(given):
            raise TypeError(f"expected: the predicate {_name_of(given)} is async; define it with a plain def")
        return cls(predicate=given)

    def __hash__(self) -> int:
        """Hash an unhashable predicate as None, because the options are the key under which a cache is found."""
        return hash((self.classes, self.predicate if isinstance(self.predicate, Hashable) else None))

    def judge(self, error: BaseException) -> bool:
        """Return whether an exception is an answer. Call it once for each exception, where that was raised."""
        if isinstance(error, self.classes):
            return True
        if not isinstance(error, Exception):
            return False
        predicate = seams.errors.current.is_answer if self.predicate is None else self.predicate
        try:
            return _ask(predicate, error)
        except _interruptions.expected(Exception) as own:
            _report(predicate, own, error)
            return False

    def holds_for_waiters(self, answer: BaseException) -> bool:
        """Return whether all waiting callers get this answer. If it is a denial that `expected` omits, one retries."""
        is_named = isinstance(answer, self.classes) or self.predicate is not None
        return is_named or not seams.errors.current.is_denial(answer)


def _checked_class(given: Any) -> type[Exception]:
    if isinstance(given, type) and issubclass(given, Exception):
        return given
    what = given.__name__ if isinstance(given, type) else checks.shown(given)
    raise TypeError(f"expected: a subclass of Exception, or several, or one predicate, not {what}")


def _ask(predicate: Predicate, error: Exception) -> bool:
    verdict = predicate(error)
    if inspect.iscoroutine(verdict):  # a coroutine is truthy, so each failure would delete a stale result
        verdict.close()
        raise TypeError("a predicate must not be async")
    return bool(verdict)


def _name_of(predicate: object) -> str:
    """Return a predicate's name and place. They are the same for all closures and partials of one function."""
    function = getattr(predicate, "func", predicate)
    name = getattr(function, "__qualname__", type(function).__qualname__)
    if (code := getattr(function, "__code__", None)) is None:
        return name
    return f"{name} ({code.co_filename}:{code.co_firstlineno})"


def _report(predicate: Predicate, own: Exception, error: Exception) -> None:
    """Log once that a predicate has raised. The texts of both exceptions stay out, since they may have credentials."""
    name = _name_of(predicate)
    if name not in _reported:
        _reported.add(name)
        log.warning(
            "The predicate %s in expected= has raised %s for %s, so that counts as a failure. "
            "Let it return False for exceptions that it does not know",
            name,
            type(own).__qualname__,
            type(error).__qualname__,
        )
