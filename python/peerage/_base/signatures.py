"""Reads closures, signatures and annotations, without evaluating names that are not defined yet.

Python 3.14 evaluates annotations on first access, and `inspect.signature` accesses them. A decorator runs before its
own class exists, and some names exist only for type checkers.
"""

from __future__ import annotations

import contextlib
import inspect
import sys
from collections.abc import Callable, Mapping
from inspect import Parameter
from types import FunctionType
from typing import Any, NamedTuple

POSITIONAL = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)


class Outer(NamedTuple):
    signature: inspect.Signature  # what callers see, without the parameters that wrappers supply
    is_certain: bool = True  # true if the wrappers surely supply no further parameters
    may_fill: bool = False  # true if a wrapper may pass its own default for an omitted argument
    keywords: frozenset[str] = frozenset()  # the arguments that a wrapper may add by name (_keys/added_keywords.py)
    # The parameters that a wrapper fills by position. Each has the number of positional arguments in the calls that
    # this concerns, or None for all calls.
    placed: frozenset[tuple[int | None, str]] = frozenset()


def closure_of(function: FunctionType) -> dict[str, Any]:
    """Return the variables that a function closes over, by name."""
    found = {}
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
        with contextlib.suppress(ValueError):  # the variable is not assigned yet
            found[name] = cell.cell_contents
    return found


if sys.version_info >= (3, 14):
    from annotationlib import Format, get_annotations

    def signature_of(function: Callable[..., Any]) -> inspect.Signature:
        return inspect.signature(function, annotation_format=Format.FORWARDREF)

    def annotations_of(owner: Any) -> Mapping[str, Any]:
        return get_annotations(owner, format=Format.FORWARDREF)

else:

    def signature_of(function: Callable[..., Any]) -> inspect.Signature:
        return inspect.signature(function)

    def annotations_of(owner: Any) -> Mapping[str, Any]:
        return getattr(owner, "__annotations__", {})
