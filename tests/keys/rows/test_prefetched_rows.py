"""The key of a prefetched row leaves out its sibling rows, until a run of the function has read them."""

import asyncio
import copy
import pickle

import pytest
import sqlalchemy as sa
import sqlalchemy_rows
from django.db import models
from django_rows import Product, Shop, django_rows, django_tables, unpickled  # noqa: F401
from sqlalchemy import orm

from peerage._databases.keys.prefetches import PREFETCHED
from peerage._databases.keys.versions import Version
from peerage.integrations.django import cached

pytestmark = pytest.mark.usefixtures("django_rows")


def new_shop(products):
    shop = Shop.objects.create()
    Product.objects.bulk_create(Product(shop=shop, price=price) for price in range(1, products + 1))
    return shop


def products_of(shop, **filters):
    prefetch = models.Prefetch("product_set", Product.objects.filter(**filters).order_by("pk"))
    return list(Shop.objects.prefetch_related(prefetch).get(pk=shop.pk).product_set.all())


def total(row):
    return sum(sibling.price for sibling in row.shop.product_set.all())


@pytest.mark.parametrize("of_django", [False, True])
def test_a_loop_warms_in_one_request_and_reads_no_siblings(cache, monkeypatch, caplog, of_django):
    shop, runs, read = new_shop(60), [], []

    @(cached(ttl="1h") if of_django else cache.cached)
    def gross(row):
        runs.append(row.pk)
        row.seen = True  # so the siblings differ from one call to the next
        return row.price * row.shop.rate

    assert list(map(gross, products_of(shop))) == list(range(1, 61))
    read_row = Version._read_row
    monkeypatch.setattr(Version, "_read_row", lambda *given: read.append(1) or read_row(*given))
    assert list(map(gross, products_of(shop))) == list(range(1, 61))
    assert (len(runs), len(read), caplog.messages) == (60, 2 * 60, [])


@pytest.mark.parametrize(
    "collection",
    [
        "row.shop.product_set.all()",
        "unpickled(row.shop).product_set.all()",
        "copy.copy(vars(row.shop)[PREFETCHED])['product_set']",
        "vars(row.shop)[PREFETCHED].get('product_set')",
        "vars(row.shop)[PREFETCHED].copy()['product_set']",
        "dict(vars(row.shop)[PREFETCHED])['product_set']",
        "next(iter(vars(row.shop)[PREFETCHED].values()))",
    ],
)
def test_a_function_that_reads_the_siblings_is_keyed_by_them(cache, collection):
    shop = new_shop(3)
    function = cache.cached(lambda row: sum(sibling.price for sibling in eval(collection, {**globals(), "row": row})))
    found = [function.lookup(products_of(shop, price__lte=most)[0])[:2] for most in (3, 2, 3, 2, 3)]
    assert found == [(6, "load"), (3, "load"), (6, "load"), (3, "local"), (6, "local")]


def test_only_some_runs_may_read_the_siblings(cache):
    shop, function = new_shop(3), cache.cached(lambda row: total(row) if row.price == 2 else 0)
    assert [list(map(function, products_of(shop, price__lte=most))) for most in (3, 2, 3)] == [
        [0, 6, 0],
        [0, 3],
        [0, 6, 0],
    ]


def test_the_hit_of_an_inner_function_opens_them_for_the_outer_one(cache):
    shop, inner = new_shop(3), cache.cached(total)
    outer = cache.cached(lambda rows: inner(rows[0]))
    for most in 3, 3, 2:
        inner(products_of(shop, price__lte=most)[0])
    assert [outer(products_of(shop, price__lte=most)[:1]) for most in (3, 2)] == [6, 3]


def test_a_key_that_was_written_before_another_run_opened_them_is_not_shared(cache):
    shop = new_shop(3)

    @cache.cached
    async def function(row):
        return total(row)

    async def main(rows):
        calls = list(map(function, rows))  # the keys are built here
        return [await call for call in calls]

    assert asyncio.run(main([products_of(shop, price__lte=most)[0] for most in (3, 2, 1)])) == [6, 3, 1]


def test_an_error_that_depends_on_the_siblings_is_not_shared(cache):
    shop, function = new_shop(3), cache.cached(negative_ttl="1h")(lambda row: 12 // (total(row) - 3))
    with pytest.raises(ZeroDivisionError):
        function(products_of(shop, price__lte=2)[0])
    assert function(products_of(shop)[0]) == 4


@pytest.mark.parametrize(("compute", "runs_expected"), [(lambda row: row.price, [3]), (total, [3, 2, 3])])
def test_lists_of_prefetched_rows(cache, compute, runs_expected):
    shop, runs = new_shop(3), []

    @cache.cached_many
    def function(rows):
        runs.append(len(rows))
        return {row: compute(row) for row in rows}

    for most in 3, 2, 3, 3:
        rows = products_of(shop, price__lte=most)
        assert function(rows) == {row: compute(row) for row in rows}
    assert runs == runs_expected


def test_a_watched_row_stays_an_ordinary_row(cache):
    shop, price = new_shop(2), cache.cached(lambda row: row.price)
    row = products_of(shop)[0]
    key = price.key(row.shop)
    price(row)
    collections = vars(row.shop)[PREFETCHED]
    assert price.key(row.shop) == key and type(copy.copy(collections)) is dict
    assert b"peerage" not in pickle.dumps(row)
    row.shop.product_set.add(Product.objects.create(price=10))
    assert total(row) == 13


def test_the_diagnosis_names_the_siblings_that_a_key_covers(cache, caplog):
    shop = new_shop(50)
    listed = Shop.objects.prefetch_related(models.Prefetch("product_set", to_attr="listed")).get(pk=shop.pk).listed
    cache.cached(name="listed")(lambda row: row.price)(listed[0])
    cache.cached_many(name="many")(lambda rows: dict.fromkeys(rows, 1))(listed[:2])
    opening = cache.cached(name="opening")(total)
    for row in products_of(shop)[:2]:
        opening(row)
    engine = sa.create_engine("sqlite://")
    sqlalchemy_rows.Base.metadata.create_all(engine)
    with orm.Session(engine) as db:
        db.add(parent := sqlalchemy_rows.Shop(products=[sqlalchemy_rows.Product() for _ in range(50)]))
        db.flush()
        cache.cached(name="parent")(lambda row: 1)(parent)
        cache.cached(name="child")(lambda row: 1)(parent.products[0])
    engine.dispose()
    places = [line.partition("covers all its siblings in ")[2].partition(",")[0] for line in caplog.messages]
    assert places == ["Shop.listed", "Shop.listed", f"Shop.{PREFETCHED}", "Shop.products"]
