"""Searches an ignored argument for rows and for objects with `__cache_key__`.

An argument is often ignored because it is large. So the search goes level by level, and opens a level of plain tuples,
lists or dicts without a step in Python for each. For 3,000 tuples, that is 30 times as fast.
"""

from __future__ import annotations

import contextlib
import gc
from collections.abc import Iterable
from itertools import chain, islice
from typing import Any, cast

from ..._keys.rows.arguments import has_members, members_of
from ..._keys.rows.models import model_of


def search(argument: object, values_max: int) -> tuple[list[Any], bool]:
    """Return the rows and declared objects among an argument's first values, and whether these were all its values."""
    found: list[Any] = []
    seen: dict[int, Any] = {}
    level = [argument]
    while level:
        members, unread = [], _members_below(level, found, seen)
        with contextlib.suppress(RuntimeError):     # another thread is changing a collection
            members = list(islice(unread, values_max + 1))
        values_max -= len(members)
        level = list(filter(gc.is_tracked, members))        # what the garbage collector skips holds no object
    return found, values_max >= 0


def _members_below(level: list[object], found: list[object], seen: dict[int, object]) -> Iterable[object]:
    """Add the rows and declared objects of a level to `found`, and return the members of its other values."""
    kinds, plain = set(map(type, level)), cast(list[Any], level)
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
