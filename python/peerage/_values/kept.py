"""What native/binding/kept.h must know about classes: which objects callers can share, and where a class is defined."""

from __future__ import annotations

import functools
import sys
from collections.abc import Iterator
from enum import Enum
from typing import Any

from .plain import base_of

Guard = tuple[dict[str, Any], str, Any]     # holds while the dict has this very object under the key


@functools.lru_cache(256)
def is_sealed(cls: type) -> bool:
    """Is it an enum, or a subclass of an immutable plain type whose objects have no room for attributes?"""
    base = base_of(cls)
    return issubclass(cls, Enum) or (
        base is not None and base.__hash__ is not None and cls.__basicsize__ == base.__basicsize__
        and not cls.__dictoffset__)


def is_hashable(value: Any) -> bool:
    try:
        hash(value)
    except TypeError:
        return False
    return True


def guards_of_module(cls: type) -> Iterator[Guard]:
    """They break when the module of the class is reloaded, or imported anew."""
    name, outermost = cls.__module__, cls.__qualname__.partition(".")[0]
    module = sys.modules.get(name) if type(name) is str else None
    names = getattr(module, "__dict__", None)
    if type(names) is dict and isinstance(names.get(outermost), type):
        yield sys.modules, name, module
        yield names, outermost, names[outermost]
