"""Tells engines apart whose `creator` is the application's own, so that their URLs may not name their databases.

Which database such a function connects to can't be known without calling it. So it counts by its code, and by the texts
and numbers that it holds. A value that chooses no database at worst keeps two engines from sharing results.
"""

from __future__ import annotations

import contextlib
import functools
import hashlib
import re
import types
from collections.abc import Iterator
from enum import Enum
from pathlib import PurePath
from uuid import UUID

STEPS_MAX = 4  # enough for SQLAlchemy's wrapper of an `async_creator`, that creator, a tenant and its settings
PASSWORD = re.compile(r"(?<=:)[^:@/\s]*(?=@)|(?<=password=)[^\s&]*")  # in a connection string
_SECRET_NAME = re.compile("passw|secret|token", re.IGNORECASE)


def digest_of(creator: object) -> str:
    return hashlib.blake2b(repr(list(_values_in(creator, STEPS_MAX))).encode(), digest_size=16).hexdigest()


def _values_in(value: object, steps: int) -> Iterator[str]:
    if issubclass(type(value), (str, bytes, int, PurePath, UUID, Enum)):
        yield PASSWORD.sub("", repr(value))
    elif steps:
        for name, part in _parts_of(value).items():
            if not (isinstance(name, str) and _SECRET_NAME.search(name)):
                yield from _values_in(part, steps - 1)


def _parts_of(value: object) -> dict[object, object]:
    match value:
        case types.FunctionType():
            return _parts_of_function(value)
        case types.MethodType():
            return {"function": value.__func__, "object": value.__self__}
        case functools.partial():
            return {"function": value.func, **dict(enumerate(value.args)), **value.keywords}
        case dict():
            return dict(value)
        case list() | tuple():
            return dict(enumerate(value))
        case type() | types.ModuleType() | types.BuiltinFunctionType():
            return {"name": value.__name__}
    # Private attributes are left out, because those of a connector or a pool differ between processes.
    slots = {name: getattr(value, name, None) for name in getattr(type(value), "__slots__", ())}
    return {name: part for name, part in (slots | getattr(value, "__dict__", {})).items() if not name.startswith("_")}


def _parts_of_function(function: types.FunctionType) -> dict[object, object]:
    code = function.__code__
    parts: dict[object, object] = dict(enumerate((function.__qualname__, *code.co_names, *code.co_consts)))
    positional = code.co_varnames[: code.co_argcount]
    parts.update(zip(reversed(positional), reversed(function.__defaults__ or ()), strict=False))
    parts.update((function.__kwdefaults__ or {}).items())
    for name, cell in zip(code.co_freevars, function.__closure__ or (), strict=True):
        with contextlib.suppress(ValueError):  # the variable has no value yet
            parts[name] = cell.cell_contents
    return parts
