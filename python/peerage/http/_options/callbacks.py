"""Checks and calls the functions that the options `ttl`, `failed`, `cost` and `used` give.

A function that raises, or returns nonsense, never fails a request. The log names only the class of its error, because
the text may have a part of a body.
"""

from __future__ import annotations

import inspect
import math
import numbers
from collections.abc import Callable
from typing import Any, Generic, TypeVar

from ..._base import checks, durations
from ..._base.interruptions import expected, ignoring
from ..._base.warn_once import warn_once
from ..._throttles._arguments import COUNT_MAX

T = TypeVar("T")


class Function(Generic[T]):
    """Wraps a user's function. `convert` checks its result, and `otherwise` is the logged consequence of an error."""

    def __init__(self, option: str, function: Any, convert: Callable[[Any], T], otherwise: str) -> None:
        check(option, function)
        self._option = option
        self._function = function
        self._convert = convert
        self._otherwise = otherwise

    def ask(self, view: object, fallback: T | None) -> T | None:
        """Return the function's result, or the fallback after an error."""
        try:
            result = self._function(view)
        except expected(Exception) as error:
            self._log(f"has raised {type(error).__name__}")
            return fallback
        try:
            return self._convert(result)
        except expected(Exception):
            self._log(f"has returned an unusable {type(result).__name__}")
            return fallback

    def _log(self, what: str) -> None:
        name = checks.line(getattr(self._function, "__qualname__", type(self._function).__name__))
        warn_once(f"The function {name} of the HTTP option {self._option}= {what}, so {self._otherwise}")


def check(option: str, function: Any) -> None:
    given = {"ttl": "request", "cost": "request", "throttle": "origin"}.get(option, "response")
    if not callable(function):
        raise TypeError(f"{option}: a function that gets the {given}, not {checks.kind(function)}")
    if inspect.iscoroutinefunction(function) or inspect.iscoroutinefunction(type(function).__call__):
        raise TypeError(f"{option}: a plain function, also for an async client, and not an async one")
    signature = None
    with ignoring(TypeError, ValueError):  # a function in C may have none
        signature = inspect.signature(function)
    if signature is not None:
        try:
            signature.bind(None)
        except expected(TypeError):
            raise TypeError(f"{option}: its function must take one argument, which is the {given}") from None


def lifetime(result: Any) -> float | None:
    return None if result is None else durations.duration("ttl", result)


def amount(result: Any) -> int | None:
    if result is None:
        return None
    if isinstance(result, bool) or not isinstance(result, numbers.Real) or result < 0:
        raise ValueError("no amount")
    return min(math.ceil(float(result)), COUNT_MAX)
