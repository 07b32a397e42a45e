"""A record's key includes its state beside its fields. Records with equal fields are invalidated together."""

import argparse
import asyncio
import collections
import dataclasses
import datetime
import enum
import functools
import hashlib
import io
import json
import operator
import random
import re
import sqlite3
import struct
import threading
import time
import typing
import uuid
import weakref
import zlib

import attrs
import django_site  # noqa: F401
import httpx
import jinja2
import numpy
import pandas
import pydantic
import pytest
import requests
import sqlalchemy.orm
from django.db import models
from django.utils.functional import SimpleLazyObject, lazy
from werkzeug.local import LocalProxy

pytestmark = pytest.mark.quick


@dataclasses.dataclass
class Search:
    text: str = "x"

    def __post_init__(self):
        self.filters = []
        self.lock = threading.Lock()


class Query(pydantic.BaseModel):
    _filters: list = pydantic.PrivateAttr(default_factory=list)
    _lock: object = pydantic.PrivateAttr(default_factory=threading.Lock)

    @property
    def filters(self):
        return self._filters


class Rule:
    def __init__(self, limit):
        self.limit = limit

    def allows(self, value):
        return value < self.limit


class SlottedRule:
    __slots__ = ("limit",)
    __init__ = Rule.__init__


class Unit(enum.Enum):
    OFF, ON = 0, 1


class Rules(list): ...


class Unruly:
    @property
    def __dict__(self):
        return 1 / 0


class Measured(numpy.ndarray):
    def in_unit(self, unit):
        self.unit = unit
        return self


class Zone(datetime.tzinfo):
    def __init__(self, summer):
        self.summer = summer

    def utcoffset(self, moment):
        return moment and datetime.timedelta(hours=self.summer)


class Buyer(models.Model):
    class Meta:
        app_label = "variants"


class Base(sqlalchemy.orm.DeclarativeBase): ...


class Shop(Base):
    __tablename__ = "shop"
    id = sqlalchemy.orm.mapped_column(sqlalchemy.Integer, primary_key=True)


def row_with(number):
    with sqlalchemy.create_engine("sqlite://").connect() as database:  # later tests would run in its transaction
        return database.execute(sqlalchemy.text(f"select {number} as id")).one()


def cyclic(value):
    child = Rule(value)
    child.parent = Rule([child])
    return child


def searching(value, make=Search):
    made = make()
    made.filters.append(value)
    return made


HOLDERS = [
    Rule,
    SlottedRule,
    cyclic,
    searching,
    lambda x: Rule(x).allows,
    lambda x: lambda: x,
    lambda x: lambda y=x: y,
    lambda x: functools.partial(max, x),
    lambda x: functools.partial(min, x),
    lambda x: Rules([x]),
    lambda x: [x],
    lambda x: {Rule(x)},
    lambda x: {Rule(x): 0},
    lambda x: collections.deque([x]),
    lambda x: argparse.Namespace(by=x),
    lambda x: collections.UserDict(by=x),
    operator.itemgetter,
    lambda x: searching(x, Query),
]
LEAVES = [
    lambda n: n,
    str,
    lambda n: re.compile(str(n)),
    lambda n: re.compile("a", n * re.IGNORECASE),
    complex,
    lambda n: numpy.arange(3) * n,
    numpy.float32,
    lambda n: (int, str)[n],
    lambda n: (lambda x: x > 1, lambda x: x > 2)[n],
    lambda n: (str.lower, str.upper)[n],
    lambda n: (min, max)[n],
    lambda n: Shop.id == n,
    lambda n: models.Q(pk=n),
    lambda n: {n: 0}.keys(),
    lambda n: functools.cache((abs, len)[n]),
    lambda n: ["long" * 100 + str(n)],
    lambda n: jinja2.Template(f"{n}"),
    lambda n: {"a": "b", "ab": n},
    lambda n: Unit(n),
    lambda n: row_with(n),
    lambda n: re.compile(str(n)).search,
    lambda n: numpy.ma.array([1], mask=[n]),
    lambda n: jinja2.Environment().from_string("{{ n }}", {"n": n}),
    lambda n: pandas.DataFrame({"a": [n], "b": ["x"]}),
    lambda n: pandas.DataFrame({"a": [0]}, index=[str(n)]),
    lambda n: pandas.DataFrame({n: [0]}),
    lambda n: pandas.Series([0], name=n),
    lambda n: pandas.Series([(1, "1")[n], ""]),
    lambda n: pandas.Series([0], index=[["a"], [n]]),
    lambda n: pandas.Series(["a"], dtype=pandas.CategoricalDtype("a b".split(), bool(n))),
    lambda n: pandas.Series(pandas.date_range("2026", periods=1, tz="UTC").tz_convert(("UTC", "Asia/Tokyo")[n])),
    lambda n: [0] * 1000 + [(1, True)[n]],
    lambda n: {str(at) for at in range(1000 + n)},
    lambda n: {*range(1000), str(n)},
    lambda n: pandas.Series([n, None], dtype="Int64"),
    lambda n: io.BytesIO(bytes(n)),
    lambda n: io.StringIO(str(n)),
    lambda n: pandas.Series([None, n, "x"] * 500),
    lambda n: dict.fromkeys(range(1000), (Unit.ON, 1)[n]),
    lambda n: (list, tuple)[n](range(1000)),
    lambda n: hashlib.sha256(bytes(n)),
    lambda n: hashlib.blake2b(bytes(n)),
    lambda n: iter([n]),
    random.Random,
    lambda n: eval("lambda: n", {"n": n}),
    lambda n: dict.fromkeys(("ab", "ba")[n]),
    lambda n: list[(int, str)[n]],
    lambda n: jinja2.Environment(trim_blocks=bool(n)).from_string(""),
    lambda n: memoryview(bytes(n)),
    lambda n: struct.Struct("bh"[n]),
    lambda n: weakref.ref((Rule, Rules)[n]),
    lambda n: json.JSONDecoder(strict=n),
    lambda n: numpy.zeros(1).view(Measured).in_unit(n),
    Zone,
]


