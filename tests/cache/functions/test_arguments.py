"""What frameworks pass to a cached function: its keys, its tags and its defaults."""

import asyncio
import collections
import dataclasses
import enum
import functools
import inspect
import ipaddress
import pathlib
import random
import subprocess
import sys
import threading
import time

import django_site  # noqa: F401
import pydantic
import pytest
from asgiref.sync import sync_to_async
from django.http import QueryDict
from django.utils.datastructures import MultiValueDict
from django.utils.http import urlencode
from fastapi import Depends, FastAPI, Query
from fastapi.testclient import TestClient
from rig import releases
from starlette.datastructures import FormData, QueryParams
from werkzeug.datastructures import CombinedMultiDict, ImmutableMultiDict, MultiDict

from peerage.integrations.django import cache_page

quick = pytest.mark.quick


@pytest.fixture
def key(cache):
    return cache.cached(name="one")(lambda value: None).key


MULTI_DICTS = [
    MultiDict,
    ImmutableMultiDict,
    QueryParams,
    FormData,
    lambda pairs: QueryDict(urlencode(pairs)),
    lambda pairs: CombinedMultiDict([MultiDict(pairs[:1]), MultiDict(pairs[1:])]),
    lambda pairs: MultiValueDict(dict(MultiDict(pairs).lists())),
]


@quick
@pytest.mark.parametrize("make", MULTI_DICTS)
def test_every_value_of_a_repeated_parameter_is_in_the_key(key, make):
    queries = [[("colour", value) for value in values] for values in ("", "r", "rg", "rb", "bg", "gr", "rgg")]
    assert len({key(make(pairs)) for pairs in queries * 2}) == len(queries)


@dataclasses.dataclass
class Search:
    text: object

    @functools.cached_property
    def words(self):
        return self.text.split()


@dataclasses.dataclass
class Scoped:
    tenant: dataclasses.InitVar[object]

    def __post_init__(self, tenant):
        self.scope = tenant


@dataclasses.dataclass
class Service:
    name: str

    def __post_init__(self):
        self.lock = threading.Lock()


@dataclasses.dataclass(init=False)
class Page(list):
    number: int = 1


class Model(pydantic.BaseModel):
    _extra: object = None


class Firsts(dict):
    def __iter__(self):
        return super().__iter__()

    def __getitem__(self, name):
        return super().__getitem__(name)[0]


class Pair(collections.namedtuple("Pair", "a b")): ...


class Row(list): ...


class Slug(str): ...


class Slotted(dict):
    __slots__ = ("_extra",)


def holding(made, extra):
    made._extra = extra
    return made


WRAPPERS = [
    Search,
    Scoped,
    lambda x: Page([x]),
    lambda x: Row([x]),
    lambda x: [x],
    lambda x: [x, x],
    lambda x: Firsts(a=[0, x]),
    lambda x: collections.OrderedDict(a=x, b=0),
    lambda x: collections.OrderedDict(b=0, a=x),
    lambda x: collections.defaultdict(int, a=x),
    lambda x: collections.defaultdict(list, a=x),
    lambda x: collections.defaultdict(lambda: x),
    lambda x: MultiDict([("a", 0), ("a", x)]),
    lambda x: time.struct_time((0,) * 9 + (x, 0)),
    *(
        lambda x, make=make: holding(make(), x)
        for make in (Model, Row, Slug, Slotted, MultiDict, lambda: Pair(1, 2), lambda: Search(""))
    ),
]


@quick
def test_arguments_that_differ_have_different_keys_or_are_refused(key):
    seeded, recipes = random.Random(40), {}
    for _ in range(4000):
        recipe = seeded.choice([0, 1, "1", "a,b", None]), *seeded.choices(WRAPPERS, k=seeded.randint(1, 3))
        try:
            made = key(functools.reduce(lambda value, wrap: wrap(value), recipe))
        except TypeError as error:
            assert "'value' can't be part of a key" in str(error)
        else:
            assert recipes.setdefault(made, recipe) == recipe
    assert len(recipes) > 800


@quick
def test_what_an_object_computes_from_its_fields_is_not_in_its_key(key):
    search = Search("a b")
    assert search.words and key(search) == key(Search("a b"))
    assert key(Service("a")) == key(Service("a")) != key(Service("b"))


@quick
def test_a_subclass_of_bytes_names_no_key_of_another_cache(peers):
    peers.cache("a").set("k", 1)
    assert peers.cache("b").get(type("Raw", (bytes,), {})(b"a=k")) is None


@pytest.mark.same_python
@pytest.mark.timeout(600)
@pytest.mark.parametrize("writer", [releases.PROTOCOL_1])
def test_the_release_before_writes_the_same_keys(root, writer, recorded):
    """Or an invalidation would miss its results. It ignored the order of an OrderedDict."""
    code = f"""
import collections, sys, peerage
sys.path.append({str(root / "tests/support")!r})
from key_samples import VALUES
key = peerage.Peers().cache().cached(name="one")(lambda value: None).key
for value in [*VALUES, "".join(map(chr, range(300)))]:
    if type(value) is not collections.OrderedDict:
        print(key(value).hex())
"""
    old = recorded(lambda: subprocess.check_output(releases.python(writer, code), text=True).split())
    new = subprocess.check_output(releases.python(releases.PRESENT, code), text=True).split()
    assert old == new and len(new) > 100


