"""What the code of a record's class says about the attributes that it keeps beside its fields."""

from __future__ import annotations

import dis
import functools
import inspect
from collections.abc import Iterator
from types import FunctionType
from typing import Any

AFTER_FIELDS = "__post_init__", "__attrs_post_init__", "model_post_init"
ALL = *AFTER_FIELDS, "__init__"


@functools.lru_cache(maxsize=1024)
def derived_attributes(cls: Any, fields: tuple[str, ...]) -> frozenset[str]:
    """The names that its constructor may compute from the fields. None if the constructor takes more than fields."""
    code = getattr(cls.__init__, "__code__", None)
    if code is None or not set(code.co_varnames[1:]) <= {*fields, *(name.lstrip("_") for name in fields)}:
        return frozenset()
    return names_in(cls, AFTER_FIELDS)


@functools.lru_cache(maxsize=1024)
def names_in(cls: Any, methods: tuple[str, ...]) -> frozenset[str]:
    """The names in these methods, and in the methods that they call."""
    pending, names = list(methods), set()
    while pending:
        if (name := pending.pop()) not in names:
            names.add(name)
            for method in (vars(base).get(name) for base in cls.__mro__):
                if isinstance(method, FunctionType):
                    code = inspect.unwrap(method).__code__
                    pending += [*code.co_names, *(one for one in code.co_consts if isinstance(one, str))]
    return frozenset(names)


@functools.lru_cache(maxsize=1024)
def filled_later(cls: Any) -> frozenset[str]:
    """The attributes that its constructor sets to None, or that another method sets."""
    of_constructor, found = names_in(cls, ALL), set()
    for name, method in _methods(cls):
        steps = [step for step in dis.get_instructions(method) if step.opname != "EXTENDED_ARG"]
        for value, store in zip(steps, steps[2:], strict=False):        # between them, `self` is loaded
            if store.opname == "STORE_ATTR" and (name not in of_constructor or value.argrepr == "None"):
                found.add(store.argval)
    return frozenset(found)


def shared_name(cls: Any, value: Any) -> str | None:
    """The variable of its module or class from which the constructor has taken this very object."""
    return next((name for variables, name in _variables(cls) if variables.get(name) is value), None)


@functools.lru_cache(maxsize=1024)
def _variables(cls: Any) -> list[tuple[Any, str]]:
    names = names_in(cls, ALL)
    scopes = {id(method.__globals__): method.__globals__ for name, method in _methods(cls) if name in names}
    return [(scope, name) for scope in (*scopes.values(), *map(vars, cls.__mro__)) for name in sorted(names)]


def _methods(cls: Any) -> Iterator[tuple[str, Any]]:
    for base in cls.__mro__:
        for name, member in () if base.__module__.startswith("pydantic.") else list(vars(base).items()):
            for one in (member.fget, member.fset) if type(member) is property else (member,):
                if type(one) is FunctionType and type(method := inspect.unwrap(one)) is FunctionType:
                    yield name, method
