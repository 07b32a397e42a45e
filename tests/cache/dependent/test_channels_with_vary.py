"""With `channel=` and `vary`, an invalidation or a refresh removes only that call's results, for all tenants."""

import asyncio
import contextvars

import pytest

pytestmark = pytest.mark.quick

tenant = contextvars.ContextVar("tenant", default="north")


def for_both(function, *arguments):
    def as_tenant(name):
        tenant.set(name)
        return function(*arguments)

    return [contextvars.copy_context().run(as_tenant, name) for name in ("north", "south")]


WAYS = {
    "invalidate": lambda cache, stock: stock.invalidate(1),
    "ainvalidate": lambda cache, stock: asyncio.run(stock.ainvalidate(1)),
    "refresh": lambda cache, stock: stock.refresh(1),
    "delete": lambda cache, stock: cache.delete(stock.key(1)),
}


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("options", [{}, {"version": 2}, {"tags": list("abcde")}, {"tags": list("abcdef")}])
def test_only_the_results_of_that_call_go(peers, way, options):
    cache, sessions, amounts, runs = peers.cache("shop", vary=tenant.get), peers.cache("sessions"), [0], []
    stock = cache.cached(name="stock", channel="shop", **options)(lambda pk: runs.append(pk) or amounts[-1])
    shown = cache.cached(name="shown")(lambda pk: stock(pk))
    cache.set("cart", "tea", channel="shop"), sessions.set("ann", 1, channel="shop")
    for_both(shown, 1), for_both(stock, 2), amounts.append(5), runs.clear()
    WAYS[way](cache, stock)
    assert (for_both(shown, 1), for_both(stock, 2), runs) == ([5, 5], [0, 0], [1, 1])
    assert (cache.get("cart", channel="shop"), sessions.get("ann", channel="shop")) == ("tea", 1)
    cache.invalidate_channel("shop")
    assert (for_both(stock, 2), sessions.get("ann", channel="shop")) == ([5, 5], None)


def test_an_invalidation_reaches_another_version(peers):
    cache, amounts = peers.cache("shop", vary=tenant.get), [0]
    old, new = (cache.cached(name="stock", channel="shop", version=each)(lambda pk: amounts[-1]) for each in (1, 2))
    for_both(old, 1), for_both(old, 2), amounts.append(5), new.invalidate(1)
    assert (for_both(old, 1), for_both(old, 2)) == ([5, 5], [0, 0])


def test_a_list_loses_only_the_named_ids(peers):
    cache, amounts = peers.cache("shop", vary=tenant.get), [0]
    stocks = cache.cached_many(name="stocks", channel="shop")(lambda pks: dict.fromkeys(pks, amounts[-1]))
    for_both(stocks, [1, 2]), amounts.append(5), stocks.invalidate([1])
    assert for_both(stocks, [1, 2]) == [{1: 5, 2: 0}] * 2
