"""A record gets another key when the application changes what it holds, and keeps its key when it is merely used."""

import asyncio
import dataclasses
import functools
import io
import sqlite3
import tempfile
import threading

import aiohttp
import attrs
import httpx
import jinja2
import markdown_it
import numpy
import pandas
import pydantic
import pytest
import redis
import requests
import sqlalchemy.orm
from django.utils.functional import cached_property as django_property
from werkzeug.utils import cached_property as werkzeug_property

pytestmark = pytest.mark.quick

CONTEXT = {"visitor": "ann"}


@pytest.fixture
def key(cache):
    return cache.cached(lambda record: None).key


def record_with(getter, kind="dataclass", lazy=functools.cached_property):
    members = {"__annotations__": {"text": str}, "text": "a b", "memo": lazy(getter), "__qualname__": "<made>.Record"}
    if kind == "pydantic":
        return type("Record", (pydantic.BaseModel,), members)
    return {"dataclass": dataclasses.dataclass, "attrs": attrs.define}[kind](type("Record", (), members))


KINDS = [
    ("dataclass", functools.cached_property),
    ("dataclass", django_property),
    ("dataclass", werkzeug_property),
    ("attrs", functools.cached_property),
    ("pydantic", functools.cached_property),
]


def used(record):
    assert record.memo is not None
    return record


@pytest.mark.parametrize("kind, lazy", KINDS)
def test_a_cached_property_counts_once_it_differs_from_what_the_fields_give(key, kind, lazy):
    def memo(self):
        return [word.upper() for word in self.text.split()]

    make = record_with(memo, kind, lazy)
    assigned, changed, emptied, outdated = make(), make(), make(), used(make(text="c"))
    assigned.memo, emptied.memo, outdated.text = ["x"], None, "a b"
    changed.memo.append("y")
    assert key(make()) == key(used(make()))
    assert len(set(map(key, (make(), assigned, changed, emptied, outdated)))) == 5


@pytest.mark.parametrize("kind, lazy", KINDS)
def test_a_cached_property_from_the_context_counts_and_never_runs_for_a_key(key, kind, lazy, monkeypatch):
    runs = []

    def memo(self):
        runs.append(1)
        return CONTEXT["visitor"]

    make = record_with(memo, kind, lazy)
    ann, again = used(make()), used(make())
    monkeypatch.setitem(CONTEXT, "visitor", "bob")
    assert key(make()) != key(ann) == key(again) != key(used(make()))
    assert len(runs) == 3


def test_the_check_of_a_getter_changes_nothing(key):
    record = used(record_with(lambda self: self.text.pop())(text=[1, 2, 3]))
    assert key(record) == key(record) and record.text == [1, 2]


@pytest.mark.parametrize("load", [threading.Lock, httpx.Client, requests.Session, markdown_it.MarkdownIt])
def test_a_cached_property_may_make_a_tool(key, load):
    make = record_with(lambda self: load())
    assert key(used(make())) == key(used(make()))


@pytest.mark.slow
@pytest.mark.parametrize(
    "load",
    [
        lambda: [{"id": number, "owner": "ann"} for number in range(50_000)],
        lambda: numpy.zeros(1 << 20),
        lambda: ["x" * (40 << 20)],
        lambda: [Policy() for _ in range(2000)],
    ],
)
def test_much_data_in_a_cached_property_counts(key, load):
    make = record_with(lambda self: load())
    changed = make()
    changed.memo[0] = 7
    assert key(used(make())) == key(used(make())) != key(changed)


@pytest.mark.slow
@pytest.mark.parametrize("load", [lambda: [0] * (1 << 25), lambda: [bytes(1 << 20)] * 5000, lambda: (n for n in "a")])
def test_a_cached_property_that_can_not_be_read_shares_no_key(key, load):
    record = used(record_with(lambda self: load())())
    assert key(record) != key(record)


def test_the_data_beside_a_tool_counts_in_a_cached_property(key):
    make = record_with(lambda self: {"db": [requests.Session(), threading.Lock()], "shop": "a"})
    changed, hidden = make(), make()
    changed.memo["shop"], hidden.memo["rows"] = "b", iter([])
    assert key(changed) != key(used(make())) == key(used(make())) != key(hidden) != key(make())


def test_slow_hits_are_reported(key, caplog):
    table = dataclasses.make_dataclass("SlowTable", [])()
    table.rows = numpy.zeros(100)
    assert key(table) and not caplog.records
    table.rows = numpy.zeros(1 << 20)
    assert key(table) and "a SlowTable holds much data beside its fields" in caplog.text


@dataclasses.dataclass
class Repository:
    @functools.cached_property
    def db(self):
        return requests.Session()

    def using(self, db):
        self.db = db
        return self


def test_a_cached_property_that_a_method_assigns_is_an_ordinary_attribute(key):
    first, other = sqlalchemy.orm.Session(), sqlalchemy.orm.Session()
    assert key(Repository().using(first)) == key(Repository().using(first)) != key(Repository().using(other))


class Policy:
    @functools.cached_property
    def limit(self):
        return 10


@dataclasses.dataclass
class Holder:
    given: dataclasses.InitVar[object]

    def __post_init__(self, given):
        self.held = given


def test_a_cached_property_of_a_held_object_counts(key):
    read, assigned = Policy(), Policy()
    assigned.limit = read.limit + 1
    assert key(Holder(Policy())) == key(Holder(read)) != key(Holder(assigned))


def test_cached_properties_may_form_a_cycle(key):
    make = record_with(lambda self: None)
    first, other, third = make(), make(text="other"), make(text="third")
    first.memo, other.memo = other, first
    before = key(first)
    other.memo = third
    assert before != key(first)


