"""Describes where the objects of a class keep the state that `arguments.state_of` finds, so that C can read it.

A class has a layout only if reading that state runs none of its code, other than `__cache_key__()`.
"""

from __future__ import annotations

import enum
from collections.abc import Iterable
from types import GetSetDescriptorType, MemberDescriptorType
from typing import Any, NamedTuple

from .._values.library_types import form_of
from .._values.modules import package_of
from .._values.seams import libraries
from .._values.unwrapping import base_of, slots_of
from .arguments import DESCRIBED_BY_STR, field_names

OTHER, DECLARED, ENUM, FLAG, RECORD = range(5)  # as in native/binding/key_value.h


class Layout(NamedTuple):
    form: int = OTHER
    members: tuple[tuple[str, Any], ...] = ()  # the names and members, if the class is an enum
    fields: tuple[tuple[str, bool], ...] = ()  # each field's name, and whether it is kept in `__dict__`
    empty: tuple[str, ...] = ()  # attributes that must hold nothing
    dict_size: int = -1  # the expected size of `__dict__`, or -1 if there is none


SLOTS = MemberDescriptorType, type(vars(Layout)["form"])  # the second type is that of a named tuple's field


def layout_of(cls: Any) -> Layout:
    if hasattr(cls, "__cache_key__"):
        return Layout(OTHER if issubclass(cls, (str, bytes)) else DECLARED)  # a string may be too long for C
    if _declared(cls, "__getattribute__") is not _declared(base_of(cls) or object, "__getattribute__"):
        return Layout()
    if issubclass(cls, enum.Enum):
        if _declared(cls, "name") is not _declared(enum.Enum, "name"):
            return Layout()
        return Layout(FLAG if issubclass(cls, enum.Flag) else ENUM, members=tuple(cls.__members__.items()))
    if hasattr(cls, "model_fields"):
        if [package_of(base) for base in cls.__mro__ if "model_extra" in vars(base)] != ["pydantic"]:
            return Layout()
        return _of_record(cls, cls.model_fields, ("__pydantic_extra__", "__pydantic_private__"))
    if package_of(cls) in DESCRIBED_BY_STR or form_of(cls) or base_of(cls) not in (None, tuple):
        return Layout()
    names = field_names(cls)
    if names is None:
        return Layout()
    return _of_record(cls, names, ())


def _of_record(cls: Any, names: Iterable[str], empty: tuple[str, ...]) -> Layout:
    kinds = {name: type(_declared(cls, name)) for name in names}
    in_dict = [name for name, kind in kinds.items() if kind not in SLOTS]
    has_dict = type(_declared(cls, "__dict__")) is GetSetDescriptorType
    if not has_dict and (in_dict or _declared(cls, "__dict__") is not None or _declared(cls, "__getattr__")):
        return Layout()
    if any(type(name) is not str for name in kinds) or any(hasattr(kinds[name], "__get__") for name in in_dict):
        return Layout()
    if any(name not in kinds and not name.startswith(libraries.current.bookkeeping) for name in slots_of(cls)):
        return Layout()
    fields = tuple((name, name in in_dict) for name in kinds)
    return Layout(RECORD, fields=fields, empty=empty, dict_size=len(in_dict) if has_dict else -1)


def _declared(cls: type, name: str) -> Any:
    """Return what the class or a base defines under this name, or None. No descriptor runs."""
    return next((vars(base)[name] for base in cls.__mro__ if name in vars(base)), None)
