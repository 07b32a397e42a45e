"""Generates seeded arguments for tests of keys: ordinary values, and unusual subclasses of them.

This is a module of its own, so that its classes have the same names in all releases.
"""

import collections
import dataclasses
import enum
import functools
import pathlib
import random
import struct
import uuid
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from typing import Any, Generic, TypeVar
from zoneinfo import ZoneInfo

import attrs
import pydantic

T = TypeVar("T")
Colour = enum.Enum("Colour", {"RED": 1, "CRIMSON": 1, "light/blue é": 2})
Level = enum.IntEnum("Level", "LOW HIGH")
Word = enum.Enum("Word", {"YES": "y", "name": "n"}, type=str)
Access = enum.Flag("Access", {"READ": 1, "WRITE": 2, "RUN": 4, "EDIT": 3})
Bits = enum.IntFlag("Bits", "A B")
Pair = collections.namedtuple("Pair", "b a")


class Open(enum.Enum):
    KNOWN = 0

    @classmethod
    def _missing_(cls, value):
        made = object.__new__(cls)
        made._name_, made._value_ = "KNOWN", value
        return made


class Renamed(enum.Enum):
    ONE = 1
    name = property(lambda self: "other")


class Text(str): ...


class Day(date): ...


class Id(uuid.UUID): ...


class Row(list): ...


class OpenPair(Pair): ...


class Keyed:
    def __init__(self, a, b):
        self.a, self.b = a, b

    def __cache_key__(self):
        return self.a, self.b


@dataclasses.dataclass
class Record:
    b: Any
    a: Any = None

    @functools.cached_property
    def twice(self):
        return [self.a, self.a]

    @dataclasses.dataclass(frozen=True)
    class Inner:
        a: Any
        a_ä: Any


class Child(Record): ...


@dataclasses.dataclass
class Late(Record):
    unset: int = dataclasses.field(init=False)
    of_class: int = dataclasses.field(init=False, default=3)


class Computed(Record):
    a = property(lambda self: [vars(self).get("a")], lambda self, value: vars(self).update(a=value))


class Masked(Record):
    def __getattribute__(self, name):
        return 5 if name == "a" else super().__getattribute__(name)


class Listed(Record, list): ...


@dataclasses.dataclass(slots=True)
class Slotted:
    a: Any
    b: Any


class MoreSlots(Slotted):
    __slots__ = ("extra",)


class SlotsAndDict(Slotted): ...


@dataclasses.dataclass
class Box(Generic[T]):
    a: T
    b: T


@attrs.define
class Attrs:
    a: Any
    _b: Any


class Model(pydantic.BaseModel, Generic[T], populate_by_name=True):
    b: T
    a: Any = pydantic.Field(alias="A")


class Loose(Model, extra="allow"): ...


class Private(Model):
    _private: Any


def made_here(a, b):
    @dataclasses.dataclass
    class Local:
        a: Any
        b: Any

    return Local(a, b)


ZONES = [None, timezone.utc, timezone(timedelta(hours=-3, seconds=1), "X"), ZoneInfo("Europe/Berlin")]
LEAVES = [
    lambda r: r.choice([None, True, False, 0, 2**63 - 1, 2**63, -(2**63), -(2**63) - 1, -0.0, 1e22, float("inf")]),
    lambda r: r.randint(-200, 200),
    lambda r: struct.unpack("d", r.randbytes(8))[0],
    lambda r: "".join(r.choices("ab!%/:=(), \0\x7fé€😀", k=r.randrange(5))),
    lambda r: r.choice(["\ud800", "x" * r.randrange(940, 1030)]),
    lambda r: r.randbytes(r.choice([0, 3, 505])),
    lambda r: Decimal(r.randint(-999, 999)).scaleb(r.randint(-9, 9)),
    lambda r: uuid.UUID(int=r.getrandbits(r.choice([1, 64, 65, 128]))),
    lambda r: date.fromordinal(r.randint(1, date.max.toordinal())),
    lambda r: datetime(r.choice([7, 2025]), 10, 26, 2, 30, 0, r.randrange(2), r.choice(ZONES), fold=r.randrange(2)),
    lambda r: time(r.randrange(24), tzinfo=r.choice(ZONES)),
    lambda r: r.choice([*Colour.__members__.values(), *Level, *Word, Renamed.ONE, Open(r.randrange(3))]),
    lambda r: r.choice([Access, Bits])(r.randrange(4)),
    lambda r: r.choice([Access(5), Bits(8), Bits(9)]),
    lambda r: r.choice([int, Record, Record.Inner, Colour, Model, Model[Any], date, Keyed, type(None)]),
    lambda r: r.choice([Text("a"), Day(2020, 1, 1), Id(int=1), pathlib.Path("a/b"), timedelta(r.random()), range(3)]),
]
RECORDS = [
    Record,
    Record.Inner,
    Child,
    Late,
    Computed,
    Masked,
    Listed,
    Slotted,
    MoreSlots,
    SlotsAndDict,
    Box,
    Box[int],
    Attrs,
    Pair,
    OpenPair,
    Keyed,
    Model,
    Model[Any],
    Loose,
    Private,
]
CHANGES = [
    lambda record, value: setattr(record, "a", value),
    lambda record, value: setattr(record, "extra", value),
    lambda record, value: setattr(record, "_private", value),
    lambda record, value: delattr(record, "a"),
    lambda record, value: vars(record).update(other=vars(record).pop("b")),
    lambda record, value: record.twice,
    lambda record, value: setattr(record, "unset", value),
    lambda record, value: record.append(value),
]


def leaf(r):
    return r.choice(LEAVES)(r)


def argument(r, depth):
    shape = r.randrange(10) if depth else 0
    if shape < 2:
        return leaf(r)
    if shape == 2:
        return r.choice([list, tuple, Row])(argument(r, depth - 1) for _ in range(r.randrange(4)))
    if shape == 3:
        return {leaf(r): argument(r, depth - 1) for _ in range(r.randrange(4))}
    if shape == 4:
        return r.choice([set, frozenset])([leaf(r), *range(r.choice([0, 12, 63, 64]))])
    kind, a, b = r.choice([*RECORDS, made_here]), argument(r, depth - 1), leaf(r)
    return kind(a=a, b=b) if hasattr(kind, "model_fields") else kind(a, b)


def arguments(seed, count):
    """Yield `count` random arguments, and some records again after a change in place.

    So use each argument before you take the next.
    """
    r = random.Random(seed)
    for _ in range(count):
        value = argument(r, r.randrange(4))
        yield value
        for change in r.sample(CHANGES, 2) if type(value) in RECORDS else ():
            try:
                change(value, r.randrange(5))
            except (AttributeError, KeyError, TypeError, ValueError):
                continue
            yield value


def outcome(write, value):
    """Return the value's key as a text, or the name of the error, or "uncached" if the key is random."""
    try:
        key = write(value)
    except (TypeError, AttributeError) as error:
        return type(error).__name__
    return repr(bytes(key)) if key == write(value) else "uncached"
