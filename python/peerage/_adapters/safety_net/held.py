"""Computes a digest of what a record (such as a dataclass) holds besides its fields, as after `__post_init__`.

These objects need no `__cache_key__`: their whole contents identify them. If a part can't be read, there is no digest.
There are two exceptions. The name of a module's variable stands for its unreadable parts, because all records share
them. A connection is identified by its address, because its state is at the server.
"""

from __future__ import annotations

import enum
import functools
import hashlib
import itertools
import marshal
import operator
import secrets
import sys
import weakref
from collections import OrderedDict, deque
from collections.abc import Callable, Collection, Iterable
from types import FunctionType, SimpleNamespace
from typing import Any, NamedTuple

from ..._base.checks import KEY_TEXT_MAX
from ..._base.interruptions import expected, ignoring
from ..._base.warn_once import warn_once
from ..._keys import variants
from ..._keys.arguments import Record
from ..._native import TooBigError, encode
from ..._values.modules import is_made, is_named, module_name, package_of
from ..._values.unwrapping import CONTENTS, DICTS, SCALARS, WRITTEN, attributes_of, base_of
from ..application import is_of_application
from . import constructors, tools
from .held_parts import (
    KNOWN_LIBRARIES,
    SIZES,
    SUBCLASSED,
    added_attributes,
    is_proxy,
    is_record,
    is_refused,
    own_attributes,
    pickled_state,
    shows_state,
    stand_in_for,
)
from .made_classes import has_variables, may_change, traits
from .memos import unexplained

COLLECTIONS = (list, tuple, set, frozenset, *DICTS, deque, SimpleNamespace)
OWN_KEY = operator.methodcaller("__cache_key__")
TABLE_MIN = 100  # a collection of this size in a module's variable is too large to read at each call
FEW = 8  # a sequence of at most this many scalars is read in one step
PACKED_MIN = 1000  # a collection of at least this many plain members is read in C
PACKED_BYTES = 32  # this many packed bytes count as one value
SHORT_BYTES = 128  # scalars up to this size are not hashed: a million of them fit into memory several times
COST = 4  # reading one object takes as long as writing this many values
HASHED_BYTES = 256  # this many bytes of an array or a text count as one value
COSTLY_VALUES = 200  # above this many values, a warning advises `__cache_key__`
SLOW_VALUES = 20_000  # above this many values, a hit takes milliseconds; also the limit of a module's variable
CHANGING_MAX = 4096  # the size limit of `_changing`; further such classes are keyed by their identity

_changing: set[bytes] = set()  # the digests of classes whose closures may change
# These tables are indexed by an object's id, and keep an entry for as long as the object lives.
_tokens: dict[int, bytes] = {}  # a random token for each connection
_sizes: dict[int, int] = {}  # a lower bound on the number of values in each library object that was too large


class _Unreadable(Exception):
    """Signals that an object hides its state, or holds an object that does."""


class _TooLarge(Exception): ...


class _Place(NamedTuple):
    """Names the attribute of a record that is being read."""

    cls: Any
    name: str
    is_memo: bool = False
    is_shared: bool = False  # true inside the value of a variable of the module or class


