"""Tests the keys of records that share objects or refer to each other, and of classes that a function creates."""

import collections
import dataclasses
import enum
import functools
import importlib
import os
import subprocess
import sys
import typing

import attrs
import pydantic
import pytest

pytestmark = pytest.mark.quick


@pytest.fixture
def key(cache):
    return cache.cached(lambda record: None).key


@dataclasses.dataclass
class Line:
    number: int = 0


@dataclasses.dataclass
class Order:
    lines: list

    def __post_init__(self):
        for line in self.lines:
            line.order = self


def holding(value):
    line = Line()
    line.held = value
    return line


class Counted:
    reads = 0

    def __cache_key__(self):
        self.reads += 1


def test_what_records_share_is_read_once(key):
    order, shared = Order([Line(number) for number in range(300)]), Counted()
    order.tax = Counted()
    assert key(order.lines) and key([holding(shared) for _ in range(300)])
    assert order.tax.reads == shared.reads < 5  # a long key is serialized more than once


class Node:
    def __init__(self, name, parent=None):
        self.name, self.parent = name, parent


def test_equal_children_of_different_parents_differ(key):
    def opened(at):
        books = [Node("a"), Node("b")]
        for book in books:
            book.first = Node("page", book)
        return holding([books, books[at].first])

    assert key(opened(0)) == key(opened(0)) != key(opened(1))


def plain(value):
    class Tax:
        def rate(self):
            return value

    return Tax


def with_attribute(value):
    class Tax:
        rate = value

    return Tax


def inherited(value):
    class Tax(plain(value)): ...

    return Tax


def called(value):
    class Tax:
        def __call__(self):
            return value, Tax

    return Tax


def model(value):
    class Tax(pydantic.BaseModel):
        rate: typing.ClassVar = value

    return Tax


def with_options(value):
    class Tax(pydantic.BaseModel):
        rate: int = pydantic.Field(0, serialization_alias=f"rate{value}")

    return Tax


def configured(value):
    class Tax(pydantic.BaseModel):
        model_config = {"str_max_length": value}

    return Tax


def with_metadata(value):
    return dataclasses.make_dataclass("Tax", [("rate", int, dataclasses.field(default=0, metadata={"max": value}))])


def wrapping(wrap):
    def make(value):
        class Tax:
            @wrap
            def rate(self):
                return value

        return Tax

    return make


def with_default(value):
    class Tax:
        def rate(self, rate=value):
            return rate

    return Tax


def member(value):
    class Plan(enum.Enum):
        PRO = 1

        def price(self):
            return value

    return lambda: Plan.PRO


T = typing.TypeVar("T")


@dataclasses.dataclass
class Box(typing.Generic[T]): ...


class Page(pydantic.BaseModel, typing.Generic[T]):
    item: T


MAKERS = [
    plain,
    with_attribute,
    inherited,
    called,
    with_default,
    wrapping(functools.cached_property),
    wrapping(functools.cache),
    lambda value: type("Tax", (), {"rate": staticmethod((abs, min, max)[value])}),
    lambda value: type("Tax", (), {"__rate__": value}),
]
RECORDS = [
    model,
    with_options,
    configured,
    with_metadata,
    member,
    lambda value: Box[(str, int, float)[value]],
    *(
        lambda value, record=record, make=make: record(make(value))
        for record in (dataclasses.dataclass, attrs.define)
        for make in MAKERS
    ),
]
SUBCLASSES = [
    lambda value, base=base: type("Tax", (base,), {"rate": value})
    for base in (str, bytes, int, float, list, tuple, set, dict, collections.OrderedDict)
]


def labelled(value):
    class Plan(enum.Enum):
        PRO = 1

    Plan.PRO.label = value
    return lambda: Plan.PRO


def flags(value):
    class Rights(enum.Flag):
        READ = 1

        def price(self):
            return value

    return lambda: Rights(0)


ENUMS = [
    labelled,
    flags,
    *(
        lambda value, wrap=wrap: lambda: enum.Enum("Plan", {"PRO": wrap(value)}).PRO
        for wrap in (lambda value: ("Pro", value), lambda value: {"price": value}, Line)
    ),
]


@pytest.mark.parametrize("make", [*MAKERS, *RECORDS])
def test_held_objects_of_two_classes_with_one_name_differ(key, make):
    assert key(holding(make(1)())) == key(holding(make(1)())) != key(holding(make(2)()))


