"""Recognizes FastAPI's *markers*: defaults such as `Depends(...)` and `Header()`, which say what FastAPI will pass."""

from __future__ import annotations

import dis
import inspect
import sys
from collections.abc import Callable, Iterable
from inspect import Parameter
from typing import Any

KINDS = ("fastapi.params", "Depends"), ("pydantic.fields", "FieldInfo")


def is_marker(default: object) -> bool:
    """Return whether a default is a marker, and so no value that the function could use."""
    return any(issubclass(type(default), getattr(sys.modules.get(module), name, ())) for module, name in KINDS)


def first_needed(function: Callable[..., Any], parameters: Iterable[Parameter]) -> str:
    """Return the name of the first parameter whose default is a marker and which the function may read, or ""."""
    return next((each.name for each in parameters if is_marker(each.default) and _may_read(function, each.name)), "")


def _may_read(function: Callable[..., Any], name: str) -> bool:
    """Return whether the function may read this parameter.

    A route does not read a dependency that only checks the request, as in `_=Depends(require_login)`."""
    if not inspect.isfunction(function) or hasattr(function, "__wrapped__"):
        return True
    return name in function.__code__.co_cellvars or any(
        name in (step.argval if type(step.argval) is tuple else (step.argval,))
        for step in dis.get_instructions(function.__code__) if step.opcode in dis.haslocal)
