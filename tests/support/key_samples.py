"""Arguments of every kind that has a key. No two of them have the same one."""

import collections
import dataclasses
import datetime
import decimal
import enum
import fractions
import ipaddress
import pathlib
import typing
import uuid
import zoneinfo

import pydantic

UTC = datetime.timezone.utc
IN_TOKYO = datetime.timezone(datetime.timedelta(hours=9))
MOMENT = datetime.datetime(2024, 2, 29, 1, 2, 3, 4)
BERLIN, PARIS = zoneinfo.ZoneInfo("Europe/Berlin"), zoneinfo.ZoneInfo("Europe/Paris")

PLAIN = [
    "",
    "a",
    "a/b",
    "a%2Fb",
    "a:b",
    "a=b",
    "(a)",
    "a,b",
    " ",
    "\0",
    "\x7f",
    "n",
    "None",
    "i1",
    "ü",
    "日本語",
    "🐟",
    "\ud800",
    0,
    1,
    -1,
    2**63 - 1,
    -(2**63),
    2**63,
    10**40,
    True,
    False,
    None,
    b"",
    b"\0\xff",
    b"a",
    "00ff",
    0.0,
    -0.0,
    1.0,
    1.5,
    1e300,
    5e-324,
    float("inf"),
    float("-inf"),
    float("nan"),
    0.1,
    decimal.Decimal("1.5"),
    decimal.Decimal("1.50"),
    decimal.Decimal("NaN"),
    uuid.UUID(int=0),
    uuid.UUID(int=2**128 - 1),
    datetime.date(2024, 2, 29),
    MOMENT,
    MOMENT.replace(tzinfo=UTC),
    MOMENT.replace(tzinfo=IN_TOKYO),
    MOMENT.replace(tzinfo=BERLIN),
    MOMENT.replace(tzinfo=PARIS),
    datetime.datetime(2024, 10, 27, 2, 30, tzinfo=BERLIN),
    datetime.datetime(2024, 10, 27, 2, 30, tzinfo=BERLIN, fold=1),
    MOMENT.time(),
    datetime.time(1, 2, tzinfo=BERLIN),
    datetime.timedelta(days=-1, microseconds=1),
    (),
    ("a",),
    ("a", "b"),
    (("a",), "b"),
    ("a", ("b",)),
    (1, (2, (3, ()))),
    (None,),
    ("",),
    ((),),
    [],
    ["a"],
    ["a", "b"],
    [["a"], "b"],
    [()],
    {},
    {"a": 1},
    {"a": {}},
    {1: "a"},
    {True: "a"},
    {"a": [1, {"b": None}]},
    set(),
    {1},
    {1, 2},
    frozenset(),
    frozenset({1, 2}),
    {frozenset({1})},
]


class Colour(enum.Enum):
    RED = 1
    GREEN = 2


class Number(enum.IntEnum):
    ONE = 1


class Right(enum.Flag):
    READ = 1
    WRITE = 2


@dataclasses.dataclass
class Point:
    x: int
    y: typing.Any = None


class Place(typing.NamedTuple):
    x: int
    y: typing.Any = None


class Model(pydantic.BaseModel):
    model_config = pydantic.ConfigDict(extra="allow")
    x: int


class User:
    def __init__(self, number):
        self.number = number

    def __cache_key__(self):
        return self.number


class Admin(User):
    pass


class Text(str):
    pass


class Html(str):
    __slots__ = ()

    def __str__(self):
        return self


class Box(pydantic.BaseModel, typing.Generic[typing.TypeVar("T")]):
    a: int


Row = pydantic.create_model("Row", a=(int, 1))
OtherRow = pydantic.create_model("Row", b=(int, 1))

OBJECTS = [
    Colour.RED,
    Colour.GREEN,
    Number.ONE,
    Right.READ,
    Right.READ | Right.WRITE,
    Point(1),
    Point(1, [2]),
    Place(1),
    Place(1, 2),
    Model(x=1),
    Model(x=1, y=2),
    User(1),
    User(2),
    Admin(1),
    User,
    Admin,
    [User(1)],
    Row,
    Row(),
    pathlib.PurePosixPath("/a"),
    pathlib.PurePosixPath("/b"),
    ipaddress.ip_address("10.0.0.1"),
    fractions.Fraction(1, 2),
    Text("a"),
    Html("a"),
    Html("b"),
    collections.OrderedDict(a=1),
    collections.Counter("aa"),
]
VALUES = PLAIN + OBJECTS
