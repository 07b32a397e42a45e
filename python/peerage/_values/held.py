"""A digest of what a record keeps beside its fields, such as the filters that `__post_init__` has prepared.

These objects need no `__cache_key__`: all that they hold stands for them. If a part can't be read, there is no digest.
Two things count by less: a variable of the module, which is the same for all records, and a connection, whose state is
at its other end.
"""

from __future__ import annotations

import enum
import functools
import hashlib
import itertools
import marshal
import secrets
import sys
import weakref
from collections import OrderedDict, deque
from collections.abc import Collection, Iterable
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from types import FunctionType, SimpleNamespace
from typing import Any, NamedTuple
from uuid import UUID

from .._config.environment import warn_once
from .._native import TooBigError, encode
from ..checks import KEY_TEXT_MAX
from . import constructors, tools
from .held_parts import SIZES, is_proxy, is_record, own_attributes, pickled_state, shows_state, stand_in_for
from .memos import unexplained
from .modules import is_installed, is_named, module_name
from .plain import CONTENTS, base_of

SCALARS = {type(None), bool, str, bytes, int, float}
WRITTEN = (Decimal, UUID, date, datetime, time, timedelta)
COLLECTIONS = (list, tuple, set, frozenset, dict, deque, SimpleNamespace)
TABLE_MIN = 100     # members of a collection that counts by its variable's name alone
FEW = 8             # members of a sequence that is read at once, if all are scalars
PACKED_MIN = 1000   # members of a collection that is read in C, if all are plain
PACKED_BYTES = 32   # so many packed bytes count as one value
SHORT_BYTES = 128   # a million of these fit into memory several times
COST = 4            # reading an object takes as long as writing so many values
HASHED_BYTES = 256  # so many bytes of an array or a text count as one value
SHARED_VALUES = 4096        # a larger object counts by its variable's name alone
SLOW_VALUES = 20_000        # a hit takes milliseconds from here on

# By id, for as long as the object lives.
_tokens: dict[int, bytes] = {}      # of connections
_sizes: dict[int, int] = {}         # of libraries' objects that were too large: they have at least so many values


class _Unreadable(Exception):
    """The object hides its state, or holds one that does."""


class _TooLarge(Exception): ...


class _Place(NamedTuple):
    """The attribute of a record that is being read."""

    cls: Any
    name: str
    is_memo: bool = False
    is_shared: bool = False     # inside the value of a variable of the module or class


def digest(owner: Any, held: dict[str, Any], values_max: int) -> tuple[bytes | None, int]:
    """The digest, and how many values it took. It is empty if the attributes hold only None and locks. None: calls with
    this record must share no result."""
    reader, name = _Reader(owner, values_max), type(owner).__name__
    try:
        found = reader.record(owner, held, False)
    except _Unreadable as error:
        warn_once(f"{error}, which has no key, so its calls are not cached. Give {name} a __cache_key__()")
        return None, reader.spent
    except (_TooLarge, RecursionError):
        warn_once(f"a {name} keeps too much beside its fields for a key, so its calls are not cached. Give it a "
                  "__cache_key__()")
        return None, reader.spent
    if reader.spent > SLOW_VALUES:
        warn_once(f"a {name} holds much data beside its fields, which is read at each call. Give it a __cache_key__()")
    return _hash(found)[1:].hex().encode() if found else b"", reader.spent


