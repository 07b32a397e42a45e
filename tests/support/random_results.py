"""Generates seeded results of all kinds that can be shared.

This is a module of its own, so that its classes have the same names in all releases.
"""

import collections
import dataclasses
import enum
import functools
import ipaddress
import pathlib
import random
import time
import uuid
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from fractions import Fraction
from types import SimpleNamespace
from typing import Any, NamedTuple
from zoneinfo import ZoneInfo

import attrs
import pydantic

Colour = enum.Enum("Colour", "RED GREEN")
Access = enum.Flag("Access", "READ WRITE")  # no annotation names this one, nor the next
Point = collections.namedtuple("Point", "x y")


class Pair(NamedTuple):
    a: Any
    b: Any


class OpenPair(Pair): ...


class Text(str): ...


class Row(list): ...


class SealedText(str):
    __slots__ = ()


class NotedText(str):
    __slots__ = ("note",)


@dataclasses.dataclass
class Record:
    a: Any
    b: Any


@dataclasses.dataclass(frozen=True)
class Frozen:
    a: Any

    @functools.cached_property
    def notes(self):
        return []


@dataclasses.dataclass(slots=True)
class Slotted:
    a: Any
    b: Any


@dataclasses.dataclass
class Restored:
    a: Any

    def __getstate__(self):
        return [self.a]

    def __setstate__(self, state):
        self.a = state.pop()
        self.scratch = []


@attrs.define
class Attrs:
    a: Any
    b: Any


class Model(pydantic.BaseModel, extra="allow"):
    a: Any
    _private: list = pydantic.PrivateAttr(default_factory=list)


ANNOTATED = Colour | Pair | Record | Frozen | Slotted | Restored | Attrs | Model
ATOMS = [
    None,
    True,
    7,
    2**80,
    1.5,
    "",
    "name",
    "Crème brûlée",
    b"raw",
    Decimal("1.50"),
    uuid.UUID(int=5),
    date(2026, 1, 2),
    datetime(2026, 1, 2, tzinfo=timezone.utc),
    datetime(2026, 1, 2, tzinfo=ZoneInfo("Europe/Paris")),
    timedelta(3),
    Colour.RED,
    Access.READ | Access.WRITE,
    Text("open"),
    SealedText("sealed"),
    NotedText("noted"),
    Fraction(1, 3),
    pathlib.PurePosixPath("/a/b"),
    ipaddress.ip_address("10.0.0.1"),
    ipaddress.ip_network("10.0.0.0/8"),
    range(3),
    time.gmtime(0),
]


def hashable(chance, depth):
    if depth == 0 or chance.random() < 0.6:
        return chance.choice(ATOMS)
    a, b = hashable(chance, depth - 1), hashable(chance, depth - 1)
    return chance.choice([(a, b), frozenset([a, b]), Pair(a, b), OpenPair(a, b), Point(a, b), Frozen(a)])


def result(chance, depth=4):
    if depth == 0 or chance.random() < 0.15:
        return hashable(chance, 2)
    a, b = result(chance, depth - 1), result(chance, depth - 1)
    key, other = hashable(chance, 2), hashable(chance, 2)
    return chance.choice(
        [
            [],
            {},
            [a, b],
            (a, b),
            {"a": a, "b": b},
            {key: a, other: b},
            {key, other},
            Pair(a, b),
            OpenPair(a, b),
            Point(a, b),
            Record(a, b),
            Frozen(a),
            Slotted(a, b),
            Restored(a),
            Attrs(a, b),
            Model(a=a, extra=b),
            Row([a, b]),
            collections.OrderedDict(a=a, b=b),
            collections.defaultdict(list, a=a),
            collections.deque([a, b]),
            SimpleNamespace(a=a, b=b),
        ]
    )


def result_of(seed: int) -> tuple[str, ANNOTATED]:
    """Return the random result for a seed. It begins with a long text, so that none is too small to be kept."""
    return "." * 130, result(random.Random(seed))


def attributes_of(value):
    if isinstance(value, (enum.Enum, pathlib.PurePath, uuid.UUID, Fraction, ipaddress.IPv4Address)):
        return {}
    slots = [name for cls in type(value).__mro__ for name in vars(cls).get("__slots__", ()) if name != "__weakref__"]
    return {name: getattr(value, name) for name in ["__dict__", *slots] if hasattr(value, name)}


def parts_of(value):
    items = (
        [*value, *value.values()]
        if isinstance(value, dict)
        else list(value)
        if isinstance(value, (list, tuple, set, frozenset, collections.deque))
        else []
    )
    return [*items, *attributes_of(value).values()]


def described(value):
    """Return a text that describes the value, and differs if any part has another value or type."""
    parts = [described(part) for part in parts_of(value)]
    own = "" if parts and not isinstance(value, str) else repr(value)
    return f"{type(value).__name__}({own}{','.join(sorted(parts) if isinstance(value, (set, frozenset)) else parts)})"


def spoil(value):
    """Change every part that can be changed."""
    for part in parts_of(value):
        spoil(part)
    if isinstance(value, dict):  # also the attributes of an object
        value.clear()
        value["spoilt"] = True
    elif isinstance(value, (list, collections.deque)):
        value.append("spoilt")
    elif isinstance(value, set):
        value.add("spoilt")
    elif isinstance(value, (Slotted, Attrs)):
        value.a = "spoilt"
    elif isinstance(value, NotedText):
        value.note = "spoilt"
