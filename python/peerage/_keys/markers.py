"""Finds the *markers* that a function needs: defaults such as `Depends(...)`, which say what a framework will pass."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterable
from inspect import Parameter
from types import FunctionType
from typing import Any

from .._base.signatures import closure_of
from .._values.variable_uses import ATTRIBUTE_READS, uses_of
from .seams import frameworks


def is_marker(default: object) -> bool:
    """Return whether a default is a marker, and not a value that the function could use."""
    return frameworks.current.is_marker(default)


def first_needed(function: Callable[..., Any], parameters: Iterable[Parameter]) -> str:
    """Return the name of the first parameter whose default is a marker and which the function may read, or ""."""
    return next((each.name for each in parameters if is_marker(each.default) and may_read(function, each.name)), "")


def may_read(function: Callable[..., Any], name: str) -> bool:
    """Return whether the function or one of its decorators may read this parameter.

    A route does not read a dependency that only checks the request, as in `_=Depends(require_login)`."""
    if type(function) is not FunctionType:
        return True
    if (inner := vars(function).get("__wrapped__")) is None:
        return uses_of(function.__code__, name) != []
    return not _only_forwards(function, inner) or may_read(inner, name)


def _only_forwards(wrapper: FunctionType, inner: object) -> bool:
    """Return whether a wrapper does nothing with its arguments but call `inner(*args, **kwargs)`."""
    code = wrapper.__code__
    holders = [variable for variable, value in closure_of(wrapper).items() if value is inner]
    calls = sum(use.opname not in ATTRIBUTE_READS for variable in holders for use in uses_of(code, variable) or ())
    named, rest, keywords = inspect.getargs(code)
    for parameter in filter(None, (*named, rest, keywords)):
        uses = uses_of(code, parameter)
        if (
            uses is None
            or len(uses) > calls
            or any(
                use.opname != "DICT_MERGE" if parameter == keywords else use.opname in ATTRIBUTE_READS for use in uses
            )
        ):
            return False
    return True
