"""A digest of what a record keeps beside its fields, such as the filters that `__post_init__` has prepared.

These objects need no `__cache_key__`: their attributes stand for them. One that holds a lock or a connection is a tool,
and is left out as a whole. Another object that can't be read is left out if the constructor has made it, since it then
follows from the fields. If it may have come later, it equals only itself.
"""

from __future__ import annotations

import enum
import hashlib
import itertools
import marshal
import secrets
import sys
import weakref
from collections import OrderedDict, deque
from collections.abc import Callable, Collection, Iterable
from datetime import date, time, timedelta
from decimal import Decimal
from types import SimpleNamespace
from typing import Any
from uuid import UUID

from .._config.environment import warn_once
from . import constructors
from .held_parts import is_helper_of_library, is_tool, own_attributes, shows_state, stand_in_for
from .modules import module_name
from .plain import CONTENTS, base_of

SCALARS = {type(None), bool, str, bytes, int, float}
WRITTEN = (Decimal, UUID, date, time, timedelta)
COLLECTIONS = (list, tuple, set, frozenset, dict, deque, SimpleNamespace)
TABLE_MIN = 100     # members of a collection that counts by its name, if it has one
SHORT_BYTES = 128   # a million of these fit into memory several times
COST = 4            # reading an object takes as long as writing so many values

_tokens: dict[int, bytes] = {}      # by id, of the objects that equal only themselves


class _Unreadable(Exception):
    """Its argument is the class of the object that can't be read."""


def without_helpers(owner: Any, held: dict[str, Any]) -> dict[str, Any]:
    """The attributes that may tell two records with equal fields apart."""
    cls: Any = type(owner)
    later = constructors.filled_later(cls)
    kinds: dict[str, Any] = {name: type(value) for name, value in held.items()}
    return {name: held[name] for name, kind in kinds.items() if name in later or not is_helper_of_library(kind, cls)}


def digest(owner: Any, held: dict[str, Any], write: Callable[[Any], bytes], count: Callable[[int], None]) -> bytes:
    """Empty if the attributes hold only None and tools. `write` gives the text of a value that has a key, and `count`
    gets the number of values before they are read. Both enforce the limits."""
    cls: Any = type(owner)
    found = []
    for name, value in held.items():
        if type(value) in CONTENTS and issubclass(type(value), COLLECTIONS) and len(value) >= TABLE_MIN:
            value = constructors.shared_name(cls, value) or value
        may_be_later = name in constructors.filled_later(cls) or issubclass(type(value), COLLECTIONS)
        reader = _Reader(owner, f"{cls.__name__}.{name}" if may_be_later else "", write, count)
        found += [] if value is None else reader.pairs([(name, value)], drops=True)
    return _hash(sorted(found))[1:].hex().encode() if found else b""


