"""Suggests the right name in the error for a misspelt option, setting or parameter."""

from __future__ import annotations

import difflib
import functools
import inspect
import sys
from collections.abc import Callable, Collection, Iterable
from typing import ParamSpec, TypeVar

P = ParamSpec("P")
R = TypeVar("R")

COMPARED_CHARS_MAX = 64
SIMILARITY_MIN = 0.6  # difflib's default


def nearest(wrong: object, known: Iterable[str], similarity_min: float) -> str | None:
    """Return the known name that `wrong` most resembles, ignoring case, or None if difflib's ratio is too low."""
    by_lower = {name.lower(): name for name in known}
    found = difflib.get_close_matches(str(wrong)[:COMPARED_CHARS_MAX].lower(), by_lower, 1, similarity_min)
    return by_lower[found[0]] if found else None


def did_you_mean(wrong: object, known: Iterable[str]) -> str:
    """Return the end of an error message that suggests the nearest known name, or "" if none is near."""
    right = nearest(wrong, known, SIMILARITY_MIN)
    return f"; did you mean {right!r}?" if right else ""


def advice(wrong: object, known: Collection[str], what: str) -> str:
    """Return the end of an error message that suggests the nearest known name, or else lists all of them as `what`."""
    return did_you_mean(wrong, known) or (f"; {what} are {', '.join(known)}" if known else "")


def suggests_keywords(function: Callable[P, R]) -> Callable[P, R]:
    """Decorate a plain function, so that its TypeError for an unknown keyword argument suggests the nearest one.

    Python does that by itself from 3.13 on. The wrapper costs a call, so lookups and writes do without it.
    """
    if sys.version_info >= (3, 13):
        return function

    @functools.wraps(function)
    def call(*args: P.args, **kwargs: P.kwargs) -> R:
        try:
            return function(*args, **kwargs)
        except TypeError as error:
            known = inspect.signature(function).parameters
            wrong = next((name for name in kwargs if name not in known), None)
            if wrong is not None and str(error).endswith(f"unexpected keyword argument {wrong!r}"):
                error.args = (str(error) + did_you_mean(wrong, known.keys() - {"self"}),)
            raise

    return call
