"""Reads an object's attributes without running code of the application: no property, and nothing of a proxy."""

from __future__ import annotations

import contextlib
import functools
import types
from typing import Any

_SHARED = type, types.ModuleType, types.FunctionType  # they belong to no tenant, and lead to everything


@functools.lru_cache(maxsize=1024)
def may_hold(cls: Any) -> bool:
    """Return whether objects of this class have attributes of their own, and are no proxies."""
    if issubclass(cls, _SHARED):
        return False
    for base in cls.__mro__:
        if "__dict__" in vars(base):
            return isinstance(vars(base)["__dict__"], types.GetSetDescriptorType | types.MemberDescriptorType)
    return bool(_slots_of(cls)) and not hasattr(cls, "__getattr__")


@functools.lru_cache(maxsize=1024)
def _slots_of(cls: type) -> list[types.MemberDescriptorType]:
    members = [member for base in cls.__mro__ if "__slots__" in vars(base) for member in vars(base).values()]
    return [member for member in members if type(member) is types.MemberDescriptorType]


def attributes_of(holder: object) -> dict[str, object]:
    cls: type = type(holder)
    found = dict(getattr(holder, "__dict__", ()))
    for slot in _slots_of(cls):
        with contextlib.suppress(AttributeError):  # it is empty
            found[slot.__name__] = slot.__get__(holder)
    return found