@pytest.mark.parametrize("make", [Search, Query])
def test_records_that_hold_different_objects_have_different_keys(cache, make):
    key, seeded = cache.cached(lambda record: None).key, random.Random(40)
    for leaf in LEAVES * 6:
        holders = seeded.choices(HOLDERS, k=seeded.randint(0, 3))
        first, same, other = (
            key(searching(functools.reduce(lambda x, hold: hold(x), holders, leaf(n)), make)) for n in (0, 0, 1)
        )
        assert first == same != other, (LEAVES.index(leaf), [*map(HOLDERS.index, holders)])


def test_a_tool_does_not_hide_its_neighbours(cache):
    key = cache.cached(lambda record: None).key
    keys = [key(searching({"lock": threading.Lock(), "rules": [asyncio.Lock(), Rule(n)]})) for n in (0, 1, 1)]
    assert keys[0] != keys[1] == keys[2]


def test_a_later_change_of_a_held_object_counts(cache):
    limit_of, search = cache.cached(lambda search: search.filters[0].limit), searching(Rule(1))
    assert limit_of(search) == 1
    search.filters[0].limit = 2
    assert limit_of(search) == 2


TOOLS = [
    threading.Event,
    asyncio.Lock,
    lambda: random.Random(1),
    httpx.Client,
    requests.Session,
    lambda: sqlite3.connect(":memory:"),
    lambda: sqlalchemy.create_engine("sqlite://"),
]


@dataclasses.dataclass
class Service:
    def __post_init__(self):
        self.tool = None


@pytest.mark.parametrize("tool", TOOLS)
def test_a_tool_of_a_record_changes_no_key(cache, tool):
    @dataclasses.dataclass
    class Equipped:
        def __post_init__(self):
            self.tool, self.tools, self.rule = tool(), [tool()], Rule(tool())

    key, services = cache.cached(lambda record: None).key, (Equipped(), Equipped())
    assert key(services[0]) == key(services[1])
    for service in services:
        for made in service.tool, *service.tools, service.rule.limit:
            getattr(made, "close", bool)()


SHARED = None


@dataclasses.dataclass
class Renderer:
    def __post_init__(self):
        self.shared = SHARED


def never():
    pytest.fail("a key has evaluated a lazy object")


REFUSED = [
    lambda: Buyer(pk=1),
    lambda: Buyer.objects,
    Buyer.objects.all,
    lambda: Shop(id=1),
    lambda: sqlalchemy.select(Shop),
    lambda: sqlalchemy.orm.Query(Shop),
    lambda: SimpleLazyObject(never),
    lazy(never, str),
    lambda: LocalProxy(never),
]