class _Reader:
    """`drops` says that only collections lie between a value and a record. A tool is left out of those. Any other
    object around a tool is one too."""

    def __init__(self, owner: Any, later: str, write: Callable[[Any], bytes], count: Callable[[int], None]) -> None:
        self._later = later         # the attribute, if it may have been filled after the constructor
        self._write, self._count = write, count
        self._open = {id(owner): 0}     # the objects around the present one, with their depth
        self._done: dict[tuple[int, bool], tuple[bytes | _Unreadable, Any]] = {}

    def pairs(self, pairs: Collection[tuple[Any, Any]], drops: bool) -> list[bytes]:
        listed = list(pairs)        # another thread may change it meanwhile
        keys, values = (self._each([pair[at] for pair in listed], drops) for at in (0, 1))
        return [key + value for key, value in zip(keys, values, strict=True) if key and value]

    def _members(self, members: Collection[Any], drops: bool) -> list[bytes]:
        return list(filter(None, self._each(list(members), drops)))

    def _each(self, members: list[Any], drops: bool) -> list[bytes]:
        self._count(len(members))
        if SCALARS.issuperset(map(type, members)) and max(map(sys.getsizeof, members), default=0) <= SHORT_BYTES:
            return list(map(marshal.dumps, members, itertools.repeat(2)))       # as `_read` does, but in C
        return [self._member(member, drops) for member in members]

    def _member(self, value: Any, drops: bool) -> bytes:
        """Empty if it is left out."""
        try:
            return self._read(value, drops)
        except (_Unreadable, RecursionError) as error:
            if not drops:
                raise
            if not self._later or is_tool(type(value)) or (type(error) is _Unreadable and is_tool(error.args[0])):
                return b""
        warn_once(f"{self._later} holds a {type(value).__name__}, which has no key: only calls with this very object "
                  "share a result. Give the record a __cache_key__()")
        return _token(value)

    def _read(self, value: Any, drops: bool) -> bytes:
        """No result is the beginning of another. Version 2 of `marshal` depends on nothing but the value."""
        cls = type(value)
        if cls in SCALARS and sys.getsizeof(value) <= SHORT_BYTES:
            return marshal.dumps(value, 2)
        if cls in SCALARS or cls in WRITTEN or hasattr(cls, "__cache_key__"):
            return _hash([self._write(value)])
        if id(value) in self._open:
            return b"^%d;" % (len(self._open) - self._open[id(value)])
        if (id(value), drops) not in self._done:
            self._count(COST)
            self._open[id(value)] = len(self._open)
            try:
                self._done[id(value), drops] = _hash([_name(cls), *self._parts(value, drops)]), value
            except _Unreadable as error:
                self._done[id(value), drops] = error, value
            finally:
                del self._open[id(value)]
        found = self._done[id(value), drops][0]
        if isinstance(found, _Unreadable):
            raise _Unreadable(*found.args)
        return found

    def _parts(self, value: Any, drops: bool) -> list[bytes]:
        cls: Any = type(value)
        if issubclass(cls, type):
            return [_name(value)]
        if issubclass(cls, enum.Enum):
            return self._members([value.name, value.value], drops=True)
        if issubclass(cls, WRITTEN):
            return [self._write(str(value))]
        is_model = hasattr(cls, "__pydantic_private__")
        is_record = is_model or hasattr(cls, "__dataclass_fields__") or hasattr(cls, "__attrs_attrs__")
        drops = is_record or (drops and issubclass(cls, COLLECTIONS))
        if stand_in := stand_in_for(cls):
            try:
                parts = stand_in(value)
            except Exception:       # such as a lazy object, which may not ask the database from an event loop
                raise _Unreadable(cls) from None
            return [self._read(parts, drops)]
        if not shows_state(cls):
            raise _Unreadable(cls)
        attributes = {} if cls in CONTENTS and cls is not OrderedDict else own_attributes(value)
        if is_model:
            attributes |= (value.model_extra or {}) | (value.__pydantic_private__ or {})
        named = sorted(self.pairs(attributes.items(), drops)) if attributes else []
        return [_hash(named), *self._contents(value, drops)]

    def _contents(self, value: Any, drops: bool) -> list[bytes]:
        base = base_of(type(value))
        if base is None:
            return self._members(value, drops) if issubclass(type(value), deque) else []
        contents: Any = value if type(value) is base else CONTENTS[base](value)
        if base in SCALARS:
            return [self._write(contents)]
        found = self.pairs(contents.items(), drops) if base in (dict, OrderedDict) else self._members(contents, drops)
        return sorted(found) if base in (dict, set, frozenset) else found


def _token(value: Any) -> bytes:
    """The same for as long as the object lives. One that allows no weak reference gets a new one each time."""
    token = _tokens.get(id(value))
    if token is None:
        token = b"#" + secrets.token_bytes(16)
        if type(value).__weakrefoffset__:
            weakref.finalize(value, _tokens.pop, id(value), None)
            _tokens[id(value)] = token
    return token


def _name(cls: type) -> bytes:
    return f"{module_name(cls)}.{cls.__qualname__}".encode()


def _hash(parts: Iterable[bytes]) -> bytes:
    return b"#" + hashlib.sha256(marshal.dumps(list(parts), 2)).digest()[:16]
