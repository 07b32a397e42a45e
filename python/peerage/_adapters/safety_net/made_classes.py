"""Describes classes that a function makes.

Several of them may have one name, so their contents must tell them apart.
"""

from __future__ import annotations

import enum
import functools
import inspect
import re
from collections.abc import Iterable
from types import FunctionType, MemberDescriptorType
from typing import Any

from ..._base.interruptions import expected
from ..._native import CachedFunction, CacheMethod
from ..._values.modules import is_made, package_of
from ..._values.unwrapping import DATA
from .memos import getters

FRAMEWORKS = {"attr", "builtins", "collections", "dataclasses", "enum", "pydantic", "reprlib", "typing"}
# Python and the frameworks above keep their own data in class attributes of these names.
BOOKKEEPING = re.compile(
    r"__(abstractmethods|annotat\w+|attrs_(attrs|own\w+|props)|class_vars|classdictcell|dataclass\w+|dict|doc|"
    r"firstlineno|hash|match_args|module|orig_bases|parameters|private_attributes|pydantic\w+|signature|slot\w+|"
    r"static_attributes|type_params|weakref)__|"
    r"_abc_impl|_field_defaults|_fields|model_(computed_fields|config|fields)"
)
WRAPPED = "__func__", "fget", "func", "__wrapped__"  # descriptors keep their functions in these attributes
CONSTANT = type(None), bool, int, float, str, bytes, type, FunctionType
ENUM_ATTRIBUTES = re.compile(r"_(name|value|sort_order|inverted)_|__objclass__")  # `enum` sets these in each member


def traits(cls: Any) -> Any:
    """Return the parts that represent a class that a function has made: its bases, fields, options and members."""
    if issubclass(cls, enum.Enum):
        members = {name: (member.value, _attributes(member)) for name, member in cls.__members__.items()}
        return cls.__bases__, members, _own(cls)
    fields = [getattr(cls, name, None) for name in ("model_fields", "__annotations__", "_fields", "_field_defaults")]
    return cls.__bases__, fields, _options(cls), _own(cls)


@functools.lru_cache(maxsize=1024)
def has_variables(cls: Any) -> bool:
    """Return whether objects with equal fields may behave differently in two classes of this name."""
    if not is_made(cls):
        return False
    members: Iterable[enum.Enum] = ()
    if issubclass(cls, enum.Enum):
        members = cls.__members__.values()
    if any(_attributes(member) or not isinstance(member.value, DATA) for member in members):
        return True
    fields = getattr(cls, "__match_args__", ())  # the defaults of the fields are attributes of the class
    is_derived = any(package_of(base) not in FRAMEWORKS for base in cls.__bases__)
    try:
        return (
            is_derived
            or any(_options(cls))
            or not all(
                _is_constant(cls, _function_of(member)) for name, member in _own(cls).items() if name not in fields
            )
        )
    except expected(Exception):  # a descriptor has raised
        return True


def may_change(cls: Any) -> bool:
    """Return whether a method of the class has a mutable or unassigned variable in its closure."""
    methods = [_function_of(member) for base in filter(is_made, cls.__mro__) for member in _own(base).values()]
    cells = [cell for method in methods if type(method) is FunctionType for cell in method.__closure__ or ()]
    try:
        return not all(isinstance(cell.cell_contents, CONSTANT) for cell in cells)
    except ValueError:  # a variable is not assigned yet
        return True


def _attributes(member: enum.Enum) -> dict[str, Any]:
    return {name: value for name, value in vars(member).items() if not ENUM_ATTRIBUTES.fullmatch(name)}


def _options(cls: Any) -> list[Any]:
    fields = [*getattr(cls, "__dataclass_fields__", {}).values(), *getattr(cls, "__attrs_attrs__", ())]
    plain = "annotation", "default", "default_factory"
    return [
        getattr(cls, "model_config", None),
        *(dict(field.metadata) for field in fields),
        *(
            field.metadata or set(field._attributes_set).difference(plain)
            for field in getattr(cls, "model_fields", {}).values()
        ),
    ]


def _own(cls: Any) -> dict[str, Any]:
    """Return the members of the class that the application has written, without generated ones."""
    is_enum = issubclass(cls, enum.Enum)
    return {
        name: member
        for name, member in {**vars(cls), **getters(cls)}.items()
        if not (BOOKKEEPING.fullmatch(name) or _is_generated(member) or (name == "__new__" and issubclass(cls, tuple)))
        and (not is_enum or type(_function_of(member)) is FunctionType)
    }


def _function_of(member: Any) -> Any:
    if not hasattr(type(member), "__get__") or type(member) is FunctionType:
        return member
    if type(member) in (CachedFunction, CacheMethod):
        return inspect.unwrap(member)
    return next((_function_of(found) for name in WRAPPED if (found := getattr(member, name, None))), member)


def _is_generated(member: Any) -> bool:
    if type(member) is MemberDescriptorType or type(member).__name__ == "_tuplegetter":
        return True
    method = _function_of(member)
    if type(method) is not FunctionType:
        return False
    method = inspect.unwrap(method)
    file = method.__code__.co_filename
    scope = method.__globals__
    is_from_text = "__name__" not in scope or file != scope.get("__file__", file)  # as by `exec`
    return is_from_text or scope["__name__"].partition(".")[0] in FRAMEWORKS


def _is_constant(cls: Any, method: Any) -> bool:
    """Return whether the method is the same each time that the class is made: it has no defaults and no closure."""
    if type(method) is not FunctionType or not method.__qualname__.startswith(f"{cls.__qualname__}."):
        return False
    return not (
        method.__defaults__ or method.__kwdefaults__ or {*method.__code__.co_freevars} - {"__class__", cls.__name__}
    )