@pytest.mark.parametrize(
    "make, is_shared",
    [
        *((make, is_shared) for make in REFUSED for is_shared in (False, True)),
        (lambda: dict.fromkeys(range(100)), True),
        (lambda: numpy.zeros(1 << 20), True),
        (lambda: Rule(list(map(Rule, range(9000)))), True),
    ],
)
def test_rows_queries_lazy_objects_and_large_variables_run_uncached(cache, peers, caplog, monkeypatch, make, is_shared):
    monkeypatch.setitem(globals(), "SHARED", [make()] if is_shared and make in REFUSED else make())
    record, found = Renderer() if is_shared else searching(make()), cache.cached(lambda record: 1)
    assert [found.lookup(record).tier for _ in range(3)] == ["load"] * 3 and peers.stats()["entries"] == 0
    [line] = caplog.messages
    assert "runs uncached" in line and line.endswith(f"Give {type(record).__name__} a __cache_key__()")


@pytest.mark.parametrize("tool", [requests.Session, httpx.Client, lambda: sqlite3.connect(":memory:")])
def test_a_record_with_a_client_hits_and_the_log_names_the_cheaper_way(cache, caplog, tool):
    record, found = dataclasses.make_dataclass(f"Api{uuid.uuid4().hex}", [])(), cache.cached(lambda record: 1)
    record.client = tool()
    assert [found.lookup(record).tier for _ in range(3)] == ["load", "local", "local"]
    record.client.close()
    [line] = caplog.messages
    assert ".client holds a" in line and "__cache_key__" in line


@pytest.mark.parametrize(
    "make, warning",
    [
        (lambda: numpy.broadcast_to(0, 1 << 40), "a Service keeps too much"),
        (lambda: (letter for letter in "abc"), "Service.tool holds a generator, which has no key"),
        (lambda: Rule({"packer": zlib.compressobj()}), "Service.tool holds a Compress, which has no key"),
        (lambda: Rule(Unruly()), "a Service holds an object, which has no key (ZeroDivisionError)"),
    ],
)
def test_a_record_that_can_not_be_read_runs_each_call_and_stores_nothing(cache, peers, caplog, make, warning):
    runs, service = [], Service()
    count = cache.cached(lambda record: runs.append(1) or len(runs))
    service.tool = make()
    assert [count(service), count(service)] == [1, 2] and warning in caplog.text
    assert peers.stats()["entries"] == 0


@pytest.mark.parametrize("options", [{}, {"channel": "services"}])
def test_a_record_that_a_call_has_changed_still_invalidates_its_result(cache, options):
    @dataclasses.dataclass
    class Lazy:
        def __post_init__(self):
            self.link = Rule("not connected")

        @cache.cached(**options)
        def connect(self):
            self.link = threading.Lock()

    used = Lazy()
    used.connect()
    used.connect.invalidate()
    assert Lazy().connect.lookup().tier == "load"


@dataclasses.dataclass
class Bare:
    text: str


def noting(text, note):
    record = Bare(text)
    if note:
        record.note = note
    return record


@pytest.mark.parametrize("options", [{}, {"channel": "shop"}])
@pytest.mark.parametrize("text", ["x", "long" * 100, "hashed" * 300], ids=["short", "long", "hashed"])
@pytest.mark.parametrize("note", [None, "a"])
@pytest.mark.parametrize(
    "delete",
    [
        lambda cache, found, record: found.invalidate(record),
        lambda cache, found, record: asyncio.run(found.ainvalidate(record)),
        lambda cache, found, record: cache.delete(found.key(record)),
        lambda cache, found, record: asyncio.run(cache.adelete(found.key(record))),
        lambda cache, found, record: cache.delete_many([found.key(record)]),
        lambda cache, found, record: asyncio.run(cache.adelete_many([found.key(record)])),
    ],
)
def test_an_invalidation_reaches_records_with_the_same_fields_and_nothing_else(cache, options, text, note, delete):
    found = cache.cached(name="found", **options)(lambda record: 1)
    records = noting(text, None), noting(text, "a"), noting(text, "b"), noting("other", None), noting("other", "a")
    cache.set("motd", "stays", **options)
    assert [found.lookup(record).tier for record in records] == ["load"] * 5
    assert delete(cache, found, noting(text, note)).existed
    assert [found.lookup(record).tier for record in records] == ["load"] * 3 + ["local"] * 2
    assert cache.get("motd", **options) == "stays"


def test_a_variant_belongs_to_its_channel(cache):
    found, record = cache.cached(channel="shop")(lambda record: 1), noting("x", "a")
    found(record), cache.invalidate_channel("shop")
    assert found.lookup(record).tier == "load"


@pytest.mark.parametrize("options", [{}, {"channel": "shop"}])
@pytest.mark.parametrize("vary", [(), str])
def test_a_refresh_keeps_its_result_and_drops_the_others(peers, options, vary):
    cache = peers.cache(vary=vary)
    found, bare, noted = cache.cached(**options)(lambda record: 1), noting("x", None), noting("x", "a")
    for refreshed, other in (bare, noted), (noted, bare), (noted, noting("x", "b")):
        found(other), found.refresh(refreshed)
        assert [found.lookup(refreshed).tier, found.lookup(other).tier] == ["local", "load"]


