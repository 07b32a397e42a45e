"""What native/binding/kept.h must know about classes: which objects all hits can share, and when a class is outdated.

`builders` is that of shapes.py. Objects are made by its functions, as in any other hit.
"""

from __future__ import annotations

import functools
import sys
from collections.abc import Iterator
from enum import Enum
from typing import Any

from . import subclasses
from .plain import base_of

Guard = tuple[dict[str, Any], str, Any]     # holds while the dict has this very object under the key


def constant(builders: Any, name: str, state: Any, mutables: int) -> Any:
    """The object if nobody can change it, else None. `mutables`: how many lists, dicts, sets and unbuilt records its
    state has."""
    if name == subclasses.NAME:
        has_no_attributes = mutables == 1 and state[-1] == {}       # that dict is the one
        made = builders[name](state) if has_no_attributes else None
        cls: Any = type(made)
        return made if _is_sealed(cls) else None
    annotated = builders.classes.get(name)      # else it is a library type
    if mutables or (annotated is not None and not _is_sealed(annotated)):
        return None
    made = builders[name](state)
    return made if isinstance(made, Enum) or (_is_hashable(made) and not hasattr(made, "__dict__")) else None


@functools.lru_cache(256)
def _is_sealed(cls: Any) -> bool:
    """Is it an enum, or a subclass of an immutable plain type whose objects have no room for attributes?"""
    base = base_of(cls)
    return issubclass(cls, Enum) or (
        base is not None and base.__hash__ is not None and cls.__basicsize__ == base.__basicsize__
        and not cls.__dictoffset__)


def _is_hashable(value: Any) -> bool:
    try:
        hash(value)
    except TypeError:
        return False
    return True


def guards(builders: Any, classes: list[type]) -> tuple[Guard, ...]:
    """They hold until decoding would find other classes in the place of these."""
    found = [guard for cls in classes for guard in _guards_of_module(cls)]
    annotated = filter(None, map(builders.fingerprints.get, classes))
    found += [(builders.classes, name, builders.classes[name]) for name in annotated]
    return tuple({(id(names), name): (names, name, held) for names, name, held in found}.values())


def _guards_of_module(cls: type) -> Iterator[Guard]:
    """They break when the module of the class is reloaded, or imported anew."""
    name, outermost = cls.__module__, cls.__qualname__.partition(".")[0]
    module = sys.modules.get(name) if type(name) is str else None
    names = getattr(module, "__dict__", None)
    if type(names) is dict and isinstance(held := names.get(outermost), type):
        yield sys.modules, name, module
        yield names, outermost, held
