"""The plain value that stands for an object in a key. It covers all that the object holds, or the object is refused.

Workers of two releases must agree on keys, or one could not invalidate the results of the other. So a form here may
change only where it gave two different objects one key.
"""

from __future__ import annotations

import dataclasses
import enum
from collections import OrderedDict, defaultdict
from datetime import date, time, timedelta
from decimal import Decimal
from typing import Any
from uuid import UUID

from .library_types import form_of
from .plain import CONTENTS, attributes_of, base_of

# Python's own classes whose text says all about their objects.
TOLD_BY_TEXT = {"fractions", "ipaddress", "pathlib"}
# Where the multi-dicts of Werkzeug, Django and Starlette keep their items and their settings.
OF_MULTI_DICTS = {"dicts", "_hash_cache", "_mutable", "_encoding", "_dict", "_list"}
# What `typing`, attrs and SQLAlchemy note in an object.
BOOKKEEPING = {"__orig_class__", "_attrs_cached_hash", "_sa_instance_state"}
DATA = (type(None), str, bytes, int, float, Decimal, UUID, date, time, timedelta, enum.Enum)


def state_of(value: Any) -> Any:
    """TypeError: its class does not say what tells its objects apart."""
    cls: Any = type(value)
    if isinstance(value, enum.Enum):
        if value.name is None:
            return value.value
        is_named = isinstance(value, enum.Flag) or cls.__members__.get(value.name) is value
        return value.name if is_named else (value.name, value.value)
    if hasattr(cls, "model_fields"):        # a Pydantic model
        return _of_model(value)
    if cls.__module__.partition(".")[0] in TOLD_BY_TEXT:
        return str(value)
    if form := form_of(cls):
        return form.contents(value)
    names = _field_names(cls)
    return _of_container(value) if names is None else _of_record(value, names)


def _of_model(value: Any) -> Any:
    fields = {name: getattr(value, name) for name in type(value).model_fields} | (value.model_extra or {})
    fields |= _beside_fields(value, fields, data_only=True)
    private = getattr(value, "__pydantic_private__", None)
    return (fields, private) if private else fields


def _field_names(cls: Any) -> list[str] | None:
    if issubclass(cls, tuple):
        return getattr(cls, "_fields", None)
    if dataclasses.is_dataclass(cls):
        return [field.name for field in dataclasses.fields(cls)]
    return [field.name for field in cls.__attrs_attrs__] if hasattr(cls, "__attrs_attrs__") else None


def _of_record(value: Any, names: list[str]) -> Any:
    cls = type(value)
    state = {name: getattr(value, name) for name in names}
    state |= _beside_fields(value, state, data_only=_derives_attributes(cls, names))
    base = base_of(cls)
    return state if base is None or base is tuple else (state, _contents(value, base))


def _beside_fields(value: Any, fields: dict[str, Any], *, data_only: bool) -> dict[str, Any]:
    return {
        name: held for name, held in attributes_of(value).items()
        if name not in fields and name not in BOOKKEEPING and not name.startswith("__pydantic")
        and type(getattr(type(value), name, None)).__name__ != "cached_property"
        and (not data_only or _is_data(held))
    }  # fmt: skip


def _is_data(value: Any) -> bool:
    pending, seen = [value], set()
    while pending:
        one = pending.pop()
        if type(one) not in (dict, OrderedDict, list, tuple, set, frozenset):
            if not isinstance(one, DATA):
                return False
        elif id(one) not in seen:
            seen.add(id(one))
            pending += [*one, *one.values()] if isinstance(one, dict) else one
    return True


def _derives_attributes(cls: Any, names: list[str]) -> bool:
    """Does its constructor take only fields, and compute the rest? That rest is often a lock or a client."""
    code = getattr(cls.__init__, "__code__", None)
    if code is None or not (hasattr(cls, "__post_init__") or hasattr(cls, "__attrs_post_init__")):
        return False
    return set(code.co_varnames[1:]) <= {*names, *(name.lstrip("_") for name in names)}


def _of_container(value: Any) -> Any:
    cls, attributes = type(value), attributes_of(value).keys()
    base = base_of(cls)
    if hasattr(cls, "getlist") and attributes <= OF_MULTI_DICTS:
        if hasattr(cls, "multi_items"):
            return list(value.multi_items())
        if hasattr(cls, "lists"):
            return dict(value.lists())
    if isinstance(value, defaultdict) and attributes == {"default_factory"}:
        if not isinstance(value.default_factory, type | None):
            raise TypeError("the factory of a defaultdict must be a class, such as list; pass dict(...) instead")
        return value.default_factory, _contents(value, dict)
    if base is None or attributes:
        raise TypeError(f"{cls.__name__} needs a method __cache_key__()")
    return _contents(value, base)


def _contents(value: Any, base: type) -> Any:
    held = CONTENTS[base](value)
    if base is OrderedDict:
        return list(held.items())
    if base in (dict, list, tuple) and (shown := base(value)) != held:      # it overrides how it is read
        return held, shown
    return held
