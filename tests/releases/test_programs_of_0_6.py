"""Programs that 0.6.0 served rightly give the same answers, and run their functions as often."""

import json

import pytest
from rig import output_of
from rig.releases import PRESENT, V0_6, python

SUBCLASSES = """
import asyncio, json, logging, django
from django.conf import settings

logging.disable()
NAMES = "Json", "Near", "Jitter", "OnlyKeywords", "Pausable", "Lower"
settings.configure(CACHES={name: {"BACKEND": f"__main__.{name}", "LOCATION": name} for name in NAMES})
django.setup()
from django.core.cache import caches
from peerage.integrations.django import PeerageCache

class Json(PeerageCache):
    def get(self, key, default=None, version=None):
        found = super().get(key, None, version)
        return default if found is None else json.loads(found)

    def set(self, key, value, *args, **kwargs):
        return super().set(key, json.dumps(value), *args, **kwargs)

class Near(PeerageCache):
    near = {}

    def get(self, key, default=None, version=None):
        if key not in self.near:
            self.near[key] = super().get(key, default, version)
        return self.near[key]

class Jitter(PeerageCache):
    def set(self, key, value, timeout=300, version=None):
        return super().set(key, value, timeout + 5, version)

class OnlyKeywords(PeerageCache):
    def get(self, key, **options):
        return super().get(key, **options)

class Pausable(PeerageCache):
    def get(self, key, default=None, version=None):
        return default if super().get("paused") else super().get(key, default, version)

class Lower(PeerageCache):
    def get(self, key, *args, **kwargs):
        return super().get(key.lower(), *args, **kwargs)

    def set(self, key, *args, **kwargs):
        return super().set(key.lower(), *args, **kwargs)

def make():
    print("runs")
    return "123"

for cache in map(caches.__getitem__, NAMES):
    print([cache.get_or_set("Sync", make) for _ in range(2)])
    print([asyncio.run(cache.aget_or_set("Async", make)) for _ in range(2)])
    print(cache.set_many({"many": 1}, None), cache.get_many(["many"]), cache.add("used", 1), cache.incr("used"))
    print(asyncio.run(cache.aadd("added", 1)), asyncio.run(cache.aget("added")))
"""
PARTIAL_SUBCLASSES = """
import asyncio, logging, django
from django.conf import settings

logging.disable()
NAMES = {"default": "Metered", "lower": "Lower", "silent": "Silent"}
settings.configure(CACHES={alias: {"BACKEND": f"__main__.{name}", "LOCATION": name} for alias, name in NAMES.items()})
django.setup()
from django.core.cache import caches
from peerage.integrations.django import PeerageCache, cached

class Metered(PeerageCache):
    def get(self, key, *args, **kwargs):
        print("get", key)
        return super().get(key, *args, **kwargs)

class Lower(PeerageCache):
    def get(self, key, *args, **kwargs):
        return super().get(key.lower(), *args, **kwargs)

    def set(self, key, *args, **kwargs):
        return super().set(key.lower(), *args, **kwargs)

class Silent(PeerageCache):
    def set(self, *args, **kwargs):
        super().set(*args, **kwargs)

    def delete(self, key, version=None):
        super().delete(key, version)

@cached
def price():
    print("runs")

price(), price()
lower, silent = caches["lower"], caches["silent"]
print(lower.add("Visits", 1), lower.incr("Visits"), asyncio.run(lower.adecr("Visits")))
print(lower.incr("Visits", ignore_key_check=True), lower.incr_version("Visits"), lower.get("Visits", version=2))
print(silent.set_many(dict.fromkeys("abcd", 1)), silent.delete_many(["a", "b", "missing"]))
for call in silent.adelete("c"), silent.adelete("c"), silent.adelete_many(["d"]), lower.aset("k", 1):
    print(asyncio.run(call))
"""
BUSY_THREAD = """
import asyncio, contextvars, hashlib, logging, sys, threading, django, peerage
from asgiref.sync import sync_to_async
from django.conf import settings

language = contextvars.ContextVar("language", default="en")
RELEASE, LONGEST = "r7", 200

def hashed(key, prefix, version=1):
    whole = ":".join([RELEASE, prefix, str(version), language.get(), key])
    return whole if len(whole) <= LONGEST else hashlib.sha256(whole.encode()).hexdigest()

settings.configure(CACHES={"default": {"BACKEND": "peerage.integrations.django.PeerageCache", "KEY_FUNCTION": hashed}})
django.setup()
from django.core.cache import cache
from peerage.integrations.django import cached

async def greet():
    print("runs")

functions = cached(greet), peerage.cache("greetings", vary=lambda: language.get()).cached(greet)

async def main():
    is_free = threading.Event()
    query = asyncio.ensure_future(sync_to_async(is_free.wait)())
    await asyncio.sleep(0)
    await cache.aset("k", 1)
    print(await cache.aget("k"), [await function() for function in functions * 2])
    is_free.set()
    await query

logging.getLogger("peerage").addHandler(logging.StreamHandler(sys.stdout))      # a wait is logged
asyncio.run(main())
"""
ROWS = """
import asyncio, logging, peerage, sqlalchemy as sa, sqlmodel
from sqlalchemy import orm

logging.disable()
cache, engine = peerage.cache("rows", ttl=60, pickle=True), sa.create_engine("sqlite://")

class Hero(sqlmodel.SQLModel, table=True):
    id: int = sqlmodel.Field(primary_key=True)
    name: str = "ann"

class User(orm.declarative_base()):
    __tablename__ = "user"
    id, name, visits = sa.Column(sa.Integer, primary_key=True), sa.Column(sa.String), sa.Column(sa.Integer)
    seen = sa.Column(sa.DateTime, onupdate=sa.func.now())

Hero.metadata.create_all(engine), User.metadata.create_all(engine)
db = orm.Session(engine, expire_on_commit=False)
db.add_all([hero := Hero(id=1), User(id=1, name="ann", visits=0)]), db.commit()
"""
RETURNED_ROWS = ROWS + """
@cache.cached
def by_sql():
    with orm.Session(engine) as own:
        return own.scalar(sa.select(User).from_statement(sa.text("SELECT id, name FROM user")))

@cache.cached
def updated():
    with orm.Session(engine, expire_on_commit=False) as own:
        (user := own.get(User, 1)).visits += 1
        own.commit()
        return user

@cache.cached
def stripped():
    user = db.get(User, 1)
    user.name = user.name.strip()
    return user

print([(function().name, function.lookup().tier) for function in (by_sql, updated, stripped)])
"""
REFRESH = ROWS + """
stock, steps = [1], []
cache = peerage.cache("stock", ttl=60, **CACHE)

@cache.cached(**FUNCTION)
def count(hero):
    print("runs")
    found = stock[0]
    while steps:
        steps.pop()()
    return found

@cache.cached
async def acount(hero):
    return count.__wrapped__(hero)

def fail():
    raise OSError

def sell():
    stock[0] += 1
    count.invalidate(hero)

print(count(hero), asyncio.run(acount(hero)))
stock[0] = 2
steps.append(fail)
try:
    count.refresh(hero)
except OSError:
    print("a failed refresh leaves", count(hero))
steps.append(lambda: print("during a refresh", cache.get(count.key(hero))))
print(count.refresh(hero), count(hero), asyncio.run(acount.refresh(hero)), asyncio.run(acount(hero)))
steps.append(sell)
print("an invalidation during a refresh counts", count.refresh(hero), count(hero))
count.invalidate(hero), count(copy := Hero(id=1))
stock[0] = 7
print("a refresh reaches the row's copy", count.refresh(hero), cache.get(count.key(copy), 7))
"""
CLASS_DECORATOR = """
import functools, peerage

class Shop:
    @peerage.cache("shop", ttl=60).cached
    @staticmethod
    def tax(price):
        print("runs")
        return price // 5

def traced(function):
    return functools.wraps(function)(lambda *args: function(*args))

for name, member in list(vars(Shop).items()):
    if isinstance(member, (staticmethod, classmethod)):
        setattr(Shop, name, type(member)(traced(member.__func__)))
print(Shop.tax(10), Shop().tax(10), Shop.tax.invalidate(10).existed, Shop.tax(10))
"""
TRACED_METHODS = """
import functools, inspect, peerage

cache = peerage.cache("traced", ttl=60)

def traced(members):
    def wrap(function):
        return functools.wraps(function)(lambda *args: function(*args))

    return {name: classmethod(wrap(member.__func__)) if isinstance(member, classmethod)
            else wrap(member) if inspect.isfunction(member) else member
            for name, member in members.items() if not name.startswith("_")}

def by_decorator(cls):
    for name, member in traced(vars(cls)).items():
        setattr(cls, name, member)
    return cls

def by_metaclass(name, bases, members):
    return type(name, bases, members | traced(members))

for decorator, metaclass in (by_decorator, type), (lambda cls: cls, by_metaclass):
    @decorator
    class Shop(metaclass=metaclass):
        @cache.cached(ignore=["self"])
        def price(self, pk):
            print("runs")

        @cache.cached_many(ignore=["self"])
        def prices(self, ids):
            return dict.fromkeys(ids, print("runs"))

        @cache.cached(ignore=["cls"])
        @classmethod
        def tax(cls, pk):
            print("runs")

    for method, argument in (Shop().price, 7), (Shop().prices, [7]), (Shop.tax, 7):
        print(method(argument), method(argument), bool(method.invalidate(argument)), method(argument))
"""
PICKLED_BY_VALUE = """
import io, pickle, types, peerage

@peerage.cache("pickled", ttl=60).cached
def price():
    print("runs")

class ByValue(pickle.Pickler):
    def reducer_override(self, value):
        return (str, (value.__name__,)) if isinstance(value, types.FunctionType) else NotImplemented

ByValue(file := io.BytesIO()).dump(price)
print(pickle.loads(file.getvalue()) is price)
"""
PROXY_DEFAULT = """
import contextvars, logging, peerage
from werkzeug.local import LocalProxy

logging.disable()
stock, current = [1], contextvars.ContextVar("region")

@peerage.cache("shop", ttl=60).cached
def count(pk, region=LocalProxy(current)):
    return stock[0]

def in_region(name, function):
    return contextvars.Context().run(lambda: current.set(name) and function(7))

for invalidate in lambda: count.invalidate(7), lambda: in_region("south", count.invalidate):
    in_region("north", count)
    stock[0] += 1
    invalidate()
    print(in_region("north", count))
"""
APPLICATION_DEFAULT = """
import flask, logging, peerage

logging.disable()

@peerage.cache("sites", ttl=60).cached
def title(pk, app=flask.current_app):
    print("runs")
    return app.config["TITLE"]

(site := flask.Flask("site")).config["TITLE"] = "Bakery"
for forget in list, list, lambda: title.invalidate(7), list:
    forget()
    with site.test_request_context():
        print(title(7))
"""
ROWS_WITHOUT_A_SESSION = ROWS + """
import pickle

@cache.cached
def name(hero):
    print("runs")
    return hero.name

db.expunge(hero)
print(name(hero), name(Hero(id=1, name="ann")), name(pickle.loads(pickle.dumps(hero))), name(Hero(id=1, name="bob")))
"""
PROGRAMS = {"application_default": APPLICATION_DEFAULT, "rows_without_a_session": ROWS_WITHOUT_A_SESSION,
            "traced_methods": TRACED_METHODS, "pickled_by_value": PICKLED_BY_VALUE,
            "proxy_default": PROXY_DEFAULT, "partial_subclasses": PARTIAL_SUBCLASSES, "busy_thread": BUSY_THREAD,
            "subclasses": SUBCLASSES, "returned_rows": RETURNED_ROWS, "class_decorator": CLASS_DECORATOR,
            "refresh": "CACHE = FUNCTION = {}" + REFRESH,
            "refresh_with_vary_and_tags": "CACHE, FUNCTION = {'vary': str}, {'tags': ['{hero.id}']}" + REFRESH,
            "refresh_in_a_channel": "CACHE, FUNCTION = {'transactions': True}, {'channel': 'all'}" + REFRESH}

# One process for each release imports the slow libraries, and gives each program a child of its own.
RUNNER = """
import json, os, sys
import django.db.models, django.http, flask, sqlalchemy.orm, sqlmodel

for name, program in json.load(open(sys.argv[1])).items():
    print("program", name, flush=True)
    if not os.fork():
        exec(compile(program, name, "exec"))
        sys.exit()
    assert os.wait()[1] == 0, name
"""


def printed(release, file):
    parts = output_of(*python(release, RUNNER)[1:], file, timeout=280).split("program ")[1:]
    return dict(part.split("\n", 1) for part in parts)


@pytest.mark.timeout(600)
def test_each_program_prints_what_it_did_on_0_6(tmp_path):
    (file := tmp_path / "programs.json").write_text(json.dumps(PROGRAMS))
    old, new = printed(V0_6, file), printed(PRESENT, file)
    assert list(old) == list(PROGRAMS) and all(old.values())
    for name in PROGRAMS:
        assert new[name] == old[name], name
