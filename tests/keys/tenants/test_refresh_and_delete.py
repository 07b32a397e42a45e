"""With `vary`, a refresh invalidates the results of all variants, and a delete spares other variants' set values."""

import asyncio
import contextlib
import threading
import time
from contextvars import ContextVar, copy_context

import pytest

pytestmark = pytest.mark.quick

tenant = ContextVar("tenant")


@pytest.fixture
def shop(peers):
    return peers.cache("shop", ttl=60, vary=tenant.get)


def as_each(function, *args):
    """Return what a function gives for the tenants north and south."""
    found = []
    for name in "north", "south":
        token = tenant.set(name)
        found.append(function(*args))
        tenant.reset(token)
    return found


@pytest.fixture
def as_north():
    token = tenant.set("north")
    yield
    tenant.reset(token)


@pytest.mark.parametrize("options", [{}, {"dependent": True}, {"channel": "c"}])
def test_a_refresh_outdates_all_variants_unless_it_fails(shop, as_north, options):
    prices = [10]
    price = shop.cached(**options)(lambda: prices[0])
    assert as_each(price) == [10, 10]
    prices.clear()
    with pytest.raises(IndexError):
        price.refresh()
    assert as_each(price) == [10, 10]
    prices.append(20)
    assert price.refresh() == 20
    assert [(hit.value, hit.tier) for hit in as_each(price.lookup)] == [(20, "local"), (20, "load")]


def test_an_async_refresh_runs_once_and_outdates_all_variants(shop, as_north):
    runs = []

    @shop.cached
    async def price():
        runs.append(1)
        return len(runs)

    assert as_each(lambda: asyncio.run(price())) == [1, 2]
    assert asyncio.run(price.refresh()) == 3
    assert as_each(lambda: asyncio.run(price())) == [3, 4]


@pytest.mark.parametrize("transactions", [None, False, True])
@pytest.mark.parametrize("invalidator", ["nobody", "the run", "another thread"])
def test_a_refresh_stores_no_result_that_was_invalidated_during_its_run(peers, as_north, transactions, invalidator):
    shop = peers.cache("shop", ttl=60, vary=tenant.get, transactions=transactions)

    @shop.cached(tags=["prices"])
    def price():
        if invalidator == "the run":
            shop.invalidate_tag("prices")
        elif invalidator == "another thread":
            editor = threading.Thread(target=copy_context().run, args=(shop.invalidate_tag, "prices"))
            editor.start()
            editor.join()
        return 10

    shop.invalidate_tag("prices")
    assert price.refresh() == 10
    assert shop.get(price.key()) == (10 if invalidator == "nobody" else None)


upstream = {}


@contextlib.contextmanager
def as_tenant(name):
    tenant.set(name)
    yield


def read_price():
    time.sleep(upstream["delay"])
    return upstream["price"]


async def aread_price():
    return await asyncio.to_thread(read_price)


@pytest.mark.parametrize("read", [read_price, aread_price])
def test_a_refresh_at_the_owner_that_outlasts_its_timeout_still_outdates_all_variants(shop, as_north, read):
    price = shop.cached(at_owner=True, around=as_tenant, timeout=0.5, stale=60)(read)
    finish = asyncio.run if read is aread_price else lambda result: result
    upstream.update(price=10, delay=0)
    assert as_each(lambda: finish(price())) == [10, 10]
    upstream.update(price=20, delay=0.6)
    assert finish(price.refresh()) == 20
    assert as_each(lambda: shop.get(price.key())) == [20, None]


@pytest.mark.parametrize(
    "delete",
    [
        lambda cache, key: cache.delete(key),
        lambda cache, key: cache.delete(cache.key(key)),
        lambda cache, key: cache.delete_many([key]),
        lambda cache, key: cache.delete_pattern(key[:2] + "*"),
        lambda cache, key: asyncio.run(cache.adelete(key)),
        lambda cache, key: asyncio.run(cache.adelete_many([key])),
        lambda cache, key: asyncio.run(cache.adelete_pattern(key[:2] + "*")),
    ],
)
def test_a_delete_removes_the_callers_set_value_and_the_results_of_all(shop, as_north, delete):
    as_each(shop.set, "cart", "full")
    as_each(shop.get_or_load, "price", lambda: 10)
    delete(shop, "cart"), delete(shop, "price")
    assert as_each(shop.get, "cart") == [None, "full"]
    assert as_each(shop.get_or_load, "price", lambda: 20) == [20, 20]


def test_a_delete_without_a_tenant_reaches_all(shop):
    as_each(shop.set, "cart", "full")
    shop.delete("cart")
    assert as_each(shop.get, "cart") == [None, None]
