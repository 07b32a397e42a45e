"""Finds the sessions, connections and engines that an object holds in its attributes, as a repository or service does.

The search runs no code of the application: it reads no property, and looks into no proxy.
"""

from __future__ import annotations

import contextlib
import functools
import operator
import types
from collections.abc import Iterable
from typing import Any

from .._base.interruptions import expected
from .databases import Addresser, address_of, addresser_of

DEPTH = 3  # as in `self.service.repository.session`
OBJECTS_MAX = 200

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


def paths_in(holder: object) -> set[str]:
    """Return the path of each attribute that uses a database, such as "repository.session"."""
    paths = set()
    seen = {id(holder)}
    level = [("", holder)]
    for _ in range(DEPTH):
        below = []
        for path, value in level:
            for name, held in attributes_of(value).items():
                kind: type = type(held)
                if addresser_of(kind):
                    paths.add(f"{path}{name}")
                elif may_hold(kind) and id(held) not in seen and len(seen) < OBJECTS_MAX:
                    seen.add(id(held))
                    below.append((f"{path}{name}.", held))
        level = below
    return paths


def addresser_for(paths: Iterable[str]) -> Addresser:
    """Return the function that gives the addresses of all databases at these paths."""
    getters = [operator.attrgetter(path) for path in sorted(paths)]

    def addresses_in(holder: object) -> str:
        addresses = []
        for getter in getters:
            try:
                addresses.append(address_of(getter(holder)))
            except expected(Exception):  # this object lacks the attribute, or the connection is closed
                continue
        return " ".join(filter(None, addresses))

    return addresses_in
