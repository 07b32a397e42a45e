"""Packs and rebuilds enums and subclasses of plain types in a function's result, where no annotation names them.

A hit must behave like the call that ran the function: a `SafeString` that came back as a `str` would be escaped twice.
So these objects travel with the name of their class. The reader imports nothing, and runs no constructor of a
subclass. A release that does not know this form takes the value for a miss.
"""

from __future__ import annotations

import sys
from collections import OrderedDict, defaultdict
from enum import Enum
from typing import Any

from .._base.moved import PACKAGE, present_module, stored_module
from .seams import libraries
from .unwrapping import CONTENTS, attributes_of, base_of

NAME = "subclass.1"  # is sent in place of a class's fingerprint; the number is the version of the format
FACTORIES = {cls.__name__: cls for cls in (bool, *CONTENTS)}  # the factories that a defaultdict may have
FILL: dict[type, Any] = {list: list.extend, set: set.update, dict: dict.update}

State = tuple[str, str, tuple[str, ...], Any, dict[str, Any]]  # module, class, its fields, contents, attributes


def can_pack(cls: type) -> bool:
    return (issubclass(cls, Enum) or base_of(cls) is not None) and _find(cls.__module__, cls.__qualname__) is cls


def pack(value: Any) -> tuple[str, State]:
    cls: Any = type(value)
    base: Any = base_of(cls)
    attributes = {}
    if isinstance(value, Enum):
        contents: Any
        if value._name_ in cls.__members__:
            contents = value._name_
        else:
            contents = (value._value_,)
    elif cls.__module__ in libraries.current.sent_as_plain:
        cls = base
        contents = base(value)
    else:
        base.__new__(cls)  # raises TypeError for a class in C that needs its own constructor
        contents = CONTENTS[base](value)
        attributes = attributes_of(value)
        if isinstance(value, defaultdict) and value.default_factory in FACTORIES.values():
            attributes["default_factory"] = attributes["default_factory"].__name__
        elif isinstance(value, defaultdict) and (factory := getattr(value.default_factory, "__qualname__", None)):
            raise TypeError(f"a defaultdict whose factory is {factory} can't be shared as it is: return a dict")
    return NAME, (stored_module(cls), cls.__qualname__, _fields(cls), contents, attributes)


def build(state: State) -> Any:
    module, name, fields, contents, attributes = state
    cls = _find(module, name)
    if not isinstance(cls, type) or not can_pack(cls) or _fields(cls) != fields:
        raise LookupError(f"this process has no such class: {module}.{name}; import its module")
    if issubclass(cls, Enum):
        if isinstance(contents, str):
            return cls[contents]
        return cls(contents[0])
    made = _filled(cls, contents)
    if isinstance(made, defaultdict):
        attributes["default_factory"] = FACTORIES.get(attributes["default_factory"])
    for attribute, value in attributes.items():
        object.__setattr__(made, attribute, value)
    return made


def _filled(cls: type, contents: Any) -> Any:
    base: Any = base_of(cls)
    if type(contents) is not (dict if base is OrderedDict else base):
        raise LookupError(f"the class {cls.__qualname__} has another base here; give the function a new version=")
    made = base.__new__(cls, contents)  # a mutable type ignores `contents` here
    if base is OrderedDict:
        for key, value in contents.items():
            OrderedDict.__setitem__(made, key, value)
    elif base in FILL:
        FILL[base](made, contents)
    return made


def _fields(cls: type) -> tuple[str, ...]:
    if not issubclass(cls, tuple):
        return ()
    return tuple(getattr(cls, "_fields", ()))


def _find(module: str, name: str) -> Any:
    module = present_module(module, name)
    found: Any = sys.modules.get(module)
    if module == PACKAGE:  # the package imports each name lazily
        return getattr(found, name, None)
    for part in name.split("."):
        found = getattr(found, "__dict__", {}).get(part)
    return found
