"""A dependent result tracks an inner call that stores no entry, and an inner call whose function is defined late."""

import collections
import contextlib

import pytest
from rig import PATIENT_S, output_of

import peerage
import peerage.testing

KINDS = ["cached", "cached_many", "get_or_load"]


def inner_of(cache, kind, body, **options):
    """Return two functions: one calls `body` through the cache, and the other invalidates that call."""
    if kind == "get_or_load":
        return lambda: cache.get_or_load("inner", body, **options), lambda: cache.delete("inner")
    if kind == "cached":
        single = cache.cached(name="inner", **options)(lambda: body())
        return single, single.invalidate
    many = cache.cached_many(name="inner", **options)(lambda pks: {pk: body() for pk in pks})
    return lambda: many([1])[1], lambda: many.invalidate([1])


@pytest.mark.quick
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("price", [0, 1], ids=["raises", "returns"])
def test_a_call_that_bypasses_the_cache_is_followed(peers, kind, price):
    cache, prices, runs = peers.cache(ttl="1h"), [price], []
    inner, invalidate = inner_of(cache, kind, lambda: 6 // prices[0])

    @cache.cached(name="outer", dependent=True)
    def outer():
        runs.append(1)
        with peerage.bypass(), contextlib.suppress(ZeroDivisionError):
            return inner()

    outer(), outer()
    prices[0] = 2
    invalidate()
    assert [outer(), outer(), len(runs)] == [3, 3, 2]


@pytest.mark.quick
@pytest.mark.parametrize("kind", KINDS)
def test_an_inner_result_with_too_many_tags_is_not_outlived(peers, kind, caplog):
    cache, prices = peers.cache(ttl="1h"), [1]
    inner, _ = inner_of(cache, kind, lambda: peerage.Loaded(prices[0], tags=list("abcdefgh")))
    outer = cache.cached(name="outer", dependent=True)(lambda pk: inner())
    assert [outer(1), outer(2)] == [1, 1]  # the second call finds a note that the inner result is not shared
    prices[0] = 2
    cache.invalidate_tag("h")
    assert [outer(1), outer(2)] == [2, 2] and "whose tags it can't track" in caplog.text


@pytest.mark.quick
@pytest.mark.parametrize("kind", ["cached", "cached_many"])
def test_an_inner_call_without_a_key_is_not_outlived(peers, kind, caplog):
    cache, prices = peers.cache(ttl="1h"), [1]
    inner = getattr(cache, kind)(name="inner", tags=["prices"])(lambda pks, rebates: {1: prices[0]})
    outer = cache.cached(name="outer", dependent=True)(lambda: inner([1], collections.defaultdict(lambda: 0))[1])
    assert outer() == 1
    prices[0] = 2
    cache.invalidate_tag("prices")
    assert outer() == 2 and "that has no key" in caplog.text


UNSHARED_TABLES = """
import sys, peerage, sqlalchemy
from peerage.integrations.sqlalchemy import watch_tables

engine, cache, runs = sqlalchemy.create_engine(sys.argv[1]), peerage.cache(ttl="1h"), []
watch_tables(engine)

def execute(statement):
    with engine.begin() as connection:
        result = connection.execute(sqlalchemy.text(statement))
        return result.scalar() if result.returns_rows else None

@cache.cached(tables=True)
def unshared():
    price = execute("SELECT price FROM product")
    return lambda: price

@cache.cached(**{sys.argv[2]: True})
def outer(pk):
    runs.append(pk)
    return unshared()()

execute("CREATE TABLE product AS SELECT 1 AS price")
print(outer(1), outer(2), outer(2), len(runs))
execute("UPDATE product SET price = 2")
print(outer(1), outer(2))
"""


@pytest.mark.parametrize(("option", "runs"), [("dependent", 3), ("tables", 2)])
def test_the_tables_of_an_unshared_inner_result_are_not_outlived(option, runs, tmp_path):
    assert output_of("-c", UNSHARED_TABLES, f"sqlite:///{tmp_path}/shop.db", option) == f"1 1 1 {runs}\n2 2\n"


@pytest.mark.quick
def test_a_loader_follows_the_code_of_a_function_that_it_imports():
    def total(peers, version):
        def load():
            return peers.cache("low").cached(name="price", version=version)(lambda: version)()

        return peers.cache("high").get_or_load("total", load, dependent=True)

    with peerage.testing.fleet(2, timeout=PATIENT_S) as (old, new):
        assert [total(old, 1), total(new, 2), total(old, 1), total(new, 2)] == [1, 2, 1, 2]


PER_CALL_TABLES = """
import sys, peerage, sqlalchemy
from peerage.integrations.sqlalchemy import watch_tables

engine, cache = sqlalchemy.create_engine(sys.argv[1]), peerage.cache(ttl="1h")
watch_tables(engine)

def price(db, **options):
    return cache.get_or_load("price", lambda: db.scalar(sqlalchemy.text("SELECT price FROM product")), **options)

with engine.begin() as db:
    db.execute(sqlalchemy.text("CREATE TABLE product AS SELECT 1 AS price"))
with engine.begin() as db:
    print(price(db, tables=True))
with engine.begin() as db:
    db.execute(sqlalchemy.text("UPDATE product SET price = 2"))
    print(price(db, tables=True), price(db, tables=True, dependent=False))
"""


def test_a_loader_with_tables_sees_the_writes_of_its_transaction(tmp_path):
    assert output_of("-c", PER_CALL_TABLES, f"sqlite:///{tmp_path}/shop.db") == "1\n2 2\n"
