"""Classes that a function makes. Several may have one name, so what they hold must tell them apart."""

from __future__ import annotations

import enum
import functools
from types import FunctionType
from typing import Any

from .constructors import methods
from .held_parts import HEAP_TYPE, IMMUTABLE_TYPE
from .modules import is_installed, is_named

GENERATORS = {"attr", "collections", "dataclasses", "pydantic", "reprlib", "typing"}
OF_FRAMEWORKS = {"_abc_impl", "_field_defaults", "_fields", "model_computed_fields", "model_config", "model_fields"}


@functools.lru_cache(maxsize=1024)
def is_made(cls: Any) -> bool:
    is_python = cls.__flags__ & (HEAP_TYPE | IMMUTABLE_TYPE) == HEAP_TYPE and cls.__module__ != "unittest.mock"
    return is_python and not is_named(cls) and not is_installed(cls)


def traits(cls: Any) -> Any:
    """What stands for such a class."""
    if issubclass(cls, enum.Enum):
        return cls.__bases__, {name: member.value for name, member in cls.__members__.items()}
    fields = getattr(cls, "model_fields", None) or getattr(cls, "__annotations__", None)
    return cls.__bases__, fields, _own(cls)


@functools.lru_cache(maxsize=1024)
def has_variables(cls: Any) -> bool:
    """May objects with equal fields behave differently in two such classes?"""
    if not is_made(cls):
        return False
    fields = getattr(cls, "__match_args__", ())     # their defaults are attributes of the class
    held = [one for base in filter(is_made, cls.__mro__) for name, one in _own(base).items() if name not in fields]
    return any(not hasattr(type(one), "__get__") for one in held) or any(
        set(method.__code__.co_freevars) - {"__class__", cls.__name__}
        for _, method in methods(cls) if "<locals>" in method.__qualname__ and _is_written(method))


def _own(cls: Any) -> dict[str, Any]:
    return {name: one for name, one in vars(cls).items() if name not in OF_FRAMEWORKS and (
        not name.startswith("__") or (type(one) is FunctionType and _is_written(one)))}


def _is_written(method: FunctionType) -> bool:
    """Not generated, as by `dataclass` or attrs."""
    file, scope = method.__code__.co_filename, method.__globals__
    return file == scope.get("__file__", file) and scope.get("__name__", "attr").partition(".")[0] not in GENERATORS
