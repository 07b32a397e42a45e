"""Reads servers' private names. A missing name marks the patch `PACKAGE.names` as failed, so it is never silent."""

from __future__ import annotations

import functools
import importlib.util
from importlib.machinery import PathFinder
from types import CodeType, FrameType
from typing import Any

from ...._base.patches import note_failure
from .._stacks import package_of, place_of


def note_missing(package: str, problem: str) -> None:
    note_failure(f"{package}.names", LookupError(problem))


def attribute(package: str, owner: Any, *path: str) -> Any:
    """Follow an attribute path from a server's object. Return None if a step is missing or None."""
    for name in path:
        if owner is not None and not hasattr(owner, name):
            note_missing(package, f"{type(owner).__name__} has no attribute {name}")
        owner = getattr(owner, name, None)
    return owner


def local(frame: FrameType, name: str, *path: str) -> Any:
    """Return a variable of a server's frame, or follow an attribute path from it. An unbound variable gives None."""
    if name not in frame.f_code.co_varnames + frame.f_code.co_cellvars + frame.f_code.co_freevars:
        note_missing(package_of(frame), f"{'.'.join(place_of(frame))} has no variable {name}")
    return attribute(package_of(frame), frame.f_locals.get(name), *path)


@functools.cache
def functions_of(module: str) -> set[str]:
    """Return the function names that a module's frames can have, or an empty set if there is no such module.

    They come from its compiled code, so nothing is imported, and another library's wrapper hides no function.
    "a|b" stands for both modules."""
    if "|" in module:
        return set().union(*map(functions_of, module.split("|")))
    package, *parts = module.split(".")
    spec: Any = importlib.util.find_spec(package)
    for part in parts:
        spec = spec and PathFinder.find_spec(f"{spec.name}.{part}", spec.submodule_search_locations or [])
    codes = [spec.loader.get_code(module)] if spec else []
    for code in codes:
        codes += [constant for constant in code.co_consts if isinstance(constant, CodeType)]
    return {code.co_name for code in codes}
