"""Searches an ignored argument for rows and for objects with `__cache_key__`.

An ignored argument is one that is left out of the call's key, often because it is large. So the search goes level by
level, and unpacks a level of plain tuples, lists or dicts in C, without a Python loop. For 3,000 tuples, that is 30
times as fast.
"""

from __future__ import annotations

import gc
from collections.abc import Iterable
from itertools import chain, islice
from typing import Any, cast

from ..._base.interruptions import ignoring
from ..._keys.proxies import has_members, members_of
from ..keys.classes import model_of


def search(argument: object, values_max: int) -> tuple[list[Any], bool]:
    """Search the first `values_max` values inside an argument for rows and for objects with `__cache_key__`.

    Return those, and whether the search has covered the whole argument."""
    found: list[Any] = []
    seen: dict[int, Any] = {}
    level = [argument]
    while level:
        members = []
        unread = _members_below(level, found, seen)
        with ignoring(RuntimeError):  # raised if another thread changes a collection meanwhile
            members = list(islice(unread, values_max + 1))
        values_max -= len(members)
        # A value that the garbage collector does not track, such as a string, can't contain a row.
        level = list(filter(gc.is_tracked, members))
    return found, values_max >= 0


def _members_below(level: list[object], found: list[object], seen: dict[int, object]) -> Iterable[object]:
    """Add a level's rows and objects with `__cache_key__` to `found`, and return the members of its other values."""
    kinds = set(map(type, level))
    plain = cast(list[Any], level)
    if kinds <= {tuple, list}:
        return chain.from_iterable(plain)
    if kinds == {dict}:
        return chain.from_iterable(chain(map(dict.values, plain), plain))
    holders = []
    for value in level:
        if id(value) not in seen:
            seen[id(value)] = value
            kind: Any = type(value)
            if hasattr(kind, "__cache_key__") or model_of(kind) is not None:
                found.append(value)
            elif has_members(kind):
                holders.append(value)
    return chain.from_iterable(map(members_of, holders))