class _Reader:
    def __init__(self, owner: Any, values_max: int) -> None:
        self.spent, self._values_max = 0, values_max
        self._open = {id(owner): 0}     # the objects around the present one, with their depth
        self._done: dict[tuple[int, _Place], tuple[bytes, Any]] = {}
        self._variables: dict[type, dict[int, str]] = {}

    def _count(self, values: int) -> None:
        if self.spent + values > self._values_max:
            raise _TooLarge
        self.spent += values

    def record(self, record: Any, held: dict[str, Any], is_shared: bool) -> list[bytes]:
        memos = unexplained(record)
        found = []
        for name, value in (memos | held).items():
            kind: Any = type(value)
            if (value is not None or name in memos) and not tools.is_lock(kind):
                place = _Place(type(record), name, name not in held, is_shared)
                found.append(marshal.dumps(name, 2) + self._read(value, place))
        return sorted(found)

    def _pairs(self, pairs: Collection[tuple[Any, Any]], place: _Place) -> list[bytes]:
        listed = list(pairs)        # another thread may change it meanwhile
        keys, values = (self._members([pair[at] for pair in listed], place) for at in (0, 1))
        return [key + value for key, value in zip(keys, values, strict=True)]

    def _members(self, members: list[Any], place: _Place) -> list[bytes]:
        self._count(len(members))
        if SCALARS.issuperset(map(type, members)) and max(map(sys.getsizeof, members), default=0) <= SHORT_BYTES:
            return list(map(marshal.dumps, members, itertools.repeat(2)))       # as `_read` does, but in C
        return [self._read(member, place) for member in members]

    def _read(self, value: Any, place: _Place) -> bytes:
        """No result is the beginning of another. Version 2 of `marshal` depends on nothing but the value."""
        cls: Any = type(value)
        if cls in SCALARS:
            self._count(len(value) // HASHED_BYTES if cls in (str, bytes) else 0)
            found = marshal.dumps(value, 2)
            return found if len(found) <= 2 * SHORT_BYTES else b"#" + hashlib.sha256(found).digest()[:16]
        if cls in WRITTEN:
            return _hash([f"{value} {value!r}".encode()])
        if cls in (list, tuple) and len(value) <= FEW and SCALARS.issuperset(map(type, value)):
            self._count(len(value) + sum(map(sys.getsizeof, value)) // HASHED_BYTES)
            return b"#" + hashlib.sha256(marshal.dumps(value, 2)).digest()[:16]
        if cls is FunctionType and is_named(value):
            return b"@" + marshal.dumps((module_name(value), value.__qualname__), 2)
        if id(value) in self._open:
            return b"^%d;" % (len(self._open) - self._open[id(value)])
        if (id(value), place) not in self._done:
            name = None if place.is_shared else self._variable(place.cls, value)
            found = self._object(value, place) if name is None else self._shared(name, value, place)
            self._done[id(value), place] = found, value
        return self._done[id(value), place][0]

    def _variable(self, cls: Any, value: Any) -> str | None:
        if cls not in self._variables:
            self._variables[cls] = constructors.shared_names(cls)
        name = self._variables[cls].get(id(value))
        kind: Any = type(value)
        return None if name is None or is_proxy(kind) else name

    def _shared(self, name: str, value: Any, place: _Place) -> bytes:
        """What can be read of a small one counts too, such as a visitor's token in a client."""
        values_max, found = self._values_max, b""
        if not (type(value) in CONTENTS and len(value) >= TABLE_MIN):
            self._count(SHARED_VALUES)
            self._values_max, self.spent = self.spent, self.spent - SHARED_VALUES
            try:
                found = self._object(value, place._replace(is_shared=True))
            except (_TooLarge, RecursionError):
                pass
            finally:
                self._values_max = values_max
        return _hash([name.encode(), found])

    def _object(self, value: Any, place: _Place) -> bytes:
        if self.spent + _sizes.get(id(value), 0) > self._values_max:
            raise _TooLarge
        self._count(COST)
        self._open[id(value)], before = len(self._open), self.spent
        cls: Any = type(value)
        try:
            return _hash([_name(cls), *self._parts(value, place)])
        except _TooLarge:
            if is_installed(cls) and not issubclass(cls, COLLECTIONS) and self.spent - before > SHARED_VALUES // 2:
                _note(_sizes, value, self._values_max - before + COST + 1)
            raise
        finally:
            del self._open[id(value)]

    def _parts(self, value: Any, place: _Place) -> list[bytes]:
        cls: Any = type(value)
        if cls in CONTENTS and cls is not OrderedDict:
            return self._contents(value, place)
        if issubclass(cls, type):
            return [_name(value)]
        if cls is object:
            return [_sentinel(value)]
        if issubclass(cls, enum.Enum):
            return [self._read(value.name or value.value, place)]
        if issubclass(cls, WRITTEN):
            return [f"{value} {value!r}".encode()]
        if tools.is_lock(cls):
            return []
        if is_proxy(cls):
            place = place._replace(is_shared=False)
        stand_in = getattr(cls, "__cache_key__", None) or tools.stand_in_for(cls) or stand_in_for(cls)
        if not stand_in and shows_state(cls):
            return self._attributes(value, place)
        if not stand_in and tools.is_connection(cls):       # of an unknown kind
            return [] if place.is_shared else [self._identity(value, place)]
        try:
            self._count(SIZES[stand_in](value) // HASHED_BYTES if stand_in in SIZES else 0)
            parts = (stand_in or pickled_state)(value)
        except _TooLarge:
            raise
        except Exception:       # such as a generator, or a lazy object that may not ask the database from an event loop
            if place.is_shared:
                return []
            raise _Unreadable(_holding(place, cls)) from None
        is_foreign = tools.has_session(cls) and not (place.is_shared or place.is_memo or constructors.opens(*place[:2]))
        return [self._read(parts, place), self._identity(value, place) if is_foreign else b""]

    def _attributes(self, value: Any, place: _Place) -> list[bytes]:
        cls: Any = type(value)
        attributes = own_attributes(value, tools.transient(cls))
        if hasattr(cls, "__pydantic_private__"):
            attributes |= (value.model_extra or {}) | (value.__pydantic_private__ or {})
        if is_record(cls) and not is_installed(cls):
            named = self.record(value, attributes, place.is_shared)
        else:
            named = sorted(self._pairs((unexplained(value) | attributes).items(), place))
        return [_hash(named), *self._contents(value, place)]

    def _identity(self, connection: Any, place: _Place) -> bytes:
        """The caller may have chosen a tenant or begun a transaction, and only the server knows."""
        if id(connection) not in _tokens and not _note(_tokens, connection, secrets.token_bytes(16)):
            raise _Unreadable(_holding(place, type(connection)))
        warn_once(f"{_holding(place, type(connection))}, which has no key: calls share a result only if they hold this "
                  f"very object. Give {place.cls.__name__} a __cache_key__()")
        return _tokens[id(connection)]

    def _contents(self, value: Any, place: _Place) -> list[bytes]:
        base = base_of(type(value))
        if base is None:
            return self._members(list(value), place) if issubclass(type(value), deque) else []
        contents: Any = value if type(value) is base else CONTENTS[base](value)
        if base in SCALARS:
            return [self._read(contents, place)]
        if len(contents) >= PACKED_MIN and (packed := self._packed(contents)):
            return [packed]
        if base in (dict, OrderedDict):
            return self._pairs(contents.items(), place)
        found = self._members(list(contents), place)
        return sorted(found) if base in (set, frozenset) else found

    def _packed(self, table: Any) -> bytes | None:
        bytes_max = min(KEY_TEXT_MAX, (self._values_max - self.spent) * PACKED_BYTES)
        try:
            packed = encode(sorted(table) if isinstance(table, set | frozenset) else table, False, {}, bytes_max)[1]
        except (TooBigError, TypeError):
            return None
        self._count(len(packed) // PACKED_BYTES)
        return b"$" + hashlib.sha256(packed).digest()


def _holding(place: _Place, kind: type) -> str:
    return f"{place.cls.__name__}.{place.name} holds a {kind.__name__}"


def _note(notes: dict[int, Any], value: Any, note: Any) -> bool:
    """False if the object allows no weak reference."""
    if not type(value).__weakrefoffset__:
        return False
    if id(value) not in notes:
        weakref.finalize(value, notes.pop, id(value), None)
    notes[id(value)] = note
    return True


@functools.lru_cache(maxsize=1024)
def _sentinel(_: object) -> bytes:
    return secrets.token_bytes(16)


@functools.lru_cache(maxsize=1024)
def _name(cls: Any) -> bytes:
    return f"{module_name(cls)}.{cls.__qualname__}".encode()


def _hash(parts: Iterable[bytes]) -> bytes:
    return b"#" + hashlib.sha256(marshal.dumps(list(parts), 2)).digest()[:16]
