"""Keeps programs of earlier releases working. docs/UPGRADING.md tells users what to write instead.

An old name stands in the module or class that had it, and uses the helpers here.

    renamed.py      old names of settings and statistics
    arguments.py    old arguments of caches and decorators

A cache hit runs none of this.
"""

from __future__ import annotations

import importlib
import inspect
import pkgutil
import warnings
from collections.abc import Callable
from typing import Any


def warn(old: str, advice: str) -> None:
    """Issue a DeprecationWarning that points to the application's line, however many of our frames lie between."""
    frame = inspect.currentframe()
    level = 1
    while frame is not None and frame.f_globals.get("__name__", "").partition(".")[0] == "peerage":
        frame = frame.f_back
        level = level + 1
    warnings.warn(f"peerage: {old} is deprecated; {advice}", DeprecationWarning, stacklevel=level)


class OldAttribute:
    """Provides a deprecated attribute that warns when it is read. Unlike a property, it lets a subclass set its own."""

    def __init__(self, successor: str, read: Callable[[Any], Any]) -> None:
        self._successor = successor
        self._read = read

    def __set_name__(self, owner: type, name: str) -> None:
        self._name = f"{owner.__name__}.{name}"

    def __get__(self, instance: Any, owner: type | None = None) -> Any:
        if instance is None:
            return self
        warn(self._name, f"use {self._successor}")
        return self._read(instance)


def module_names(module: str, /, *submodules: str, **old: tuple[str, str]) -> Callable[[str], Any]:
    """Return a module's `__getattr__` that serves deprecated names.

    `submodules` were attributes without an import of their own. Each `old` name has the place of its value, as
    `module:name`, and what to use instead.
    """

    def find(name: str) -> Any:
        if name in submodules:
            return importlib.import_module(f"{module}.{name}")
        if name not in old:
            raise AttributeError(f"module {module!r} has no attribute {name!r}")
        place, successor = old[name]
        warn(f"{module}.{name}", f"use {successor}")
        return pkgutil.resolve_name(place)

    return find
