"""Finds the arguments of a call that hold more than its key shows: declared objects, and rows with deferred fields."""

from __future__ import annotations

import contextlib
import enum
import functools
import itertools
from collections import deque
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple, cast

from ..arguments import field_names
from ..plain import DICTS, attributes_of
from .models import behind, is_lazy, model_of
from .versions import ATOMS, CURE, Version

COLLECTIONS: tuple[Any, ...] = list, tuple, set, frozenset, deque


class Objects(NamedTuple):
    """Lists the objects among a call's arguments that hold more than the key shows."""

    declared: list[Any]                             # rows and other objects with `__cache_key__`
    deferred: list[tuple[Any, frozenset[str]]]      # other rows, each with the columns that it has not loaded

    @classmethod
    def among(cls, values: Iterable[Any], *, opens_keys: bool) -> Objects | None:
        """Collect such objects from the values, or return None if there are none.

        With `opens_keys`, also search what `__cache_key__` returns, which may be a row.
        """
        declared: list[Any] = []
        versioned: dict[int, Any] = {}
        for found in search(values, opens_keys=opens_keys):
            if hasattr(type(found), "__cache_key__"):
                declared.append(found)
            elif id(found) not in versioned:
                versioned.update((id(row), row) for row in with_related(found))
        deferred = [(row, lacking) for row in versioned.values() if (lacking := _unloaded_columns(row))]
        return cls(declared, deferred) if declared or deferred else None

    def why_uncached(self) -> str:
        """Return why the call must run uncached, or "". All unsaved rows would share a key that holds None."""
        for found in self.declared:
            model = model_of(type(found))
            if model is not None and model.is_unsaved(found) and _holds_none(found.__cache_key__()):
                return (
                    f"the __cache_key__() of an unsaved {type(found).__name__} holds None, as that of other unsaved "
                    "rows may. Save it first, or remove that method, so that the row counts by its columns"
                )
        return ""

    def why_unshared(self) -> str:
        """Return why the result of a finished run must not be shared, or "". That is so if the run has loaded a
        deferred column, because an edit of that column would change no key."""
        for row, lacking in self.deferred:
            if loaded := lacking.intersection(vars(row)):
                return f"it loads the deferred field {type(row).__name__}.{min(loaded)}. Load that with the row. {CURE}"
        return ""


def _unloaded_columns(row: Any) -> frozenset[str]:
    model: Any = model_of(type(row))
    return frozenset() if model.is_unsaved(row) else model.columns.difference(vars(row))


def _holds_none(key: Any) -> bool:
    if _has_members(kind := cast("Any", type(key))) and not is_lazy(kind):
        return any(map(_holds_none, _members_of(key)))
    return key is None or (isinstance(key, str) and "None" in key)


def with_related(row: Any) -> list[Any]:
    """Return the row and the related rows that it has loaded, as many as a version covers."""
    model: Any = model_of(type(row))
    version = Version(row, model)
    version.digest()
    return version.rows


def search(values: Iterable[Any], *, opens_keys: bool = False, values_max: int = 1 << 22) -> Iterator[Any]:
    """Yield the rows and the objects with `__cache_key__` among these values, also inside collections and records.

    No lazy object is evaluated. With `opens_keys`, also search what `__cache_key__` returns.
    """
    waiting = [value for value in values if type(value) not in ATOMS]
    seen: dict[int, Any] = {}
    while waiting and values_max > 0:
        value = waiting.pop()
        cls: Any = type(value)
        if id(value) in seen:
            continue
        seen[id(value)] = value
        members: list[Any] = []
        if hasattr(cls, "__cache_key__"):
            yield value
            members = [value.__cache_key__()] if opens_keys else []
        elif model_of(cls) is not None:
            yield value
        elif _has_members(cls):
            with contextlib.suppress(RuntimeError):     # another thread is changing the collection
                members = list(itertools.islice(_members_of(value), values_max))
        values_max -= len(members) + 1
        if not ATOMS.issuperset(map(type, members)):
            waiting += [member for member in members if type(member) not in ATOMS]


@functools.lru_cache(maxsize=1024)
def _has_members(cls: Any) -> bool:
    is_record = hasattr(cls, "model_fields") or field_names(cls) is not None
    return not issubclass(cls, (type, enum.Enum)) and (
        is_record or is_lazy(cls) or issubclass(cls, (*COLLECTIONS, *DICTS))
    )


def _members_of(value: Any) -> Iterable[Any]:
    """Return the members of a collection or record as its base type holds them, so that no application code runs."""
    cls: Any = type(value)
    if is_lazy(cls):
        return [behind(value, evaluates=False)]
    for base in COLLECTIONS:
        if issubclass(cls, base):
            return cast("Iterable[Any]", base.__iter__(value))
    for base in DICTS:
        if issubclass(cls, base):
            return itertools.chain(base.keys(value), base.values(value))
    return attributes_of(value).values()
