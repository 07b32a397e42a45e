"""Finds the first place at which two results differ in content, for `testing.verify`.

Values that are equal by `==` are the same, unless rows within them differ, because a Django model compares only its
primary key. Values that are not equal are compared part by part, because many classes have no `__eq__`. Two rows are
compared by the columns, relations and annotations that both have loaded. Their other public attributes, which may hold
the time of loading, are compared like those of any object: not at all if the rows are equal, apart from rows in them.
"""

from __future__ import annotations

import dataclasses
import sys
from collections import OrderedDict
from collections.abc import Collection, Iterator
from typing import Any, NamedTuple

from ._adapters.django import annotated
from ._base.interruptions import expected, ignoring
from ._values.unwrapping import DATA


class Pair(NamedTuple):
    """The parts that two results have at the same place, such as `result[0].price`."""

    place: str
    first: Any
    second: Any
    is_vouched_for: bool = False  # the enclosing objects are equal, so only a difference between rows counts


Parts = list[tuple[str, Any, Any]]  # each part starts with its access path, such as ".price"


def find_difference(first: object, second: object) -> Pair | None:
    """Return the first parts that differ, or None if the results have the same content."""
    pairs = [Pair("result", first, second)]
    seen: dict[tuple[int, int, bool], Pair] = {}  # keeps the parts alive, so that no id is reused
    while pairs:
        pair = pairs.pop()
        place, a, b, is_vouched_for = pair
        if a is b or seen.setdefault((id(a), id(b), is_vouched_for), pair) is not pair:
            continue
        is_vouched_for = is_vouched_for or _are_equal(a, b)
        row = _content_of_row(a)
        if row is not None and (other := _content_of_row(b)) is not None:
            if type(a) is not type(b) and not _are_equal(a, b):
                return pair
            pairs += [
                Pair(f"{place}.{name}", part, vars(b)[name], is_vouched_for)
                for name, part in vars(a).items()
                if name in vars(b) and name not in row and not name.startswith("_")
            ]
            pairs += [Pair(f"{place}.{name}", row[name], other[name]) for name in reversed(row) if name in other]
            continue
        parts = _parts(a, b)
        if parts is None and not is_vouched_for:
            return pair
        pairs += [Pair(place + step, x, y, is_vouched_for) for step, x, y in reversed(parts or [])]
    return None


def _are_equal(a: object, b: object) -> bool:
    try:
        return bool(a == b) or (isinstance(a, DATA) and repr(a) == repr(b))  # NaN equals nothing
    except expected(Exception):  # an array has no truth value, and a cycle recurses endlessly
        return False


def _is_a(value: object, module: str, name: str) -> bool:
    """Return whether a value is of a library's class, without importing that library."""
    return issubclass(type(value), getattr(sys.modules.get(module), name, ()))


def _content_of_row(value: Any) -> dict[str, Any] | None:
    """Return what a row of Django or SQLAlchemy has loaded, by name, or None for any other value."""
    if _is_a(value, "django.db.models", "Model"):
        columns = {
            field.attname: _as_loaded(field, vars(value)[field.attname])
            for field in value._meta.concrete_fields
            if field.attname in vars(value)
        }
        names = annotated.by_model.get(type(value), ())
        selected = {name: part for name, part in vars(value).items() if name in names and name not in columns}
        return {**columns, **selected, **value._state.fields_cache, **vars(value).get("_prefetched_objects_cache", {})}
    if hasattr(type(value), "_sa_class_manager"):
        return {name: part for name, part in vars(value).items() if name in value._sa_class_manager}
    return None


def _as_loaded(field: Any, value: object) -> object:
    """Convert a column's value to its field's type. A newly created row still holds the value as it was passed."""
    if isinstance(value, memoryview):  # psycopg2's memoryview does not equal its own copy
        return bytes(value)
    if _is_a(field, "django.db.models", "FileField"):  # a missing file is saved as ""
        return str(value or "")
    with ignoring(Exception):
        if isinstance(value, DATA):
            return field.to_python(value)
    return value


def _parts(a: Any, b: Any) -> Parts | None:
    """Pair the parts of two values. Return None if they have no parts, or differ in their type or shape."""
    if isinstance(a, DATA) or not (isinstance(a, type(b)) or isinstance(b, type(a))):
        return None
    if _is_a(a, "django.db.models", "QuerySet") or _is_a(a, "sqlalchemy.engine", "Row"):
        a = list(a)
        b = list(b)
    if isinstance(a, (list, tuple)):
        if len(a) != len(b):
            return None
        return [(f"[{at}]", x, b[at]) for at, x in enumerate(a)]
    if not isinstance(a, (dict, set, frozenset)):
        return _attributes(a, b) if type(a) is type(b) else None
    if (members := _pair_members(a, b)) is None:
        return None
    values = []
    if isinstance(a, dict):
        values = [(f"[{x!r}]", a[x], b[y]) for x, y in members]
    return [*(("{...}", x, y) for x, y in members), *values]


def _pair_members(a: Collection[Any], b: Collection[Any]) -> list[tuple[Any, Any]] | None:
    """Pair the members of two sets, or the keys of two dicts. Return None if one has no partner."""
    if len(a) != len(b):
        return None
    if isinstance(a, OrderedDict) and isinstance(b, OrderedDict):
        return list(zip(a, b, strict=True))
    free = {member: member for member in b}
    pairs = [(member, free.pop(member)) for member in a if member in b]
    # The remaining members may be hashed by identity, so they are paired in the order of their plain attributes.
    rest = sorted((member for member in a if member not in b), key=_plain_content)
    if any(isinstance(member, DATA) for member in rest):
        return None
    return [*pairs, *zip(rest, sorted(free, key=_plain_content), strict=True)]


def _plain_content(value: object) -> list[str]:
    if isinstance(value, tuple):
        return [text for part in value for text in _plain_content(part)]
    named = getattr(value, "__dict__", {"": value})
    return sorted(f"{name}={part!r}" for name, part in named.items() if isinstance(part, DATA))


def _attributes(a: object, b: object) -> Parts | None:
    ours = _state_of(a)
    theirs = _state_of(b)
    if ours is None or theirs is None or ours.keys() != theirs.keys():
        return None
    return [(f".{name}" if name else "", ours[name], theirs[name]) for name in ours]


def _state_of(value: Any) -> dict[str, Any] | None:
    """Return the attributes that pickle sees, with all other state under "". Return None if pickling fails."""
    if getattr(getattr(type(value), "__dataclass_params__", None), "eq", False):
        return {field.name: getattr(value, field.name, None) for field in dataclasses.fields(value) if field.compare}
    try:
        _, arguments, state, *items = [*value.__reduce_ex__(2), None][:5]
    except expected(Exception):
        return None
    rest = [arguments, *(list(each) for each in items if isinstance(each, Iterator))]
    if isinstance(state, dict):
        return {**state, "": rest}
    return {"": [state, *rest]}