@pytest.mark.parametrize("note, is_warned", [(uuid.uuid4, True), (time.perf_counter_ns, True), (lambda: "a", False)])
def test_records_that_never_repeat_are_reported(cache, caplog, note, is_warned):
    def price(record): ...

    price.__qualname__ = f"price_by_{note.__name__.strip('<>')}"
    cached = cache.cached(price)
    for at in range(100):
        cached(noting("x" if is_warned else str(at), note()))
    assert caplog.text.count(f"{price.__qualname__}() keeps running for records with equal fields") == is_warned


def test_a_big_table_and_a_frame_count_by_their_contents(cache):
    key = cache.cached(lambda record: None).key
    for make in lambda: dict.fromkeys(range(600_000), 0), lambda: pandas.DataFrame({0: [0]}):
        changed = searching(make())
        assert key(changed) == key(searching(make()))
        changed.filters[0][0] = 1
        assert key(changed) != key(searching(make()))


def test_what_a_record_holds_is_read_once_and_within_the_limit(cache, caplog):
    key = cache.cached(lambda record: None).key
    shared = [functools.reduce(lambda child, _: Rule([child, child]), range(50), leaf) for leaf in (0, 1)]
    assert key(searching(shared[0])) != key(searching(shared[1]))
    for huge in [Rule(0)] * (1 << 21), ["long" * 1000] * (1 << 21), [[b"x" * 20000] * 1000 for _ in range(20)]:
        record = searching(huge)
        assert key(record) != key(record)
    assert "a Search keeps too much beside its fields" in caplog.text


@pytest.mark.slow
def test_a_record_that_holds_too_much_runs_each_call_and_still_invalidates(cache):
    size, huge = cache.cached(lambda search: len(search.filters)), searching([bytes(1 << 20)] * 300)
    assert [size(Search()), size(huge), size.lookup(huge).tier] == [0, 1, "load"]
    size.invalidate(huge)
    assert size.lookup(Search()).tier == "load"


CONTEXT = {}


class Filled:
    """Provides a constructor's work: it takes one value from the context, and creates a pattern and a lock."""

    def fill(self):
        for name, value in ("_own", CONTEXT["visitor"]), ("_pattern", re.compile("a")), ("_lock", threading.Lock()):
            if isinstance(self, pydantic.BaseModel):
                setattr(self, name, value)
            else:
                object.__setattr__(self, name, value)
        return self


@pydantic.dataclasses.dataclass
class Validated(Filled):
    def __post_init__(self):
        self.fill()


@attrs.frozen(slots=False)
class Frozen(Filled):
    size: int = attrs.field(default=1, converter=int)

    def __attrs_post_init__(self):
        self.fill()


@dataclasses.dataclass
class WithOption(Filled):
    option: dataclasses.InitVar[int] = 0

    def __post_init__(self, option):
        self.fill()


class Checked(Filled, pydantic.BaseModel):
    _own: object = None
    _pattern: object = None
    _lock: object = None

    @pydantic.model_validator(mode="after")
    def check(self):
        return self.fill()


@pytest.mark.parametrize("make", [Validated, Frozen, WithOption, Checked])
def test_each_kind_of_record_counts_what_its_constructor_fetches(cache, make):
    def of(visitor):
        CONTEXT["visitor"] = visitor
        return make()

    found = cache.cached(lambda record: 1)
    hidden = [Rule(numpy.zeros(1 << 20)), Rule(numpy.ones(1 << 20)), hashlib.sha256(), iter([])]
    tiers = [found.lookup(of(visitor)).tier for visitor in ("ann", "bob", *hidden, "ann", hidden[0])]
    assert tiers == ["load"] * 6 + ["local"] * 2
    found.invalidate(of("bob"))
    assert found.lookup(of("ann")).tier == "load"


def test_an_array_as_an_argument_is_refused_clearly(cache):
    with pytest.raises(TypeError, match="ndarray is a class of numpy without a key. Pass an id .* or a wrapper"):
        cache.cached(lambda numbers: 1)(numpy.arange(3))


def test_a_model_has_a_cached_method_as_a_class_variable(cache):
    class Store(pydantic.BaseModel):
        number: int
        offers: typing.ClassVar

        @cache.cached
        def offers(self):  # noqa: F811
            return self.number

    assert [Store(number=1).offers(), Store(number=2).offers(), Store(number=1).offers.lookup().tier] == [1, 2, "local"]