class HeldReader:
    """Computes the digests of all records in one argument. An object that several records share is read only once."""

    def __init__(self, values_max: int, is_of_class: bool = False) -> None:
        self.spent = 0
        self._values_max = values_max
        self._is_of_class = is_of_class
        self._open: dict[int, int] = {}  # by id: the depth of each object that encloses the current one
        self._reach = 0  # the least of these depths that the current object refers to
        self._done: dict[tuple[int, _Place], tuple[bytes, Any]] = {}
        self._variables: dict[type, dict[int, str]] = {}
        self._failure = ""
        self._cost = ""

    def digest(self, record: Any, held: dict[str, Any]) -> bytes:
        """Return the digest of a record's extra attributes, or b"" if they hold only None and locks.

        Return a unique digest (`variants.unknown`) if calls with this record must share no result.
        """
        cls: Any = type(record)
        name = cls.__name__
        advice = f"Give {cls.__name__} a __cache_key__()"
        if self._failure:
            return variants.unknown(self._failure)
        before = self.spent
        try:
            found = self._record(record, held, False) + ([class_digest(cls)] if has_variables(cls) else [])
        except _Unreadable as error:
            self._failure = f"{error}, which has no key. {advice}"
        except (_TooLarge, RecursionError):
            self._failure = f"a {name} keeps too much beside its fields for a key. {advice}"
        except expected(Exception) as error:  # another thread may be changing the object
            self._failure = f"a {name} holds an object, which has no key ({type(error).__name__}). {advice}"
        else:
            if self._cost:
                warn_once(f"{self._cost}. {advice}")
            elif self.spent - before > COSTLY_VALUES or self.spent > SLOW_VALUES:
                warn_once(f"a {name} holds much data beside its fields, which is read at each call. {advice}")
            self._cost = ""
            return _hash(found)[1:].hex().encode() if found else b""
        return variants.unknown(self._failure)

    def _count(self, values: int) -> None:
        if self.spent + values > self._values_max:
            raise _TooLarge
        self.spent += values

    def _record(self, record: Any, held: dict[str, Any], is_shared: bool) -> list[bytes]:
        memos = unexplained(record)
        found = []
        for name, value in (memos | held).items():
            kind: Any = type(value)
            if (value is not None or name in memos) and not tools.is_lock(kind):
                place = _Place(type(record), name, name not in held, is_shared)
                found.append(marshal.dumps(name, 2) + self._read(value, place))
        return sorted(found)

    def _pairs(self, pairs: Collection[tuple[Any, Any]], place: _Place) -> list[bytes]:
        listed = list(pairs)  # a copy, since another thread may change the pairs
        keys, values = (self._members([pair[at] for pair in listed], place) for at in (0, 1))
        return [key + value for key, value in zip(keys, values, strict=True)]

    def _members(self, members: list[Any], place: _Place) -> list[bytes]:
        self._count(len(members))
        if SCALARS.issuperset(map(type, members)) and max(map(sys.getsizeof, members), default=0) <= SHORT_BYTES:
            return list(map(marshal.dumps, members, itertools.repeat(2)))  # gives what `_read` would, but faster
        return [self._read(member, place) for member in members]

    def _read(self, value: Any, place: _Place) -> bytes:
        """Return the bytes that represent a value.

        No result is a prefix of another. Version 2 of `marshal` is used because its output depends only on the value.
        """
        cls: Any = type(value)
        if cls in SCALARS:
            self._count(len(value) // HASHED_BYTES if cls in (str, bytes) else 0)
            found = marshal.dumps(value, 2)
            if len(found) <= 2 * SHORT_BYTES:
                return found
            return b"#" + hashlib.sha256(found).digest()[:16]
        if cls in WRITTEN:
            return _hash([f"{value} {value!r}".encode()])
        if cls in (list, tuple) and len(value) <= FEW and SCALARS.issuperset(map(type, value)):
            self._count(len(value) + sum(map(sys.getsizeof, value)) // HASHED_BYTES)
            return b"#" + hashlib.sha256(marshal.dumps(value, 2)).digest()[:16]
        if cls is FunctionType and is_named(value):
            return b"@" + marshal.dumps((module_name(value), value.__qualname__), 2)
        if id(value) in self._open:
            self._reach = min(self._reach, self._open[id(value)])
            return b"^%d;" % (len(self._open) - self._open[id(value)])
        if done := self._done.get((id(value), place)):
            return done[0]
        reach, self._reach = self._reach, len(self._open)
        if place.is_shared or self._is_of_class:
            name = None
        else:
            name = self._variable(place.cls, value)
        if name is None:
            found = self._object(value, place)
        else:
            found = self._shared(name, value, place)
        # A reference to an enclosing object is encoded by relative depth. If this object contains such a reference, a
        # serial number must tell the object apart where it appears again.
        if self._reach >= len(self._open):
            elsewhere = found
        else:
            elsewhere = _hash([found, b"%d" % len(self._done)])
        self._done[id(value), place] = (elsewhere, value)
        self._reach = min(reach, self._reach)
        return found

    def _variable(self, cls: Any, value: Any) -> str | None:
        if cls not in self._variables:
            self._variables[cls] = constructors.shared_names(cls)
        name = self._variables[cls].get(id(value))
        kind: Any = type(value)
        if name is None or is_proxy(kind):
            return None
        return name

    def _shared(self, name: str, value: Any, place: _Place) -> bytes:
        """Return the digest of a module's or class's variable: its name, and its readable parts, such as a token."""
        values_max = self._values_max
        self._values_max = min(values_max, self.spent + SLOW_VALUES)
        try:
            if type(value) in CONTENTS and len(value) >= TABLE_MIN:
                raise _TooLarge
            return _hash([name.encode(), self._object(value, place._replace(is_shared=True))])
        except _TooLarge:
            raise _Unreadable(f"{place.cls.__name__}.{place.name} holds the large variable {name}") from None
        finally:
            self._values_max = values_max

    def _object(self, value: Any, place: _Place) -> bytes:
        if self.spent + _sizes.get(id(value), 0) > self._values_max:
            raise _TooLarge
        self._count(COST)
        self._open[id(value)] = len(self._open)
        before = self.spent
        cls: Any = type(value)
        try:
            return _hash([self._read(cls, place) if _needs_digest(cls) else _name(cls), *self._parts(value, place)])
        except _TooLarge:
            is_installed = "-packages" in (getattr(sys.modules.get(cls.__module__), "__file__", None) or "")
            if is_installed and not issubclass(cls, COLLECTIONS) and self.spent - before > SLOW_VALUES // 10:
                _note(_sizes, value, self._values_max - before + COST + 1)
            raise
        finally:
            del self._open[id(value)]

    def _parts(self, value: Any, place: _Place) -> list[bytes]:
        """Return the byte strings that go into the digest of an object which a record holds, without its class."""
        cls: Any = type(value)
        if cls in CONTENTS and cls is not OrderedDict:
            return self._contents(value, place)
        if issubclass(cls, type):
            return [_name(value), self._class(value, place) if _needs_digest(value) else b""]
        if cls is object:
            return [_sentinel(value)]
        if issubclass(cls, enum.Enum):
            return [self._read(value.name or value.value, place)]
        if issubclass(cls, WRITTEN):
            return [f"{value} {value!r}".encode()]
        if tools.is_lock(cls):
            return []
        if is_refused(cls) and not hasattr(cls, "__cache_key__"):
            raise _Unreadable(_holding(place, cls))
        return self._instance_parts(value, place._replace(is_shared=False) if is_proxy(cls) else place)

    def _instance_parts(self, value: Any, place: _Place) -> list[bytes]:
        """Choose how to read an object of any other class: by its attributes, its identity, or selected parts."""
        cls: Any = type(value)
        stand_in: Callable[[Any], Any] | None
        if hasattr(cls, "__cache_key__"):
            stand_in = OWN_KEY
        else:
            stand_in = tools.stand_in_for(cls) or stand_in_for(cls)
        if stand_in is not OWN_KEY and tools.is_connection(cls) and not is_of_application(cls.__module__):
            self._cost = self._cost or f"{_holding(place, cls)}, which is read at each call"
        if not stand_in and shows_state(cls):
            return self._attributes(value, place)
        if not stand_in and tools.is_connection(cls):  # no table describes this kind of connection
            if place.is_shared:
                return []
            return [self._identity(value, place)]
        return self._selected_parts(value, stand_in, place)

    def _selected_parts(self, value: Any, stand_in: Any, place: _Place) -> list[bytes]:
        """Read the parts that the function `stand_in` selects from an object, or without one its pickled state."""
        cls: Any = type(value)
        try:
            self._count(SIZES[stand_in](value) // HASHED_BYTES if stand_in in SIZES else 0)
            parts = (stand_in or pickled_state)(value)
            if stand_in in SUBCLASSED and (added := added_attributes(value)):
                parts = parts, added
        except _TooLarge:
            raise
        except expected(Exception):  # such as a generator, or a lazy object that may not query from an event loop
            if place.is_shared:
                return []
            raise _Unreadable(_holding(place, cls)) from None
        is_from_caller = tools.has_session(cls) and not (
            place.is_shared or place.is_memo or constructors.opens(place.cls, place.name)
        )
        return [self._read(parts, place), self._identity(value, place) if is_from_caller else b""]

    def _class(self, cls: Any, place: _Place) -> bytes:
        if self._is_of_class:
            return self._read(traits(cls), place)
        return class_digest(cls)

    def _attributes(self, value: Any, place: _Place) -> list[bytes]:
        cls: Any = type(value)
        attributes = own_attributes(value, tools.transient(cls))
        if hasattr(cls, "__pydantic_private__"):
            attributes |= (value.model_extra or {}) | (value.__pydantic_private__ or {})
        if is_record(cls):
            named = self._record(value, attributes, place.is_shared)
        else:
            named = sorted(self._pairs((unexplained(value) | attributes).items(), place))
        return [_hash(named), *self._contents(value, place)]

    def _identity(self, connection: Any, place: _Place) -> bytes:
        """Return a random token that is unique to this connection object.

        The caller may have chosen a tenant or begun a transaction on it, which only the server knows.
        """
        if id(connection) not in _tokens and not _note(_tokens, connection, secrets.token_bytes(16)):
            raise _Unreadable(_holding(place, type(connection)))
        self._cost = (
            f"{_holding(place, type(connection))}, which has no key: calls share a result only if they hold "
            "this very object"
        )
        return _tokens[id(connection)]

    def _contents(self, value: Any, place: _Place) -> list[bytes]:
        base = base_of(type(value))
        if base is None:
            if not issubclass(type(value), deque):
                return []
            return self._members(list(value), place)
        contents: Any
        if type(value) is base:
            contents = value
        else:
            contents = CONTENTS[base](value)
        if base in SCALARS:
            return [self._read(contents, place)]
        if len(contents) >= PACKED_MIN and (packed := self._packed(contents)):
            return [packed]
        if base in (*DICTS, OrderedDict):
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


def digester(values_max: int) -> Callable[[Any, dict[str, Any]], bytes]:
    return HeldReader(values_max).digest


def with_held(value: Any, state: Any) -> Any:
    """Return the state of an object, wrapped in a Record if the object or its class holds more than the fields show."""
    cls: Any = type(value)
    if type(state) is not Record:
        return Record(state, {}) if has_variables(cls) else state
    private = None
    if hasattr(cls, "model_fields"):
        private = getattr(value, "__pydantic_private__", None)
    return Record(state.fields, own_attributes(value, attributes_of(value).keys() - state.beside) | (private or {}))


@functools.lru_cache(maxsize=1024)
def class_digest(cls: Any) -> bytes:
    """Return the digest of a class defined in a function. It is cached, so a counter in a closure changes no key.

    It is random if the class can't be read, or if an earlier class had the same digest and their closures may change.
    """
    with ignoring(Exception):
        found = HeldReader(SLOW_VALUES, is_of_class=True)._read(cls, _Place(cls, "__class__"))[1:].hex().encode()
        if not may_change(cls):
            return found
        if found not in _changing and len(_changing) < CHANGING_MAX:
            _changing.add(found)
            return found
    return secrets.token_hex(16).encode()


def readable_digest(value: Any) -> str | None:
    """Return a digest of the readable parts of an object, such as a connection's address, but never its identity.

    Return None if the object is too large, or if another thread changes it.
    """
    with ignoring(Exception):
        return HeldReader(SLOW_VALUES)._read(value, _Place(type(value), "", is_shared=True)).hex()
    return None


@functools.lru_cache(maxsize=1024)
def _needs_digest(cls: Any) -> bool:
    """Return whether a class must be represented by its digest, because its name does not identify it.

    Known libraries are exempt: they may make a class for each client or relation, and the parts of their objects say
    enough.
    """
    return is_made(cls) and package_of(cls) not in KNOWN_LIBRARIES


def _holding(place: _Place, kind: type) -> str:
    return f"{place.cls.__name__}.{place.name} holds a {kind.__name__}"


def _note(notes: dict[int, Any], value: Any, note: Any) -> bool:
    """Store a note under the object's id until the object dies. Return False if it allows no weak reference."""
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
