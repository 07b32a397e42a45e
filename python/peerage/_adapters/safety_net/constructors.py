"""Inspects the bytecode of a record's class, to learn how it fills the attributes that it keeps besides its fields."""

from __future__ import annotations

import dis
import functools
import inspect
from collections.abc import Iterator
from types import FunctionType
from typing import Any

from ..._native import CachedFunction, CacheMethod

CONSTRUCTORS = "__init__", "__post_init__", "__attrs_post_init__", "model_post_init"


@functools.lru_cache(maxsize=1024)
def opens(cls: Any, attribute: str) -> bool:
    """Return whether the class fills this attribute itself, from its fields or the context, and no caller passes it
    in."""
    fields = getattr(cls, "__dataclass_fields__", None) or getattr(cls, "model_fields", {})
    if any(getattr(getattr(field, "_field_type", None), "name", "") == "_FIELD_INITVAR" for field in fields.values()):
        return False
    attrs = [field.name for field in getattr(cls, "__attrs_attrs__", ())]
    names = {name.lstrip("_") for name in (*fields, *attrs)}
    code = getattr(cls.__init__, "__code__", None)
    parameters: tuple[str, ...] = ()
    if code:
        parameters = code.co_varnames[1 : code.co_argcount + code.co_kwonlyargcount]
    if attribute in fields or attribute in attrs or not names.issuperset(name.lstrip("_") for name in parameters):
        return False
    fillers = [method for _, method in methods(cls) if (attribute, False) in _stores(method)]
    has_factory = getattr(getattr(cls, "__private_attributes__", {}).get(attribute), "default_factory", None)
    return bool(fillers or has_factory) and all(
        method.__name__ in CONSTRUCTORS or not _takes_arguments(method) for method in fillers
    )


@functools.lru_cache(maxsize=1024)
def _names(cls: Any) -> frozenset[str]:
    """Return the names that the class's constructors and validators use, also through the methods that they call."""
    validators = getattr(getattr(cls, "__pydantic_decorators__", None), "model_validators", ())
    found = list(methods(cls))
    pending = [*CONSTRUCTORS, *validators]
    names = set()
    while pending:
        if (name := pending.pop()) not in names:
            names.add(name)
            for code in (method.__code__ for method_name, method in found if method_name == name):
                texts = [const for const in code.co_consts if isinstance(const, str)]
                pending += [*code.co_names, *code.co_freevars, *texts]
    return frozenset(names)


def assigned(cls: Any) -> set[str]:
    """Return the names of the attributes that any method of the class sets."""
    return {attribute for _, method in methods(cls) for attribute, _ in _stores(method)}


def _stores(method: FunctionType) -> Iterator[tuple[str, bool]]:
    """Yield each attribute that the method may set, and whether it sets it to None."""
    steps = [step for step in dis.get_instructions(method) if step.opname != "EXTENDED_ARG"]
    sets_by_name = not {"__setattr__", "setattr"}.isdisjoint(method.__code__.co_names)  # frozen records do
    for before, step, after in zip([steps[0], steps[0], *steps], steps, steps[1:], strict=False):
        if step.opname == "STORE_ATTR":
            yield step.argval, before.argrepr == "None"  # `self` is loaded between these two steps
        elif sets_by_name and step.opname == "LOAD_CONST" and isinstance(step.argval, str):
            yield step.argval, after.argrepr == "None"


def _takes_arguments(method: FunctionType) -> bool:
    code = method.__code__
    has_variable = code.co_flags & (inspect.CO_VARARGS | inspect.CO_VARKEYWORDS)
    return code.co_argcount + code.co_kwonlyargcount > 1 or bool(has_variable)


def shared_names(cls: Any) -> dict[int, str]:
    """Return the names of the module's and class's variables that the constructor uses, by the ids of their values."""
    return {id(variables[name]): name for variables, name in reversed(_variables(cls)) if name in variables}


@functools.lru_cache(maxsize=1024)
def _variables(cls: Any) -> list[tuple[Any, str]]:
    names = _names(cls)
    scopes = {id(method.__globals__): method.__globals__ for name, method in methods(cls) if name in names}
    return [(scope, name) for scope in (*scopes.values(), *map(vars, cls.__mro__)) for name in sorted(names)]


def methods(cls: Any) -> Iterator[tuple[str, Any]]:
    for base in cls.__mro__:
        if not base.__module__.startswith("pydantic."):
            for name, member in list(vars(base).items()):
                if type(member) in (classmethod, staticmethod):
                    function = member.__func__
                else:
                    function = member
                if type(function) in (CachedFunction, CacheMethod):
                    function = function.__wrapped__
                for accessor in (member.fget, member.fset) if type(member) is property else (function,):
                    if type(accessor) is FunctionType and type(method := inspect.unwrap(accessor)) is FunctionType:
                        yield name, method
