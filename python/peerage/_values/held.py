"""A digest of what a record keeps beside its fields, such as the filters that `__post_init__` prepared.

These objects need no `__cache_key__`: their attributes stand for them. One that holds a lock, a connection or other
state that Python can't read is a tool, and is left out as a whole. Reading evaluates no queryset and no iterator.
"""

from __future__ import annotations

import contextlib
import enum
import functools
import hashlib
import operator
import re
from array import array
from collections import OrderedDict, defaultdict, deque
from collections.abc import Callable, Iterable
from datetime import date, time, timedelta
from decimal import Decimal
from types import BuiltinFunctionType, CodeType, FunctionType, MappingProxyType, MethodType, ModuleType, SimpleNamespace
from typing import Any
from uuid import UUID

from .library_types import form_of
from .modules import module_name
from .plain import CONTENTS, attributes_of, base_of

DATA = (type(None), str, bytes, int, float, Decimal, UUID, date, time, timedelta, enum.Enum)
# What `typing`, attrs, SQLAlchemy and Pydantic note in an object.
BOOKKEEPING = ("__orig_class__", "_attrs_cached_hash", "_sa_instance_state", "__pydantic")
# Their objects are tools, although they are written in Python.
OF_TOOLS = {
    "anyio", "asyncio", "concurrent", "gevent", "multiprocessing", "queue", "random", "threading", "trio", "unittest",
}  # fmt: skip
COLLECTIONS = (list, tuple, set, frozenset, dict, deque, SimpleNamespace)
ARRAY_BYTES_MAX = 1 << 20       # a greater one, such as a model's weights, would be read at each hit
HEAP_TYPE, IMMUTABLE_TYPE = 1 << 9, 1 << 8      # in `type.__flags__`


def _of_function(function: FunctionType) -> Any:
    cells = [cell.cell_contents for cell in function.__closure__ or ()]
    return module_name(function), function.__code__, cells, function.__defaults__, function.__kwdefaults__


def _of_array(numbers: Any) -> Any:
    if numbers.nbytes > ARRAY_BYTES_MAX:
        raise _Tool
    contents = numbers.tolist() if numbers.dtype.hasobject else hashlib.sha256(numbers.tobytes()).digest()
    return str(numbers.dtype), numbers.shape, contents


# What stands for an object of a class in C.
PARTS: dict[type, Callable[[Any], Any]] = {
    re.Pattern: operator.attrgetter("pattern", "flags"),
    FunctionType: _of_function,
    CodeType: operator.attrgetter("co_name", "co_code", "co_names", "co_consts"),
    MethodType: operator.attrgetter("__func__", "__self__"),
    BuiltinFunctionType: operator.attrgetter("__name__", "__self__"),
    **dict.fromkeys((type(str.lower), type(str.__len__)), operator.attrgetter("__qualname__")),
    ModuleType: operator.attrgetter("__name__"),
    functools.partial: operator.attrgetter("func", "args", "keywords"),
    **dict.fromkeys((operator.attrgetter, operator.itemgetter, operator.methodcaller, slice),
                    operator.methodcaller("__reduce__")),
    **dict.fromkeys((complex, type(...)), repr),
    bytearray: bytes,
    array: lambda one: (one.typecode, one.tobytes()),
    MappingProxyType: dict,
    object: lambda one: None,
}  # fmt: skip
# The same for classes of libraries. The attributes of most of them change as they are used.
PARTS_BY_NAME: dict[str, Callable[[Any], Any]] = {
    "logging.Logger": operator.attrgetter("name"),
    "django.db.models.base.Model": lambda row: [vars(row).get(field.attname) for field in row._meta.concrete_fields],
    "django.db.models.query.QuerySet": lambda rows: (
        rows.db, None if rows.query.is_empty() else rows.query.chain().sql_with_params()),
    "django.utils.functional.LazyObject": lambda lazy: (lazy.__class__, vars(lazy)["_wrapped"]),
    "django.utils.functional.Promise": str,
    "numpy.generic": _of_array,
    "numpy.ndarray": _of_array,
}  # fmt: skip


class _Tool(Exception):
    """The object can't be read."""


def own_attributes(value: Any) -> dict[str, Any]:
    """Without those that appear merely because the object is used."""
    return {
        name: held for name, held in attributes_of(value).items()
        if not name.startswith(BOOKKEEPING) and type(getattr(type(value), name, None)).__name__ != "cached_property"
    }  # fmt: skip


def digest(owner: Any, held: dict[str, Any], write: Callable[[Any], bytes], count: Callable[[int], None]) -> bytes:
    """Empty if they hold only None and tools. `write` gives the text of a value that has a key, and `count` gets the
    number of members before they are read, to enforce the limits."""
    pairs = [(name, one) for name, one in held.items() if one is not None]
    members = _Reader(owner, write, count).pairs(pairs, drops_tools=True)
    return _hash(sorted(members)) if members else b""


