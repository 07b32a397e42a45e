"""Finds the object behind a proxy, such as Flask-Login's `current_user`.

A proxy is an object that reports another object's class as its `__class__`, and has no public attribute of its own. One
that adds or overrides something could give other results than the object behind it, so it needs a `__cache_key__`.
"""

from __future__ import annotations

import enum
import functools
import itertools
from collections import deque
from collections.abc import Iterable
from typing import Any, cast

from .._values.modules import HEAP_TYPE, IMMUTABLE_TYPE
from .._values.unwrapping import DICTS, attributes_of
from .arguments import field_names
from .key_values import Writer
from .seams import frameworks, rows

COLLECTIONS: tuple[Any, ...] = list, tuple, set, frozenset, deque


def argument_text(value: Any) -> bytes:
    return ArgumentWriter(infers=True).text(value)


class ArgumentWriter(Writer):
    """Writes the key text of an argument that a caller has passed, evaluating proxies and lazy objects only here."""

    __slots__ = ()

    def write_object(self, value: Any) -> bytes:
        kind: Any = type(value)
        if frameworks.current.is_lazy(kind):
            return self.write(frameworks.current.behind(value))
        if may_be_proxy(kind) and (real := unwrapped(value)) is not value:
            return self._write_proxied(real)
        return super().write_object(value)

    def _write_proxied(self, real: Any) -> bytes:
        """Return the key text of the object behind a proxy.

        If that object has no key and holds nothing, its class represents it. So a function that takes the current user
        works for an anonymous visitor too.
        """
        try:
            return self.write(real)
        except TypeError:
            if not is_blank(real):
                raise
            return b"o=" + self.write(type(real))


@functools.lru_cache(maxsize=1024)
def may_be_proxy(cls: Any) -> bool:
    """Return whether the class can forward attributes, and has neither a key nor public attributes."""
    names = [name for base in cls.__mro__[:-1] for name in vars(base)]
    forwards = "__getattr__" in names or "__getattribute__" in names
    return forwards and "__cache_key__" not in names and field_names(cls) is None and not _any_is_public(names)


def unwrapped(value: Any) -> Any:
    """Return the object behind a proxy, or else the value itself. That evaluates the proxy, which may run a query."""
    cls: Any = type(value)
    if not may_be_proxy(cls) or value.__class__ is cls:
        return value
    try:
        # Every object has `__sizeof__`. The proxy returns the real object's bound method, which reveals that object.
        found = (value.__getattr__("__sizeof__") if hasattr(cls, "__getattr__") else value.__sizeof__).__self__
    except AttributeError:  # a mock only pretends to have another class
        return value
    if found is value or found.__class__ is not value.__class__:
        return value
    own = getattr(value, "__dict__", ())
    if own is not getattr(found, "__dict__", None) and _any_is_public(own):
        return value
    return unwrapped(frameworks.current.behind(found))


def is_blank(value: Any) -> bool:
    """Return whether an object has no state besides its class, like the user object of an anonymous visitor."""
    cls: Any = type(value)
    bases = cls.__mro__[:-1]
    is_python = bool(bases) and all(base.__flags__ & (HEAP_TYPE | IMMUTABLE_TYPE) == HEAP_TYPE for base in bases)
    computes = any(name in vars(base) for base in bases for name in ("__getattr__", "__getattribute__"))
    return is_python and not computes and not attributes_of(value)


def _any_is_public(names: Any) -> bool:
    return any(not name.startswith("_") for name in names)


def attribute(value: Any, names: list[str]) -> Any:
    """Return the value at a path of attributes, as the template of a tag or channel names it.

    An anonymous visitor behind a proxy has None for each attribute that it lacks.
    """
    if (real := unwrapped(value)) is not value:
        if names and (real is None or (is_blank(real) and not hasattr(real, names[0]))):
            return None
        value = value if names else real
    for name in names:
        if value is None:
            break
        value = rows.current.attribute(value, name)
    return value


@functools.lru_cache(maxsize=1024)
def has_members(cls: Any) -> bool:
    is_record = hasattr(cls, "model_fields") or field_names(cls) is not None
    return not issubclass(cls, (type, enum.Enum)) and (
        is_record or frameworks.current.is_lazy(cls) or issubclass(cls, (*COLLECTIONS, *DICTS))
    )


def members_of(value: Any) -> Iterable[Any]:
    """Return the members of a collection or record as its base type holds them, so that no application code runs."""
    cls: Any = type(value)
    if frameworks.current.is_lazy(cls):
        return [frameworks.current.behind(value, evaluates=False)]
    for base in COLLECTIONS:
        if issubclass(cls, base):
            return cast("Iterable[Any]", base.__iter__(value))
    for base in DICTS:
        if issubclass(cls, base):
            return itertools.chain(base.keys(value), base.values(value))
    return attributes_of(value).values()