class Plan(str, enum.Enum):
    PRO = "pro"


class Level(enum.IntEnum):
    TWO = 2


@quick
@pytest.mark.parametrize(
    "plan",
    [
        Plan.PRO,
        Level.TWO,
        Slug("a b"),
        pathlib.Path("a/b.txt"),
        ipaddress.ip_address("::1"),
        (1, "a"),
        Search("a"),
        {"b": 1, "a": [{3: 0, 2: "}, '"}]},
        {"x", "y", "z"},
        frozenset({9, 1}),
        MultiDict({"b": 1, "a": 2}),
        ["<a at 0x1>"],
    ],
)
def test_tags_and_channels_equal_the_f_string(cache, plan):
    price = cache.cached(tags=["plan:{plan}"], channel="plan:{plan}")(lambda plan: 1)
    for invalidate in cache.invalidate_tag, cache.invalidate_channel:
        price(plan)
        assert price.lookup(plan).tier == "local"
        invalidate(f"plan:{plan}")
        assert price.lookup(plan).tier == "load"


@quick
@pytest.mark.parametrize(
    "first, other",
    [
        ({"a": 1, "b": {2: 0, 1: 0}}, {"b": {1: 0, 2: 0}, "a": 1}),
        ({0, 8}, {8, 0}),
        ([{"it's, ": '"{', "a": 0}], [{"a": 0, "it's, ": '"{'}]),
    ],
)
def test_equal_sets_and_dicts_fill_one_tag_and_one_channel(cache, first, other):
    assert f"{first}" != f"{other}"
    rows = cache.cached(tags=["{{z, a}}:{by}"], channel="it's {by}")(lambda by: 1)
    assert rows.key(first).channel == rows.key(other).channel
    for invalidate, name in (cache.invalidate_tag, f"{{z, a}}:{other}"), (cache.invalidate_channel, f"it's {other}"):
        rows(first), rows({"a": 2})
        invalidate(name)
        assert (rows.lookup(first).tier, rows.lookup({"a": 2}).tier) == ("load", "local")


@quick
def test_a_keyword_does_not_fill_a_positional_only_parameter(cache):
    rows = cache.cached(tags=["user:{user}"], channel="user:{user}")(lambda user, /, **filters: 1)
    for invalidate in cache.invalidate_tag, cache.invalidate_channel:
        rows(1, user=2)
        invalidate("user:1")
        assert rows.lookup(1, user=2).tier == "load"


@quick
def test_a_stray_brace_does_not_hide_a_set(cache):
    rows = cache.cached(tags=["{text}:{ids}"])(lambda text, ids: 1)
    rows("a{", {9, 10})
    cache.invalidate_tag(f"a{{:{ {9, 10} }")
    assert rows.lookup("a{", {9, 10}).tier == "load"


@quick
@pytest.mark.parametrize("tag", ['{"b": 1, "a": 2}', "{" * 50_000, "{'" + "\\'" * 50_000, "}{(}"], ids=range(4))
def test_a_tag_with_braces_is_found_as_it_was_written(cache, tag):
    cache.set("k", 1, tags=[tag])
    asyncio.run(cache.ainvalidate_tag(tag))
    assert cache.get("k") is None


@quick
def test_a_function_may_have_hundreds_of_parameters(cache):
    wide = cache.cached(name="wide")(eval(f"lambda {', '.join(f'p{at}=0' for at in range(300))}: p299", globals()))
    assert [wide(), wide(p299=1), wide(p43=1), wide.lookup(p299=1).tier] == [0, 1, 0, "local"]


@quick
def test_a_route_may_have_the_defaults_of_fastapi(cache):
    app, runs = FastAPI(), []

    @app.get("/")
    @cache.cached(ignore=["db"])
    async def posts(page: int = Query(1, ge=1), db=Depends(lambda: object())):  # noqa: B008
        runs.append(page)
        return page

    with TestClient(app) as client:
        assert [client.get(f"/?{query}").json() for query in ("", "page=1", "page=2", "page=2")] == [1, 1, 2, 2]
    assert runs == [1, 2]


@quick
def test_a_default_without_a_key_stands_for_itself(cache):
    def make(function):
        @cache.cached(tags=["by:{by}"])
        def pick(self, by=function):
            return by(self)

        return pick

    least, most = make(min), make(max)
    assert (least([1, 2]), most([1, 2]), least.lookup(self=[1, 2]).tier) == (1, 2, "local")
    with pytest.raises(TypeError, match="Only if the result does not depend on it"):
        least([1, 2], max)