@dataclasses.dataclass
class Api:
    def __post_init__(self):
        self.session, self.client, self.pages = requests.Session(), httpx.AsyncClient(), jinja2.Environment()
        self.body = io.BytesIO()


@dataclasses.dataclass
class LazyApi:
    session = functools.cached_property(lambda self: requests.Session())
    client = functools.cached_property(lambda self: httpx.AsyncClient())
    pages = functools.cached_property(lambda self: jinja2.Environment())
    body = functools.cached_property(lambda self: io.BytesIO())


CHANGES = [
    lambda api, name: api.session.headers.update(Authorization=name),
    lambda api, name: api.session.cookies.set("session", name),
    lambda api, name: api.session.params.update(user=name),
    lambda api, name: setattr(api.session, "auth", requests.auth.HTTPBasicAuth(name, "secret")),
    lambda api, name: api.client.headers.update({"X-Tenant": name}),
    lambda api, name: api.client.cookies.set("session", name),
    lambda api, name: setattr(api.client, "auth", (name, "secret")),
    lambda api, name: setattr(api.client, "base_url", f"http://{name}.test"),
    lambda api, name: api.pages.globals.update(visitor=name),
    lambda api, name: setattr(api.pages, "loader", jinja2.DictLoader({"page": name})),
    lambda api, name: api.body.write(name.encode()),
]


@pytest.mark.parametrize("make", [Api, LazyApi])
@pytest.mark.parametrize("change", CHANGES)
def test_what_is_set_on_a_helper_counts(key, make, change):
    records = make(), make(), make()
    for record, name in zip(records, ("ann", "ann", "bob"), strict=True):
        change(record, name)
    assert key(make()) != key(records[0]) == key(records[1]) != key(records[2])


class ShopSession(requests.Session):
    def __init__(self, shop):
        super().__init__()
        self.shop = shop


@dataclasses.dataclass
class Shop:
    def __post_init__(self):
        self.http, self.markdown, self.dice = ShopSession("a"), markdown_it.MarkdownIt(), numpy.random.default_rng(1)
        self.upload, self.text = tempfile.SpooledTemporaryFile(), tempfile.SpooledTemporaryFile(mode="w+")
        self.db, self.body = sqlite3.connect(":memory:", check_same_thread=False), io.BytesIO(bytes(2 << 20))
        self.db.execute("create table orders (item)")

    def __del__(self):
        self.upload.close(), self.text.close(), self.db.close()


@pytest.mark.parametrize(
    "change, counts",
    [
        (lambda shop: setattr(shop.http, "shop", "b"), True),
        (lambda shop: shop.http.cookies.set("login", "ann"), True),
        (lambda shop: shop.http.cookies.set("AWSALB", "1"), False),
        (lambda shop: shop.dice.random(), True),
        (lambda shop: shop.markdown.options.update(html=False), True),
        (lambda shop: shop.markdown.render("*a*"), False),
        (lambda shop: shop.upload.write(b"ann"), True),
        (lambda shop: shop.text.write("ann"), True),
        (lambda shop: shop.upload.rollover(), True),
        (lambda shop: shop.body.write(b"ann"), True),
        (lambda shop: shop.db.execute("insert into orders values (1)"), True),
        (lambda shop: shop.db.execute("select * from orders"), False),
    ],
)
def test_a_change_of_a_helper_counts_but_not_its_use(key, change, counts):
    shop = Shop()
    assert key(shop) == key(Shop())
    change(shop)
    assert (key(shop) == key(shop) != key(Shop())) is counts


def test_a_template_counts_with_its_filters(key):
    def page(money):
        environment = jinja2.Environment()
        environment.filters["money"] = money
        return Holder(environment.from_string("{{ 5 | money }}"))

    assert key(page(abs)) == key(page(abs)) != key(page(str))


def test_what_is_set_on_a_caller_s_client_counts(key):
    record = Holder(requests.Session())
    before = key(record)
    record.held.headers["Authorization"] = "ann"
    assert before != key(record) == key(record)


def test_the_credentials_of_another_client_count(key):
    @dataclasses.dataclass
    class Store:
        def __post_init__(self):
            self.link = redis.Connection()

    ann, bob = Store(), Store()
    ann.link.username, bob.link.username = "ann", "bob"
    assert key(Store()) == key(Store()) != key(ann) != key(bob)


def test_a_record_with_the_name_of_a_tool_is_data(key):
    make, client = record_with(lambda self: None), dataclasses.make_dataclass("Client", ["number"])
    first, other = make(), make()
    first.memo, other.memo = client(1), client(2)
    assert key(first) != key(other)


def test_what_is_set_on_a_session_of_aiohttp_counts(key):
    async def keys():
        async with aiohttp.ClientSession() as session:
            record = Holder(session)
            found = [key(record), key(record)]
            session.headers["Authorization"] = "ann"
            found.append(key(record))
            session.cookie_jar.update_cookies({"session": "ann"})
            return [*found, key(record)]

    assert len(set(asyncio.run(keys()))) == 3


@pytest.mark.parametrize(
    "make, change",
    [
        (lambda: numpy.zeros(1 << 20), lambda numbers: numbers.put(7, 1)),
        (lambda: [numpy.arange(1 << 20)], lambda arrays: arrays[0][::-1].sort()),
        (
            lambda: pandas.DataFrame({"a": range(200_000), "b": "x"}),
            lambda frame: frame.replace("x", "y", inplace=True),
        ),
        (lambda: io.BytesIO(bytes(2 << 20)), lambda file: file.getbuffer().__setitem__(7, 1)),
    ],
)
def test_large_data_counts_by_its_contents(key, make, change):
    changed = Holder(make())
    assert key(changed) == key(Holder(make()))
    change(changed.held)
    assert key(changed) != key(Holder(make()))
