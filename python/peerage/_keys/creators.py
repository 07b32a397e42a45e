"""Makes a digest of the function that an application has given SQLAlchemy as an engine's `creator`.

The URL of such an engine may not name its database. So the digest covers the function's code, and the texts and
integers that the function holds. A value that chooses no database at worst keeps two engines from sharing results.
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
from typing import Any
from uuid import UUID

from .attributes import attributes_of, may_hold

STEPS_MAX = 4  # enough for SQLAlchemy's wrapper of an `async_creator`, that creator, a tenant and its settings
PASSWORD = re.compile(r"(?<=:)[^:@/\s]*(?=@)|(?<=password=)[^\s&]*")  # in a connection string
_SECRET_NAME = re.compile("(password|passwd|secret|token)$", re.IGNORECASE)
_PLAIN = str, bytes, int, PurePath, UUID, Enum


def digest_of(creator: object) -> str:
    return hashlib.blake2b(repr(list(_values_in(creator, STEPS_MAX))).encode(), digest_size=16).hexdigest()


def _values_in(value: object, steps: int) -> Iterator[str]:
    if issubclass(type(value), _PLAIN):
        yield PASSWORD.sub("", repr(value))
    elif steps:
        for name, part in _parts_of(value).items():
            if not (type(name) is str and _SECRET_NAME.search(name)):
                yield from _values_in(part, steps - 1)


def _parts_of(value: Any) -> dict[object, object]:
    """Return what a value holds. The checks use `type`, because `isinstance` would evaluate a proxy."""
    cls: Any = type(value)
    if cls is types.FunctionType:
        return _parts_of_function(value)
    if cls is types.MethodType:
        return {"function": value.__func__, "object": value.__self__}
    if issubclass(cls, functools.partial):
        return {"function": value.func, **dict(enumerate(value.args)), **value.keywords}
    if issubclass(cls, dict):
        return dict(dict.items(value))
    if issubclass(cls, (list, tuple)):
        return dict(enumerate(value))
    if issubclass(cls, (type, types.ModuleType, types.BuiltinFunctionType)):
        return {"name": value.__name__}
    parts: dict[object, object] = {"__class__": cls.__qualname__}
    for name, part in attributes_of(value).items() if may_hold(cls) else ():
        # The objects inside a connector or a pool, such as its threads, differ between processes.
        if not name.startswith("_") or issubclass(type(part), _PLAIN):
            parts[name] = part
    return parts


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