@pytest.mark.parametrize(
    "make",
    [
        lambda name: pydantic.create_model("Row", **{name: (str, ...)}),
        lambda name: enum.Enum("Row", {"a": name}),
        lambda name: dataclasses.make_dataclass("Row", [name]),
        lambda name: collections.namedtuple("Row", name),
        plain,
        lambda name: configured(ord(name)),
        with_metadata,
    ],
)
def test_held_classes_with_one_name_differ(key, make):
    assert key(holding(make("a"))) == key(holding(make("a"))) != key(holding(make("b")))


@pytest.mark.parametrize(
    "make", [plain, *(lambda value, make=make: make(value)() for make in RECORDS + SUBCLASSES + ENUMS)]
)
def test_arguments_with_one_class_name_differ_and_are_invalidated_together(cache, make):
    found = cache.cached(lambda record: 1)
    assert [found.lookup(make(value)).tier for value in (1, 2, 1)] == ["load", "load", "local"]
    found.invalidate(make(2))
    assert found.lookup(make(1)).tier == "load"


def test_a_closure_that_changes_or_can_not_be_read_keeps_its_hits(key):
    for value in [], [(letter for letter in "a")]:
        record = holding(plain(value)())
        before = key(record)
        value.append(1)
        assert key(record) == before != key(holding(plain(value)()))


def test_classes_that_close_over_equal_tables_differ(key):
    assert key(holding(plain({})())) != key(holding(plain({})()))


def test_members_of_enums_with_one_name_differ(key):
    first, same, other = (enum.Enum("Plan", {"PRO": price}).PRO for price in (1, 1, 2))
    assert key(first) == key(same) != key(other)


def test_a_record_s_class_does_not_count_by_the_name_of_its_constructor(key):
    def cursor(rows):
        @dataclasses.dataclass
        class Cursor:
            def __post_init__(self):
                self.first = next(rows)

        return holding(Cursor)

    assert key(cursor(row for row in "a")) != key(cursor(row for row in "b"))


@pytest.mark.parametrize("record", [dataclasses.dataclass, dataclasses.dataclass(frozen=True), attrs.define])
def test_a_local_class_without_variables_has_a_plain_key(key, record):
    @record
    class Local:
        number: int = 1

        def copy(self):
            return Local(self.number)

    class Point(typing.NamedTuple):
        x: int = 0

    class Model(pydantic.BaseModel):
        x: int = 0

    assert b"=~" not in key([Local(), Point(), Model(), enum.Enum("Plan", "PRO").PRO, Page[int](item=1)])


@pytest.mark.parametrize("record, field", [(dataclasses.dataclass, dataclasses.field), (attrs.define, attrs.field)])
def test_a_field_may_have_no_value_yet(key, record, field):
    @record
    class Job:
        result: object = field(init=False)

    done = Job()
    done.result = None
    assert key(Job()) == key(Job()) != key(done)


OTHER_PROCESS = """
import dataclasses, httpx, jinja2, markdown, markdown_it, peerage, redis, requests, sqlalchemy

def make(rate):
    @dataclasses.dataclass
    class Service:
        def __post_init__(self):
            self.tools = [httpx.Client(), jinja2.Environment(), markdown.Markdown(), markdown_it.MarkdownIt(), rate,
                          redis.Redis(), requests.Session(), sqlalchemy.create_engine("sqlite://"), peerage.cache()]
    return Service()

print(peerage.cache().cached(name="f")(lambda record: 1).key(make(1)))
"""


@pytest.mark.slow
def test_processes_agree_on_the_key_of_a_record_with_tools():
    keys = {
        subprocess.check_output([sys.executable, "-c", OTHER_PROCESS], env=os.environ | {"PYTHONHASHSEED": seed})
        for seed in "12"
    }
    assert len(keys) == 1


INSTALLED = """
import dataclasses, numpy

def tax(rate):
    @dataclasses.dataclass
    class Tax:
        def of(self, price):
            return price * rate
    return Tax()

class Measured(numpy.ndarray): ...

def measured(unit):
    made = numpy.zeros(1).view(Measured)
    made.unit = unit
    return made
"""


@pytest.mark.parametrize("name, wrap", [("tax", list), ("tax", holding), ("measured", holding)])
def test_an_installed_application_is_not_taken_for_a_library(key, tmp_path, monkeypatch, name, wrap):
    (folder := tmp_path / "site-packages").mkdir()
    (folder / "installed_shop.py").write_text(INSTALLED)
    monkeypatch.syspath_prepend(folder)
    make = getattr(importlib.import_module("installed_shop"), name)
    assert key(wrap([make(1)])) == key(wrap([make(1)])) != key(wrap([make(2)]))