CURRENT = LocalProxy(lambda: CONTEXT.get("visitor"))


@dataclasses.dataclass
class OfRequest:
    def __post_init__(self):
        self.request = CURRENT


def test_a_proxy_does_not_count_by_its_name(cache):
    key, keys = cache.cached(lambda record: None).key, set()
    for visitor in "ann", "bob", iter("ann"), iter("bob"):
        CONTEXT["visitor"] = visitor
        keys.add(key(OfRequest()))
    assert len(keys) == 4


def test_a_text_has_one_key_whatever_python_has_noted_in_it(cache):
    key, text = cache.cached(lambda record: None).key, "ž" * int("20")
    before = key(searching(text))
    cache.cached(lambda text: None)(text)  # this makes Python cache the string's UTF-8 form
    assert key(searching(text)) == before


@dataclasses.dataclass
class Orders:
    db: dataclasses.InitVar[object]

    def __post_init__(self, db):
        self.repository, self.lock = Rule(db), threading.Lock()


@dataclasses.dataclass
class OfTenant:
    def __post_init__(self):
        self.repository = Rule([requests.Session(), CONTEXT["visitor"]])


class Bound(pydantic.BaseModel):
    _db: object = None

    def using(self, db):
        self._db = db
        return self


def given(db):
    service = Service()
    service.tool = db
    return service


@pytest.mark.parametrize(
    "make",
    [Orders, given, lambda db: Bound().using(db), lambda db: searching(dataclasses.make_dataclass("Of", ["db"])(db))],
)
def test_a_connection_from_the_caller_counts(cache, make):
    key = cache.cached(lambda record: None).key
    with sqlalchemy.orm.Session() as first, sqlalchemy.orm.Session() as other:
        assert key(make(first)) == key(make(first)) != key(make(other))


def test_the_data_beside_a_client_counts_in_an_object_of_the_application(cache):
    key, keys = cache.cached(lambda record: None).key, []
    for CONTEXT["visitor"] in "ann", "bob", "bob":
        keys.append(key(OfTenant()))
    assert keys[0] != keys[1] == keys[2]


def test_a_variant_without_room_for_its_tag_is_never_stale(cache):
    found = cache.cached(channel="shop", tags=[*"abcdefg"])(lambda record: 1)
    assert found(noting("x", "a")) == 1
    found.invalidate(noting("x", "b"))
    assert found.lookup(noting("x", "a")).tier == "load"


@pytest.mark.parametrize("options", [{}, {"channel": "shop"}])
@pytest.mark.parametrize(
    "store",
    [
        lambda cache, key: cache.set(key, 5),
        lambda cache, key: asyncio.run(cache.aset(key, 5, tags=["a"])),
        lambda cache, key: cache.set_many({key: 5, "other": 1}),
        lambda cache, key: cache.add(key, 5),
        lambda cache, key: cache.get_or_set(key, 5),
        lambda cache, key: cache.get_or_load(key, lambda: 5),
        lambda cache, key: asyncio.run(cache.aget_or_load(key, lambda: 5)),
        lambda cache, key: cache.incr(key, initial=4),
    ],
)
def test_a_variant_that_was_stored_by_hand_is_invalidated_too(cache, options, store):
    found = cache.cached(**options)(lambda record: 1)
    store(cache, found.key(noting("x", "a")))
    assert found(noting("x", "a")) == 5
    found.invalidate(noting("x", None))
    assert found(noting("x", "a")) == 1


@pytest.mark.parametrize("options", [{}, {"channel": "shop"}])
@pytest.mark.parametrize("note", [None, "a"])
def test_a_set_leaves_no_old_variant(cache, options, note):
    found, notes = cache.cached(**options)(lambda record: 1), {None, "a", "b"} - {note}
    for instance in note, *notes:
        found(noting("x", instance))
    with pytest.raises(TypeError):
        cache.set(found.key(noting("x", note)), object())
    assert {found.lookup(noting("x", instance)).tier for instance in notes} == {"local"}
    assert cache.set(found.key(noting("x", note)), 5).existed
    assert {found.lookup(noting("x", instance)).tier for instance in notes} == {"load"}
    assert found(noting("x", note)) == 5


def test_a_variant_can_be_set_with_seven_tags(cache):
    found, record = cache.cached(channel="shop")(lambda record: 1), noting("x", "a")
    cache.set(found.key(record), 5, tags=[*"abcdefg"])
    assert found(record) == 5
    found.invalidate(record)
    assert found(record) == 1
