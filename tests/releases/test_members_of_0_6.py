"""Programs of 0.6.0 that mock, decorate or patch cached members, or return partly loaded rows, print the same today."""

import json

import pytest
from rig.releases import PRESENT, V0_6
from test_programs_of_0_6 import ROWS, printed

SHOP = """
import functools, inspect, peerage, typeguard
from unittest import mock

cache = peerage.cache("shop", ttl=60)

class Shop:
    def __cache_key__(self):
        return 1

    @cache.cached
    def price(root, product):
        print("runs")

    @cache.cached
    @property
    def size(self) -> int:
        print("runs")
        return 3

shop = Shop()
"""
AUTOSPEC = SHOP + """
with mock.patch("__main__.shop", autospec=True):
    shop.price(7)
    print(shop.price.assert_called_once_with(7), shop.price.assert_called_once_with(product=7))
"""
TRACER = SHOP + """
def trace(function):
    return functools.wraps(function)(lambda *args: function(*args))

for name, member in list(vars(Shop).items()):
    if inspect.isfunction(member) and not name.startswith("_"):
        setattr(Shop, name, trace(member))
print(shop.price(7), shop.price(7), shop.price.invalidate(7).existed, shop.price(7))
"""
TYPEGUARD = SHOP + """
typeguard.typechecked(Shop)
print(shop.size, shop.size, Shop.size.invalidate(shop).existed, shop.size)
"""
PATCHED_SUBCLASS = """
import asyncio, django
from unittest import mock
from django.conf import settings

settings.configure(CACHES={"default": {"BACKEND": "__main__.Logged"}})
django.setup()
from django.core.cache import caches
from peerage.integrations.django import PeerageCache

class Logged(PeerageCache):
    def get(self, key, default=None, version=None):
        return super().get(key, default, version)

cache = caches["default"]
for target in Logged, cache:
    for name in "get", "get_many", "get_or_set", "incr", "aget", "aget_many", "aget_or_set", "aincr":
        with mock.patch.object(target, name, return_value=5) as double:
            answer = getattr(cache, name)("k")
            print(asyncio.run(answer) if name.startswith("a") else answer, double.mock_calls)
"""
PARTIAL_ROW = ROWS + """
@cache.cached(ignore=["own"])
def by_sql(own):
    print("runs")
    return own.scalar(sa.select(User).from_statement(sa.text("SELECT id, name FROM user")))

for _ in range(3):
    with orm.Session(engine) as own:
        print(by_sql(own).name)
"""
UNUSED_DEPENDENCY = """
import fastapi, threading, peerage

@peerage.cache("routes", ttl=60).cached(early=10, at_owner=True, ignore=["user"], name="route")
def route(user=fastapi.Depends(list)):
    return threading.current_thread().name

print(route(user="ann"))
"""
PROGRAMS = {"autospec": AUTOSPEC, "tracer": TRACER, "typeguard": TYPEGUARD, "patched_subclass": PATCHED_SUBCLASS,
            "partial_row": PARTIAL_ROW, "unused_dependency": UNUSED_DEPENDENCY}


@pytest.mark.timeout(600)
def test_each_program_prints_what_it_did_on_0_6(tmp_path):
    (file := tmp_path / "programs.json").write_text(json.dumps(PROGRAMS))
    old, new = printed(V0_6, file), printed(PRESENT, file)
    assert list(old) == list(PROGRAMS) and all(old.values())
    assert new == old
