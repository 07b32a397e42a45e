"""Calls that look alike but may differ in their result: they have a key each, and are invalidated together."""

import argparse
import asyncio
import collections
import dataclasses
import enum
import functools
import hashlib
import logging
import operator
import random
import re
import sqlite3
import threading
import typing

import attrs
import django_site  # noqa: F401
import httpx
import jinja2
import numpy
import pydantic
import pytest
import requests
import sqlalchemy.orm
from django.db import models
from django.utils.functional import SimpleLazyObject
from werkzeug.local import LocalProxy

import peerage
from peerage.typed_keys import make_key

pytestmark = pytest.mark.quick

# -- decorators with defaults of their own ---------------------------------------------------------

CZECH = {"language": "cs"}


def by_setdefault(function):
    @functools.wraps(function)
    def call(*args, **kwargs):
        kwargs.setdefault("language", "cs")
        return function(*args, **kwargs)

    return call


def by_own_default(function):
    @functools.wraps(function)
    def call(pk, language="cs", page=1):
        return function(pk, language, page)

    return call


def by_merging(function):
    @functools.wraps(function)
    def call(*args, **kwargs):
        return function(*args, **{**CZECH, **kwargs})

    return call


def by_helper(function):
    def complete(given):
        given.update(CZECH | given)

    @functools.wraps(function)
    def call(*args, **kwargs):
        complete(kwargs)
        return function(*args, **kwargs)

    return call


def by_partial(function):
    return functools.update_wrapper(functools.partial(function, **CZECH), function)


def by_lambda(function):
    return functools.wraps(function)(lambda *args, **kwargs: function(*args, **CZECH | kwargs))


def logged(function):
    @functools.wraps(function)
    def call(*args, **kwargs):
        logging.getLogger("shop").debug(f"{function.__name__} %s {kwargs}", args)
        return function(*args, **kwargs)

    return call


def title_in(pk, language="en", page=1):
    return language


FILLING = [by_setdefault, by_merging, by_helper, by_partial, by_lambda, lambda inner: logged(by_merging(inner))]


@pytest.mark.parametrize("wrap", [*FILLING, by_own_default])
def test_the_default_of_a_decorator_is_not_that_of_the_function(cache, wrap):
    title = cache.cached(wrap(title_in))
    assert [title(7), title(7, language="en"), title(7, page=1), title.lookup(7).tier] == ["cs", "en", "cs", "local"]


def test_a_decorator_may_have_its_default_under_another_name(cache):
    @cache.cached
    @functools.wraps(title_in)
    def title(pk, lang="cs"):
        return title_in(pk, lang)

    assert [title(7), title(7, "en")] == ["cs", "en"]


@pytest.mark.parametrize("wrap", [lambda inner: inner, logged, functools.cache, pydantic.validate_call])
def test_below_a_decorator_that_only_passes_on_all_spellings_share_a_result(cache, wrap):
    title = cache.cached(wrap(title_in))
    assert title.key(7) == title.key(7, "en") == title.key(page=1, pk=7)


SPELLINGS = [{}, {"language": "en"}, {"page": 1}, {"language": "en", "page": 1}]


@pytest.mark.parametrize("options", [{}, {"channel": "titles"}])
@pytest.mark.parametrize("pk", [7, "long" * 100, "hashed" * 300], ids=["short", "long", "hashed"])
@pytest.mark.parametrize("spelling", SPELLINGS)
def test_an_invalidation_reaches_each_spelling_and_nothing_else(cache, options, pk, spelling):
    title = cache.cached(**options)(by_merging(title_in))
    cache.set("motd", "stays", **options)
    for invalidate in title.invalidate, lambda *args, **kwargs: asyncio.run(title.ainvalidate(*args, **kwargs)):
        for kwargs in (*SPELLINGS, {"page": 2}):
            title(pk, **kwargs)
        assert invalidate(pk, **spelling).existed
        assert [title.lookup(pk, **kwargs).tier for kwargs in (*SPELLINGS, {"page": 2})] == ["load"] * 4 + ["local"]
    assert cache.get("motd", **options) == "stays"


@pytest.mark.parametrize("options", [{}, {"channel": "all"}])
def test_a_call_with_many_defaults_is_invalidated_too(cache, options):
    wide = eval(f"lambda language='en', {', '.join(f'p{at}=0' for at in range(40))}: 1", globals())
    cached = cache.cached(name="wide", **options)(by_merging(wide))
    cached(p3=0, p39=0)
    for renew in cached.invalidate, cached.refresh:
        renew(p20=0)
        assert cached.lookup(p3=0, p39=0).tier == "load"


@pytest.mark.parametrize("options", [{}, {"channel": "titles"}])
@pytest.mark.parametrize("renew", [
    lambda cache, title: cache.delete(title.key(7)), lambda cache, title: cache.delete_many([title.key(7)]),
    lambda cache, title: asyncio.run(cache.adelete(title.key(7))), lambda cache, title: title.refresh(7)])
