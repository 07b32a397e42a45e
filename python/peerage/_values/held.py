"""A digest of what a record keeps beside its fields, such as the filters that `__post_init__` has prepared.

These objects need no `__cache_key__`: their attributes stand for them. One that can't be read equals only itself. It is
left out only if the class itself provides it: a lock, a client, a library's helper that the constructor or a
`cached_property` makes. The settings of such an object still count.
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
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from types import SimpleNamespace
from typing import Any
from uuid import UUID

from .._config.environment import warn_once
from .._native import TooBigError, encode
from ..checks import KEY_TEXT_MAX
from . import constructors
from .held_parts import (
    SIZES,
    is_helper_of_library,
    is_installed,
    is_of_runtime,
    is_record,
    is_tool,
    own_attributes,
    shows_state,
    stand_in_for,
)
from .helper_settings import added_attributes, settings_of
from .memos import unexplained
from .modules import module_name
from .plain import CONTENTS, base_of

SCALARS = {type(None), bool, str, bytes, int, float}
WRITTEN = (Decimal, UUID, date, datetime, time, timedelta)
COLLECTIONS = (list, tuple, set, frozenset, dict, deque, SimpleNamespace)
TABLE_MIN = 100     # members of a collection that counts by its name, if it has one
PACKED_MIN = 1000   # members of a collection that is read in C, if all are plain
PACKED_BYTES = 32   # so many packed bytes count as one value
SHORT_BYTES = 128   # a million of these fit into memory several times
COST = 4            # reading an object takes as long as writing so many values
HASHED_BYTES = 256  # so many bytes of an array count as one value
ARRAY_BYTES = 1 << 20       # a larger array counts by its variable's name, if it has one
LARGE_VALUES = 1 << 20      # the budget that a record's larger arrays and cached properties share
HELPER_VALUES = 1000        # the budget for a library's object in a cached property
SLOW_VALUES = 20_000        # a hit takes milliseconds from here on

Place = tuple[Any, str] | None

_tokens: dict[int, bytes] = {}      # by id, of the objects that equal only themselves


class _Unreadable(Exception):
    """The object hides its state, or holds one that does."""


def without_helpers(owner: Any, held: dict[str, Any]) -> dict[str, Any]:
    """The attributes that may tell two records with equal fields apart."""
    cls: Any = type(owner)
    kept = ((name, settings_of(value) if _is_helper(cls, name, type(value)) else value) for name, value in held.items())
    return {name: value for name, value in kept if value is not None}


def _is_helper(cls: Any, name: str, kind: Any) -> bool:
    return _provides(cls, name, kind) and name not in constructors.set_later(cls)


def _provides(cls: Any, name: str, kind: Any) -> bool:
    """Is this a library's tool or helper that the class comes by without its caller?"""
    if not is_helper_of_library(kind, cls) or not (is_of_runtime(kind) or constructors.takes_only_fields(cls)):
        return False
    return constructors.makes(cls, name, kind) or (is_tool(kind) and constructors.looks_after(cls, name))


def digest(owner: Any, held: dict[str, Any], write: Callable[[Any], bytes], count: Callable[[int], None]) -> bytes:
    """Empty if the attributes hold only None and tools. `write` gives the text of a value that has a key, and `count`
    gets the number of values before they are read. Both enforce the limits."""
    reader = _Reader({id(owner): 0}, write, count)
    found = reader.record(owner, held)
    if reader.spent + reader.attempted > SLOW_VALUES:
        name = type(owner).__name__
        warn_once(f"a {name} holds much data beside its fields, which is read at each call. Give it a __cache_key__()")
    return _hash(found)[1:].hex().encode() if found else b""


