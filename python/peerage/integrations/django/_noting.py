"""Stand-ins for the parts of a request, which add each name that is read to a set."""

from __future__ import annotations

import contextlib
import functools
import sys
from collections.abc import Iterator, Mapping
from typing import Any

from django.http.request import HttpHeaders

from ._context import is_of_application

ALL = "*"       # in place of a name: whoever lists them may also miss one


def unwatched(meta: Any) -> dict[str, Any]:
    """A copy, which an outer `cache_page` does not take for a read."""
    return dict(dict.items(meta)) if type(meta) is Meta else dict(meta)


def _reading_all(method: Any) -> Any:
    def read(holder: Any) -> Any:
        holder._read.add(ALL)
        return method(holder)

    return read


class Meta(dict[str, Any]):
    def __init__(self, meta: Mapping[str, Any], read: set[str]) -> None:
        super().__init__(meta)
        self._read = read

    def __getitem__(self, name: str) -> Any:
        self._read.add(str(name))
        return super().__getitem__(name)

    def __contains__(self, name: object) -> bool:
        self._read.add(str(name))
        return super().__contains__(name)

    def get(self, name: str, default: Any = None) -> Any:
        self._read.add(str(name))
        return super().get(name, default)

    __iter__, keys, items, values, copy = map(
        _reading_all, (dict.__iter__, dict.keys, dict.items, dict.values, dict.copy))


class Headers(HttpHeaders):
    def __init__(self, meta: Mapping[str, Any], read: set[str]) -> None:
        super().__init__(meta)
        self._read = read

    def __getitem__(self, name: str) -> str:
        in_meta = name.upper().replace("-", "_")
        self._read.add(in_meta if in_meta in self.UNPREFIXED_HEADERS else f"HTTP_{in_meta}")
        return super().__getitem__(name)

    __iter__ = _reading_all(HttpHeaders.__iter__)


@contextlib.contextmanager
def noting_attributes(holder: Any, read: set[str]) -> Iterator[None]:
    cls: type = type(holder)
    if type(cls) is not type or any("__init_subclass__" in vars(base) for base in cls.__mro__[:-1]):
        read.update(vars(holder))       # a subclass might be refused or registered, so all count as read
        yield
        return
    outer = vars(holder).get("_peerage_read")
    vars(holder)["_peerage_read"] = read
    if outer is None:
        holder.__class__ = _noting_class(cls)
    try:
        yield
    finally:
        holder.__class__ = cls
        vars(holder)["_peerage_read"] = outer


@functools.lru_cache(maxsize=1024)
def _noting_class(cls: Any) -> Any:
    def read(holder: Any, name: str) -> Any:
        if (names := object.__getattribute__(holder, "__dict__").get("_peerage_read")) is not None:
            # Django's own code uses `__dict__` for cached properties.
            is_all = name == "__dict__" and is_of_application(sys._getframe(1).f_globals.get("__name__", ""))
            names.add(ALL if is_all else name)
        return cls if name == "__class__" else cls.__getattribute__(holder, name)

    return type(cls.__name__, (cls,), {"__getattribute__": read, "__module__": cls.__module__, "__slots__": ()})