class _Reader:
    def __init__(self, owner: Any, write: Callable[[Any], bytes], count: Callable[[int], None]) -> None:
        self._write, self._count = write, count
        self._open = {id(owner): 0}     # the objects around the present one, with their depth
        self._done: dict[tuple[int, bool], tuple[bytes | None, Any]] = {}       # None: a tool

    def pairs(self, pairs: Iterable[tuple[Any, Any]], *, drops_tools: bool) -> list[bytes]:
        return self._each(pairs, lambda pair: _hash(self._read(one, drops_tools) for one in pair), drops_tools)

    def _each(self, members: Iterable[Any], read: Callable[[Any], bytes], drops_tools: bool) -> list[bytes]:
        members, found = list(members), []      # another thread may change a tool meanwhile
        self._count(len(members))
        for member in members:
            with contextlib.suppress(_Tool, RecursionError) if drops_tools else contextlib.nullcontext():
                found.append(read(member))
        return found

    def _read(self, value: Any, drops_tools: bool) -> bytes:
        """`drops_tools`: only collections lie between it and a record. If it is a tool, it is left out of them."""
        cls = type(value)
        if cls in DATA or cls is bool or hasattr(cls, "__cache_key__"):
            return self._write(value)
        if id(value) in self._open:
            return b"up%d" % (len(self._open) - self._open[id(value)])
        known = id(value), drops_tools
        if known not in self._done:
            self._done[known], self._open[id(value)] = (None, value), len(self._open)
            try:
                self._done[known] = _hash([_name(cls), *self._parts(value, drops_tools)]), value
            finally:
                del self._open[id(value)]
        if (found := self._done[known][0]) is None:
            raise _Tool
        return found

    def _parts(self, value: Any, drops_tools: bool) -> list[bytes]:
        cls: Any = type(value)
        if issubclass(cls, type):
            return [_name(value)]
        if issubclass(cls, enum.Enum):
            return [self._write(value.name), *self._each([value.value], lambda one: self._read(one, True), True)]
        if issubclass(cls, (Decimal, UUID, date, time, timedelta)):
            return [self._write(str(value))]
        drops_tools = _is_record(cls) or (drops_tools and issubclass(cls, COLLECTIONS))
        if stand_in := _stand_in_for(cls):
            try:
                parts = stand_in(value)
            except Exception:       # such as a lazy object, which may not ask the database from an event loop
                raise _Tool from None
            return [self._read(parts, drops_tools)]
        if cls.__module__.partition(".")[0] in OF_TOOLS or not all(map(_shows_state, cls.__mro__)):
            raise _Tool
        attributes = own_attributes(value)
        if _is_model(cls):
            attributes |= (value.model_extra or {}) | (value.__pydantic_private__ or {})
        named = sorted(self.pairs(attributes.items(), drops_tools=drops_tools))
        return [_hash(named), *self._contents(value, drops_tools)]

    def _contents(self, value: Any, drops_tools: bool) -> list[bytes]:
        base = base_of(type(value))
        if base is None and not issubclass(type(value), deque):
            return []
        contents = CONTENTS[base](value) if base else value
        if base in DATA:
            return [self._write(contents)]
        if base in (dict, OrderedDict):
            found = self.pairs(contents.items(), drops_tools=drops_tools)
        else:
            found = self._each(contents, lambda one: self._read(one, drops_tools), drops_tools)
        return sorted(found) if base in (dict, set, frozenset) else found


@functools.lru_cache(maxsize=1024)
def _stand_in_for(cls: Any) -> Callable[[Any], Any] | None:
    if hasattr(cls, "_sa_class_manager"):       # SQLAlchemy loads and expires attributes at any time
        return lambda row: row._sa_instance_state.identity or own_attributes(row)
    if cls in PARTS:
        return PARTS[cls]
    if form := form_of(cls):
        return form.contents
    return next(filter(None, (PARTS_BY_NAME.get(_name(base).decode()) for base in cls.__mro__)), None)


def _shows_state(cls: Any) -> bool:
    """Is all that this class adds to an object in its attributes or contents? A class in C may hide more."""
    if cls in CONTENTS or cls in (object, defaultdict, deque, SimpleNamespace) or cls.__module__ == "typing":
        return True
    is_python = cls.__basicsize__ == cls.__base__.__basicsize__ or any(
        name in vars(cls) for name in ("__slots__", "__dict__", "__weakref__"))
    return bool(is_python and cls.__flags__ & (HEAP_TYPE | IMMUTABLE_TYPE) == HEAP_TYPE)


def _is_model(cls: type) -> bool:
    return hasattr(cls, "__pydantic_private__")


def _is_record(cls: type) -> bool:
    return _is_model(cls) or hasattr(cls, "__dataclass_fields__") or hasattr(cls, "__attrs_attrs__")


def _name(cls: type) -> bytes:
    return f"{module_name(cls)}.{cls.__qualname__}".encode()


def _hash(parts: Iterable[bytes]) -> bytes:
    return hashlib.sha256(b"/".join(parts)).hexdigest()[:32].encode()
