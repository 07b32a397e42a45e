"""Tells whether something may have read from an iterator, without running code of the application."""

from __future__ import annotations

import gc
import inspect
import itertools
from collections.abc import Iterator
from types import GeneratorType
from typing import Any

_CONTAINERS = list, tuple, str, bytes, dict, set, frozenset
_OF_RANGE = type(iter(range(0)))
# These don't remember where they began, so only the iterators that are read together with them can tell.
_COUNTERS = _OF_RANGE, itertools.count, itertools.repeat
_READ_TO_THE_END = enumerate, filter, map, zip, itertools.islice  # or they drop their source when they stop


def may_be_used_up(part: Any) -> bool:
    """Return whether an object is an iterator, unless it is certainly still at its start.

    An iterator over a range forgets its start. It counts once it is at its end, so compare `left_in_ranges` too."""
    cls: type = type(part)
    if cls is GeneratorType:
        return inspect.getgeneratorstate(part) != inspect.GEN_CREATED
    if not issubclass(cls, Iterator):
        return False
    if cls.__module__ not in ("builtins", "itertools"):
        return True
    if cls is _OF_RANGE:
        return not part.__length_hint__()
    if hasattr(cls, "__length_hint__"):  # it runs over a container, which it drops at its end
        containers = [each for each in gc.get_referents(part) if type(each) in _CONTAINERS]
        return not containers or len(containers[0]) != part.__length_hint__()
    sources = [each for each in _sources_of(part) if type(each) not in _COUNTERS]
    if not sources and cls in _READ_TO_THE_END:
        sources = _sources_of(part)
    return not sources or any(map(may_be_used_up, sources))


def left_in_ranges(part: Any) -> int:
    """Return how many numbers are left in the ranges that an object iterates over. It must not be used up."""
    cls: type = type(part)
    if cls is _OF_RANGE:
        return int(part.__length_hint__())
    if cls in _READ_TO_THE_END or cls.__module__ == "itertools":
        return sum(map(left_in_ranges, _sources_of(part)))
    return 0


def _sources_of(iterator: object) -> list[object]:
    held = gc.get_referents(iterator)
    held += [member for each in held if type(each) is tuple for member in each]
    return [each for each in held if issubclass(type(each), Iterator)]
