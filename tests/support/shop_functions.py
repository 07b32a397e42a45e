"""Shops with cached functions, for the tests of transactions in one process."""

import time

import django_site  # noqa: F401
import pytest
from asgiref.sync import async_to_sync, sync_to_async
from django.utils import translation
from shops import SHOPS

import peerage
import peerage.testing

KINDS = "plain", "list", "async"


@pytest.fixture(params=SHOPS)
def make_shop(request, tmp_path):
    def make(database, **options):
        place = (
            {"file": tmp_path / "shop"}
            if database == "sqlite"
            else {"port": request.getfixturevalue("servers")(database).port, "database": database}
        )
        shop = SHOPS[request.param](**place, **options)
        request.addfinalizer(shop.dispose)
        shop.create()
        shop.price = shop.cached(name="price", ttl="1h", tags=["product:{pk}"])(lambda pk: shop.read(pk))
        shop.prices = shop.cached_many(name="prices", ttl="1h", tags=["product:{pks}"])(
            lambda pks: {pk: shop.read(pk) for pk in pks}
        )
        return shop

    peerage.testing.clean()
    translation.deactivate()  # an earlier request may have left a language, which is part of the keys
    return make


@pytest.fixture
def shop(make_shop):
    return make_shop("sqlite")


def awaited(shop, **options):
    """An async function, as a plain one."""

    @shop.cached(name="awaited", ttl="1h", tags=["product:{pk}"], **options)
    async def price(pk):
        return await sync_to_async(shop.read)(pk)

    async def call(pk):
        return await price(pk)

    async def invalidate(pk):
        await price.ainvalidate(pk)

    plain = async_to_sync(call)
    plain.invalidate = async_to_sync(invalidate)
    return plain


def reader(shop, kind):
    if kind == "async":
        return awaited(shop)
    if kind == "list":

        def one(pk):
            return shop.prices([pk, 3])[pk]

        one.invalidate = lambda pk: shop.prices.invalidate(iter([pk]))
        return one
    return shop.price


def outdated(shop, kind, body):
    """A function of a plain cache that has a stale result, and now runs `body`."""
    cache, bodies = peerage.cache("without transactions", ttl="1ms", stale="1h"), [lambda: "old"]
    if kind == "list":
        many = cache.cached_many(name="many")(lambda ids: {1: bodies[-1]()})
        function = lambda: many([1])[1]  # noqa: E731
    elif kind == "async":

        async def run():
            return await cache.aget_or_load("key", sync_to_async(bodies[-1]))

        function = async_to_sync(run)
    else:
        function = cache.cached(name="one")(lambda: bodies[-1]())
    function()
    bodies.append(body)
    time.sleep(0.02)
    return function