class _Reader:
    """A `place` is a record's class and the name of its attribute. It is None inside an object of a library, which can
    be read whole or not at all."""

    def __init__(self, around: dict[int, int], write: Callable[[Any], bytes], count: Callable[[int], None]) -> None:
        self._write, self._report, self.spent = write, count, 0
        self._open = around     # the objects around the present one, with their depth
        self.attempted = 0      # values read by `_attempt`; they don't count against the limits of a key
        self._done: dict[tuple[int, Place], tuple[bytes | None, Any]] = {}      # None: it can't be read

    def _count(self, values: int) -> None:
        self._report(values)
        self.spent += values

    def _attempt(self, value: Any, values_max: int = LARGE_VALUES, maker: Any = None) -> bytes:
        """Read an object on a budget of its own. The result is empty if any part can't be read."""
        attempt = _Attempt(self._open, self._write, min(values_max, LARGE_VALUES - self.attempted), maker)
        try:
            return attempt._member(value, None)
        except (_Unreadable, RecursionError, TooBigError, TypeError):
            return b""
        finally:
            self.attempted += attempt.spent

    def record(self, record: Any, held: dict[str, Any]) -> list[bytes]:
        cls, found = type(record), []
        for name, value in held.items():
            if type(value) in CONTENTS and issubclass(type(value), COLLECTIONS) and len(value) >= TABLE_MIN:
                value = constructors.shared_name(cls, value) or value
            if value is not None and (read := self._member(value, (cls, name))):
                found.append(marshal.dumps(name, 2) + read)
        return sorted(found + self._memos(record, held))

    def _memos(self, owner: Any, held: dict[str, Any]) -> list[bytes]:
        found = ((name, self._memo(owner, value)) for name, value in unexplained(owner).items() if name not in held)
        return sorted(marshal.dumps(name, 2) + read for name, read in found if read)

    def _memo(self, owner: Any, value: Any) -> bytes:
        """Read the value of a cached property. It is left out if it is a library's object that can't be read."""
        cls: Any = type(owner)
        kind: Any = type(value)
        if is_helper_of_library(kind, cls):
            settings = settings_of(value)
            return self._attempt(settings or value, HELPER_VALUES, cls) if settings or not is_tool(kind) else b""
        if found := self._attempt(value, maker=cls):
            return found
        _warn_of_identity(cls.__name__, cls, kind)
        return _hash([_token(owner), b"%d" % id(value)])

    def _pairs(self, pairs: Collection[tuple[Any, Any]], place: Place) -> list[bytes]:
        listed = list(pairs)        # another thread may change it meanwhile
        keys, values = (self._each([pair[at] for pair in listed], place) for at in (0, 1))
        return [key + value for key, value in zip(keys, values, strict=True) if key and value]

    def _members(self, members: Collection[Any], place: Place) -> list[bytes]:
        return list(filter(None, self._each(list(members), place)))

    def _each(self, members: list[Any], place: Place) -> list[bytes]:
        self._count(len(members))
        if SCALARS.issuperset(map(type, members)) and max(map(sys.getsizeof, members), default=0) <= SHORT_BYTES:
            return list(map(marshal.dumps, members, itertools.repeat(2)))       # as `_read` does, but in C
        return [self._member(member, place) for member in members]

    def _member(self, value: Any, place: Place) -> bytes:
        """Empty if it is left out."""
        try:
            return self._read(value, place)
        except (_Unreadable, RecursionError):
            if place is None:
                raise
        (cls, name), kind = place, type(value)
        settings = self._member(chosen, place) if (chosen := settings_of(value)) else b""
        if _provides(cls, name, kind):
            return settings
        if hasattr(kind, "_get_current_object"):        # such as Flask's `request`: one proxy for many objects
            value = object()
        if variable := constructors.shared_name(cls, value):
            return _hash([variable.encode()])
        if found := self._attempt(value):
            return found
        _warn_of_identity(f"{cls.__name__}.{name}", cls, kind)
        return _hash([_token(value), settings])

    def _read(self, value: Any, place: Place) -> bytes:
        """No result is the beginning of another. Version 2 of `marshal` depends on nothing but the value."""
        cls = type(value)
        if cls in SCALARS and sys.getsizeof(value) < 4096 and len(short := marshal.dumps(value, 2)) <= 2 * SHORT_BYTES:
            return short
        if cls in SCALARS or cls in WRITTEN or hasattr(cls, "__cache_key__"):
            return _hash([self._write(value)])
        if id(value) in self._open:
            return b"^%d;" % (len(self._open) - self._open[id(value)])
        if (id(value), place) not in self._done:
            self._count(COST)
            self._open[id(value)] = len(self._open)
            try:
                self._done[id(value), place] = _hash([_name(cls), *self._parts(value, place)]), value
            except _Unreadable:
                self._done[id(value), place] = None, value
            finally:
                del self._open[id(value)]
        found = self._done[id(value), place][0]
        if found is None:
            raise _Unreadable
        return found

    def _parts(self, value: Any, place: Place) -> list[bytes]:
        cls: Any = type(value)
        if issubclass(cls, type):
            return [_name(value)]
        if issubclass(cls, enum.Enum):
            return [self._read(value.name or value.value, None)]
        if issubclass(cls, WRITTEN):
            return [self._write(str(value))]
        if stand_in := stand_in_for(cls):
            try:
                self._weigh(SIZES[stand_in](value) if stand_in in SIZES else 0)
                parts = stand_in(value)
            except Exception:       # such as a lazy object, which may not ask the database from an event loop
                raise _Unreadable from None
            return [self._read(parts, place if issubclass(cls, COLLECTIONS) else None)]
        if (added := added_attributes(value)) is not None:
            return [self._read(settings_of(value), None), *sorted(self._pairs(added.items(), place))]
        if not shows_state(cls):
            raise _Unreadable
        attributes = {} if cls in CONTENTS and cls is not OrderedDict else own_attributes(value)
        if hasattr(cls, "__pydantic_private__"):
            attributes |= (value.model_extra or {}) | (value.__pydantic_private__ or {})
        if is_record(cls):
            return [_hash(self.record(value, without_helpers(value, attributes))), *self._contents(value, None)]
        if place and not issubclass(cls, COLLECTIONS) and is_helper_of_library(cls, place[0]):
            place = None
        named = sorted(self._pairs(attributes.items(), place)) if attributes else []
        if place and cls not in CONTENTS and not is_installed(cls, place[0]):
            named += self._memos(value, attributes)
        return [_hash(named), *self._contents(value, place)]

    def _weigh(self, size: int) -> None:
        if size > ARRAY_BYTES:
            raise _Unreadable

    def _contents(self, value: Any, place: Place) -> list[bytes]:
        base = base_of(type(value))
        if base is None:
            return self._members(value, place) if issubclass(type(value), deque) else []
        contents: Any = value if type(value) is base else CONTENTS[base](value)
        if base in SCALARS:
            return [self._write(contents)]
        if len(contents) >= PACKED_MIN and (packed := self._packed(contents)):
            return [packed]
        found = self._pairs(contents.items(), place) if base in (dict, OrderedDict) else self._members(contents, place)
        return sorted(found) if base in (dict, set, frozenset) else found

    def _packed(self, table: Any) -> bytes | None:
        """A dict keeps its order here, since sorting takes longer than all the rest."""
        try:
            packed = encode(sorted(table) if isinstance(table, set | frozenset) else table, False, {}, KEY_TEXT_MAX)[1]
        except TypeError:
            return None
        self._count(len(packed) // PACKED_BYTES)
        return b"$" + hashlib.sha256(packed).digest()


class _Attempt(_Reader):
    """Reads within a budget of values. If `maker`, a class, has made the object, its tools count by their settings."""

    def __init__(self, around: dict[int, int], write: Callable[[Any], bytes], values_max: int, maker: Any) -> None:
        super().__init__(around, self._write_within, self._check)
        self._write_any, self._values_max, self._maker = write, values_max, maker

    def _check(self, values: int) -> None:
        if self.spent + values > self._values_max:
            raise _Unreadable

    def _write_within(self, value: Any) -> bytes:
        if type(value) not in (str, bytes):
            return self._write_any(value)
        self._weigh(len(value))
        return _hash([marshal.dumps(value, 2)])

    def _weigh(self, size: int) -> None:
        self._count(size // HASHED_BYTES)

    def _member(self, value: Any, place: Place) -> bytes:
        kind: Any = type(value)
        is_made = self._maker and is_tool(kind) and is_helper_of_library(kind, self._maker)
        return self._read(settings_of(value) if is_made else value, None)

    def _memo(self, owner: Any, value: Any) -> bytes:
        cls: Any = type(owner)
        kind: Any = type(value)
        return self._member(settings_of(value) if is_helper_of_library(kind, cls) else value, None)

    def _packed(self, table: Any) -> bytes | None:
        self._check(len(table))
        return super()._packed(table)


def _warn_of_identity(holder: str, cls: type, kind: type) -> None:
    warn_once(f"{holder} holds a {kind.__name__}, which has no key: calls share a result at most if they hold this "
              f"very object. Give {cls.__name__} a __cache_key__()")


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