@quick
@pytest.mark.skipif(sys.version_info < (3, 14), reason="older ones evaluate annotations at once")
def test_annotations_may_name_what_is_not_defined(cache, peers):
    def double(price: Later = 2) -> Later:  # noqa: F821
        return 2 * price

    cached = cache.cached(double)
    assert cached(2) == 4 and cached.lookup(2).tier == "local"
    assert callable(cache_page(60)(double)) and peers.every("1h", name="double")(double)


def test_data_that_a_record_gains_later_counts(cache):
    filters_of = cache.cached(lambda record: record._filters)
    for record in Service("a"), Model():
        for user in "ann", "bob":
            object.__setattr__(record, "_filters", {"user": [user]})
            assert filters_of(record) == {"user": [user]}


def test_a_decorator_below_may_supply_arguments(cache):
    def orders(runs, user):
        runs.append(user)
        return user

    runs = []
    cached = cache.cached(ignore=["runs"])(functools.wraps(orders)(lambda *args: orders(runs, *args)))
    assert [cached("ann"), cached("bob"), cached("ann")] == ["ann", "bob", "ann"]
    cached.invalidate("ann")
    assert cached("ann") == "ann" and runs == ["ann", "bob", "ann"]


def with_db(function):
    @functools.wraps(function)
    def call(*args, **kwargs):
        return function(object(), *args, **kwargs)

    return call


def with_db_for_user(function):
    @functools.wraps(function)
    def call(user=None):
        return function(object(), user)

    return call


def with_db_indirectly(function):
    return functools.wraps(function)(lambda *args: functools.partial(function, object())(*args))


def timed(function):
    @functools.wraps(function)
    def call(*args, **kwargs):
        return function(*args, **kwargs)

    return call


def orders_of(db, user=None):
    return user


@quick
@pytest.mark.parametrize("supply", [with_db, with_db_for_user, with_db_indirectly, lambda inner: timed(with_db(inner))])
def test_an_argument_of_the_caller_does_not_pass_for_a_supplied_and_ignored_one(cache, supply):
    orders = cache.cached(ignore=["db"])(supply(orders_of))
    assert [orders("ann"), orders("bob"), orders.lookup("ann").tier] == ["ann", "bob", "local"]


@quick
def test_tags_are_filled_with_the_arguments_of_the_caller(cache):
    orders = cache.cached(tags=["user:{user}"], ignore=["db"])(with_db(orders_of))
    assert [orders("ann"), orders.lookup(user="ann").tier] == ["ann", "local"]
    cache.invalidate_tag("user:ann")
    assert orders.lookup("ann").tier == "load"
    with pytest.raises(TypeError, match="'user' can't be part of a key"):
        orders(object())
    with pytest.raises(ValueError, match="a decorator supplies 'db'"):
        cache.cached(tags=["{db}"])(with_db(orders_of))


@quick
def test_a_decorator_that_supplies_nothing_changes_no_key(cache):
    plain, wrapped = (
        cache.cached(ignore=["db"], name="orders")(function) for function in (orders_of, timed(orders_of))
    )
    assert wrapped.key("primary") == wrapped.key(object()) == plain.key("replica")


@quick
def test_an_object_that_a_record_gains_later_counts(key):
    ann, bob = Service("a"), Service("a")
    ann.lock, bob.lock = Search("ann"), Search("bob")
    assert key(ann) != key(bob)
    assert key(holding(Service("a"), threading.Lock())) == key(Service("a"))
    for make in object, lambda: (letter for letter in "a"):
        first, other = make(), make()
        assert key(holding(Service("a"), first)) != key(holding(Service("a"), other))
    assert key(Scoped(object())) != key(Scoped(object()))


@quick
def test_enums_that_one_function_makes_differ_by_their_values(key):
    def plan(price):
        class Price(enum.Enum):
            PRO = price

        return Price.PRO

    assert key(plan(1)) == key(plan(1)) != key(plan(2))


@quick
def test_one_function_below_two_settings_of_a_decorator_has_two_results(cache):
    def using(db):
        return functools.wraps(db_of)(lambda: db_of(db))

    assert [cache.cached(using(db))() for db in ("eu", "us")] == ["eu", "us"]


def db_of(db):
    return db


def in_thread(function):
    @functools.wraps(function)
    async def call(*args, retries=3, **kwargs):
        return await asyncio.to_thread(function, object(), *args, **kwargs)

    return call


@quick
@pytest.mark.parametrize("options", [{}, {"retries": 2}])
def test_tags_work_above_a_decorator_that_calls_indirectly_or_has_keywords(cache, options):
    orders = cache.cached(tags=["user:{user}"], ignore=["db"])(in_thread(orders_of))

    async def tiers():
        before = [(await orders.lookup("ann", **options)).tier for _ in range(2)]
        await cache.ainvalidate_tag("user:ann")
        return [*before, (await orders.lookup("ann", **options)).tier]

    assert asyncio.run(tiers()) == ["load", "local", "load"]


@quick
def test_sync_to_async_makes_an_async_function(cache):
    orders = cache.cached(sync_to_async(db_of))

    async def ask():
        return await orders("eu"), (await orders.lookup("eu")).tier

    assert asyncio.run(ask()) == ("eu", "local") and inspect.iscoroutinefunction(orders)
