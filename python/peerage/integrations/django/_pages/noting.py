"""Replaces the parts of a request with proxies that record, in a set, each name that a view reads."""

from __future__ import annotations

import contextlib
import functools
import sys
from collections.abc import Callable, Iterator, Mapping
from types import FrameType
from typing import Any

from django.http.request import HttpHeaders
from django.template.base import Node
from django.utils.functional import LazyObject, SimpleLazyObject, empty

from ...._adapters.application import is_of_application
from .meta_keys import CSRF_SECRET

ALL = "*"  # recorded when a view lists all names, because its page may then depend on any, even an absent one


def unwatched(meta: Any) -> dict[str, Any]:
    """Return a plain copy of a dict, without recording a read for an outer `cache_page`."""
    if type(meta) is Meta:
        return dict(dict.items(meta))
    return dict(meta)


def unwrapped(value: Any) -> Any:
    """Evaluate a lazy object, and return the object behind it."""
    while issubclass(type(value), LazyObject):
        if value._wrapped is empty:
            value._setup()
        value = value._wrapped
    return value


def is_pending(value: Any) -> bool:
    """Return whether the value is a lazy object that nobody has evaluated yet."""
    return type(value) is SimpleLazyObject and vars(value)["_wrapped"] is empty


def _reading_all(method: Any) -> Any:
    def read(holder: Any, *args: Any) -> Any:
        holder._note_all()
        return method(holder, *args)

    return read


def _reading_one(method: Any) -> Any:
    def read(holder: Any, name: Any, *default: Any) -> Any:
        holder._note(name)
        return method(holder, name, *default)

    return read


class WatchedDict(dict[str, Any]):
    """A dict that reports reads: each method whose result depends on the contents calls `_note` or `_note_all`."""

    _note: Callable[[Any], None]
    _note_all: Callable[[], None]

    __getitem__, __contains__, __delitem__, get, pop, setdefault = map(
        _reading_one, (dict.__getitem__, dict.__contains__, dict.__delitem__, dict.get, dict.pop, dict.setdefault)
    )
    __iter__, __reversed__, __len__, __repr__, __eq__, __ne__, __or__, __ror__ = map(
        _reading_all,
        (
            dict.__iter__,
            dict.__reversed__,
            dict.__len__,
            dict.__repr__,
            dict.__eq__,
            dict.__ne__,
            dict.__or__,
            dict.__ror__,
        ),
    )
    keys, items, values, copy, popitem = map(
        _reading_all, (dict.keys, dict.items, dict.values, dict.copy, dict.popitem)
    )


class Meta(WatchedDict):
    """Replaces `request.META` or the ASGI scope, and adds each key that is read to the set `read`."""

    csrf_place = ""  # names the first template that has asked for a CSRF token
    # This says whether the view has listed META itself. `ALL in read` can't tell that, because a listing of
    # `request.headers` records ALL too, although it reads only the headers.
    is_listed = False

    def __init__(self, meta: Mapping[str, Any], read: set[str]) -> None:
        super().__init__(meta)
        self._read = read

    def _note(self, name: Any) -> None:
        self._read.add(str(name))
        self.is_listed |= name == ALL
        if name == CSRF_SECRET and not self.csrf_place:  # Django's `get_token` looks this key up first
            self.csrf_place = _in_template()

    def _note_all(self) -> None:
        self._note(ALL)

    def __bool__(self) -> bool:
        """Test for emptiness without recording a read, because no request has an empty META."""
        return dict.__len__(self) > 0


def _in_template() -> str:
    """Name the innermost template on the caller's stack for the log, as " in the template cart.html, line 7", or ""."""
    frame: FrameType | None = sys._getframe(1)
    while frame is not None:
        name, line = _place_in_template(frame)
        if name:
            return f" in the template {name}, line {line}" if line else f" in the template {name}"
        frame = frame.f_back
    return ""


def _place_in_template(frame: FrameType) -> tuple[str | None, int | None]:
    """Return the template of Django or Jinja that a frame renders, and the line. One made of a string has no name."""
    if frame.f_code is Node.render_annotated.__code__:
        node = frame.f_locals.get("self")
        name = getattr(getattr(node, "origin", None), "template_name", None)
        return name and str(name), getattr(getattr(node, "token", None), "lineno", None)
    if template := frame.f_globals.get("__jinja_template__"):
        return template.name, template.get_corresponding_lineno(frame.f_lineno)
    return None, None


class Headers(HttpHeaders):
    """Replaces `request.headers`, and adds the META key of each header that is read to the set `read`."""

    def __init__(self, meta: Mapping[str, Any], read: set[str]) -> None:
        super().__init__(meta)
        self._read = read

    def __getitem__(self, name: str) -> str:
        in_meta = name.upper().replace("-", "_")
        self._read.add(in_meta if in_meta in self.UNPREFIXED_HEADERS else f"HTTP_{in_meta}")
        return super().__getitem__(name)

    def _note_all(self) -> None:
        self._read.add(ALL)

    def __bool__(self) -> bool:
        return HttpHeaders.__len__(self) > 0

    __iter__, __len__, __repr__ = map(_reading_all, (HttpHeaders.__iter__, HttpHeaders.__len__, HttpHeaders.__repr__))


def write_back(watched: dict[str, Any], before: dict[str, Any], own: dict[str, Any]) -> None:
    """Copy into the request's own dict the changes that the view has made to its proxy."""
    after = unwatched(watched)
    own.update(after)
    for name in before.keys() - after.keys():
        dict.pop(own, name, None)


@contextlib.contextmanager
def noting_attributes(holder: Any, read: set[str], is_strict: bool = False) -> Iterator[None]:
    """Add to `read` the name of each attribute of `holder` that the `with` block reads.

    If the holder's class can't be subclassed safely, all its attributes count as read. With `is_strict`, so do
    attributes that exist only for other visitors.
    """
    cls: type = type(holder)
    if type(cls) is not type or any("__init_subclass__" in vars(base) for base in cls.__mro__[:-1]):
        read.update(vars(holder))  # a subclass might be refused or registered, so all count as read
        if is_strict:
            read.add(ALL)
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
    """Return a subclass of `cls` that records reads of attributes, and passes for `cls`."""

    def read(holder: Any, name: str) -> Any:
        if (names := object.__getattribute__(holder, "__dict__").get("_peerage_read")) is not None:
            # Django's own code uses `__dict__` for cached properties.
            is_all = name == "__dict__" and is_of_application(sys._getframe(1).f_globals.get("__name__", ""))
            names.add(ALL if is_all else name)
        if name == "__class__":
            return cls
        return cls.__getattribute__(holder, name)

    return type(cls.__name__, (cls,), {"__getattribute__": read, "__module__": cls.__module__, "__slots__": ()})