@pytest.mark.parametrize("vary", [(), str])
def test_a_delete_or_refresh_of_one_spelling_reaches_all(peers, options, renew, vary):
    cache = peers.cache("c", ttl=60, vary=vary)
    title = cache.cached(**options)(by_merging(title_in))
    title(7, page=1), title(8)
    renew(cache, title)
    assert title.lookup(7, page=1).tier == "load"
    assert title.lookup(8).tier == "local" or (vary and options)        # that deletes the whole channel


@pytest.mark.parametrize("filled", [{}, {"page": 1}])
def test_the_owner_leaves_out_what_a_decorator_supplies(cache, filled):
    @functools.wraps(title_in)
    def title(*args, **kwargs):
        return title_in(*args, language="cs", **kwargs)

    signature = cache.cached(title).definition.signature
    args, kwargs = signature.arguments(signature.write(7, **filled))
    assert title(*args, **kwargs) == "cs"


@pytest.mark.parametrize("call", [(7,), (7, "en"), (7, "en", 2), (7, "de")])
def test_the_owner_passes_no_keyword_to_a_decorator_that_takes_none(cache, call):
    @functools.wraps(title_in)
    def title(*args):
        return title_in(*args)

    signature = cache.cached(title).definition.signature
    args, kwargs = signature.arguments(signature.write(*call))
    assert title(*args, **kwargs) == title(*call)


def test_c_and_python_write_the_same_spellings(cache):
    title = cache.cached(by_merging(title_in))
    for kwargs in (*SPELLINGS, {"page": True}, {"page": 1.0}, {"page": 10}, {"language": ""}):
        assert title.key(7, **kwargs) == title.definition.signature.write(7, **kwargs)


# -- what a record keeps beside its fields ---------------------------------------------------------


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


class Buyer(models.Model):
    class Meta:
        app_label = "variants"


class Base(sqlalchemy.orm.DeclarativeBase): ...


class Shop(Base):
    __tablename__ = "shop"
    id = sqlalchemy.orm.mapped_column(sqlalchemy.Integer, primary_key=True)


DATABASE = sqlalchemy.create_engine("sqlite://").connect()


def cyclic(value):
    child = Rule(value)
    child.parent = Rule([child])
    return child


def searching(value, make=Search):
    made = make()
    made.filters.append(value)
    return made


HOLDERS = [
    Rule, SlottedRule, cyclic, searching, lambda x: Rule(x).allows, lambda x: lambda: x, lambda x: lambda y=x: y,
    lambda x: functools.partial(max, x), lambda x: functools.partial(min, x), lambda x: Rules([x]), lambda x: [x],
    lambda x: {Rule(x)}, lambda x: {Rule(x): 0}, lambda x: collections.deque([x]),
    lambda x: argparse.Namespace(by=x), lambda x: collections.UserDict(by=x), operator.itemgetter,
    lambda x: searching(x, Query),
]  # fmt: skip
LEAVES = [
    lambda n: n, str, lambda n: re.compile(str(n)), lambda n: re.compile("a", n * re.IGNORECASE), complex,
    lambda n: numpy.arange(3) * n, numpy.float32, lambda n: Buyer(pk=n), lambda n: Buyer.objects.filter(pk=n),
    lambda n: SimpleLazyObject(lambda: Rule(Rule(Rule(Rule(n))))), lambda n: Shop(id=n), lambda n: (int, str)[n],
    lambda n: (lambda x: x > 1, lambda x: x > 2)[n], lambda n: (str.lower, str.upper)[n], lambda n: (min, max)[n],
    lambda n: Shop.id == n, lambda n: sqlalchemy.select(Shop).where(Shop.id > n), lambda n: models.Q(pk=n),
    lambda n: {n: 0}.keys(), lambda n: functools.cache((abs, len)[n]), lambda n: ["long" * 100 + str(n)],
    lambda n: jinja2.Template(f"{n}"), lambda n: {"a": "b", "ab": n}, lambda n: Unit(n),
    lambda n: DATABASE.execute(sqlalchemy.text(f"select {n} as id")).one(), lambda n: re.compile(str(n)).search,
    lambda n: sqlalchemy.select(Shop).execution_options(schema_translate_map={None: str(n)}),
    lambda n: Buyer.objects.values_list("pk", flat=bool(n)), lambda n: numpy.ma.array([1], mask=[n]),
    lambda n: jinja2.Environment().from_string("{{ n }}", {"n": n}), lambda n: LocalProxy(lambda: n),
]  # fmt: skip


