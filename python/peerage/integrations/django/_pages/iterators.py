"""Tells whether something may have read from an iterator, without running code of the application."""

from __future__ import annotations

import gc
import inspect
import itertools
from collections.abc import Iterator
from types import GeneratorType
from typing import Any

_CONTAINERS = list, tuple, str, bytes, dict, set, frozenset
# These don't remember where they began, so only the iterators that are read together with them can tell.
_COUNTERS = type(iter(range(0))), itertools.count, itertools.repeat


def may_be_used_up(part: Any) -> bool:
    """Return whether an object is an iterator, unless it is certainly still at its start."""
    cls: type = type(part)
    if cls is GeneratorType:
        return inspect.getgeneratorstate(part) != inspect.GEN_CREATED
    if not issubclass(cls, Iterator):
        return False
    if cls.__module__ not in ("builtins", "itertools"):
        return True
    held = gc.get_referents(part)
    if hasattr(cls, "__length_hint__"):  # it runs over a container, which it drops at its end
        containers = [each for each in held if type(each) in _CONTAINERS]
        return not containers or len(containers[0]) != part.__length_hint__()
    held += [member for each in held if type(each) is tuple for member in each]
    sources = [each for each in held if issubclass(type(each), Iterator) and type(each) not in _COUNTERS]
    return not sources or any(map(may_be_used_up, sources))