@pytest.mark.parametrize("make", [Search, Query])
def test_records_that_hold_different_objects_have_different_keys(cache, make):
    key, seeded = cache.cached(lambda record: None).key, random.Random(40)
    for _ in range(400):
        leaf, holders = seeded.choice(LEAVES), seeded.choices(HOLDERS, k=seeded.randint(0, 3))
        one, same, other = (key(searching(functools.reduce(lambda x, hold: hold(x), holders, leaf(n)), make))
                            for n in (0, 0, 1))
        assert one == same != other, (LEAVES.index(leaf), [*map(HOLDERS.index, holders)])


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
    threading.Event, asyncio.Lock, random.Random, httpx.Client, requests.Session, lambda: sqlite3.connect(":memory:"),
    lambda: sqlalchemy.create_engine("sqlite://"),
]  # fmt: skip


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
    for one in services:
        for made in one.tool, *one.tools, one.rule.limit:
            getattr(made, "close", bool)()


TABLE, WEIGHTS = dict.fromkeys(range(1 << 21)), numpy.zeros(1 << 20)


@dataclasses.dataclass
class Renderer:
    def __post_init__(self):
        self.table, self.weights, self.environment = TABLE, WEIGHTS, jinja2.Environment()


def test_a_shared_table_and_the_helpers_of_a_constructor_are_not_read(cache, caplog):
    key, used = cache.cached(lambda record: None).key, Renderer()
    used.environment.globals["visitor"] = "ann"
    assert key(used) == key(Renderer()) and not caplog.records


@pytest.mark.parametrize("make", [lambda: numpy.zeros(1 << 20), hashlib.sha256])
def test_a_later_object_that_can_not_be_read_equals_only_itself(cache, caplog, make):
    key, one, other, service = cache.cached(lambda record: None).key, make(), make(), Service()
    service.tool = one
    assert len({key(searching(one)), key(searching(other)), key(Search()), key(service), key(Service())}) == 5
    assert f"Search.filters holds a {type(one).__name__}" in caplog.text
    assert (key(service) == key(service)) is isinstance(one, numpy.ndarray)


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


def test_an_invalidation_reaches_records_with_the_same_fields(cache):
    found = cache.cached(lambda search: 1)
    searches = searching(Rule(1)), searching(Rule(2)), Search("other")
    assert [found.lookup(search).tier for search in searches] == ["load"] * 3
    found.invalidate(Search())
    assert [found.lookup(search).tier for search in searches] == ["load", "load", "local"]


def test_what_a_record_holds_is_read_once_and_within_the_limit(cache):
    key = cache.cached(lambda record: None).key
    shared = [functools.reduce(lambda child, _: Rule([child, child]), range(50), leaf) for leaf in (0, 1)]
    assert key(searching(shared[0])) != key(searching(shared[1]))
    with pytest.raises(peerage.TooBigError):
        key(searching([None] * (1 << 21)))


CONTEXT = {}


class Filled:
    """A constructor that takes one value from its context, and makes a pattern and a lock."""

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
    hidden = [Rule(numpy.zeros(1 << 20)), Rule(numpy.zeros(1 << 20)), hashlib.sha256(), iter([])]
    tiers = [found.lookup(of(visitor)).tier for visitor in ("ann", "bob", *hidden, "ann", hidden[0])]
    assert tiers == ["load"] * 6 + ["local"] * 2
    found.invalidate(of("bob"))
    assert found.lookup(of("ann")).tier == "load"


def test_an_array_as_an_argument_is_refused_clearly(cache):
    with pytest.raises(TypeError, match="ndarray needs a method __cache_key__"):
        cache.cached(lambda numbers: 1)(numpy.arange(3))


def test_a_typed_key_skips_the_parameter_that_a_decorator_supplies(peers):
    def stock(db, code: str): ...

    @peers.cache().cached(name="stock")
    @functools.wraps(stock)
    def supplied(*args):
        return stock(None, *args)

    assert make_key(peers._node, ["stock", "123"]) == supplied.key("123")


def test_a_model_has_a_cached_method_as_a_class_variable(cache):
    class Store(pydantic.BaseModel):
        number: int
        offers: typing.ClassVar

        @cache.cached
        def offers(self):       # noqa: F811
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
    cache.cached(lambda text: None)(text)       # it keeps the UTF-8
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


@pytest.mark.parametrize("make", [Orders, given, lambda db: Bound().using(db)])
def test_a_connection_from_the_caller_counts(cache, make):
    key = cache.cached(lambda record: None).key
    with requests.Session() as one, requests.Session() as other:
        assert key(make(one)) == key(make(one)) != key(make(other))


def test_the_data_beside_a_client_counts_in_an_object_of_the_application(cache):
    key, keys = cache.cached(lambda record: None).key, []
    for CONTEXT["visitor"] in "ann", "bob", "bob":
        keys.append(key(OfTenant()))
    assert keys[0] != keys[1] == keys[2]
