"""A cache with default options is transaction-aware, and leaves set values alone.

It does not store the result of a run that takes a lock.
"""
# ruff: noqa: F811

import contextvars

import pytest
from rig import output_of
from shop_functions import make_shop, shop  # noqa: F401

import peerage


@pytest.fixture
def cache(peers, label):
    return peers.cache(label, ttl="1h")


def price_of(shop, cache, kind):
    """Return two functions: a cached read of the first product's price, and the invalidation of that read."""
    if kind == "get_or_load":
        return lambda: cache.get_or_load("price", lambda: shop.read(1)), lambda: cache.delete("price")
    if kind == "cached_many":
        many = cache.cached_many(name="prices")(lambda pks: {pk: shop.read(pk) for pk in pks})
        return lambda: many([1])[1], lambda: many.invalidate([1])
    single = cache.cached(name="price", tags=["prices"])(lambda: shop.read(1))
    return single, {"tag": lambda: cache.invalidate_tag("prices"), "clear": cache.clear}.get(kind, single.invalidate)


@pytest.mark.quick
@pytest.mark.parametrize("kind", ["cached", "cached_many", "get_or_load"])
def test_rows_that_are_rolled_back_reach_nobody_else(shop, cache, kind):
    price, _ = price_of(shop, cache, kind)
    total = cache.cached(name="total")(lambda: price())
    with shop.transaction(commits=False):
        shop.change(1, 11)
        assert (total(), price(), shop.elsewhere(total), shop.elsewhere(price)) == (11, 11, 10, 10)
    assert (total(), price()) == (10, 10)


@pytest.mark.quick
@pytest.mark.parametrize("kind", ["cached", "cached_many", "get_or_load", "tag", "clear"])
@pytest.mark.parametrize("has_set_values", [False, True])
def test_an_invalidation_is_repeated_for_a_result_and_its_callers(shop, cache, kind, has_set_values):
    price, invalidate = price_of(shop, cache, kind)
    total = cache.cached(name="total")(lambda: price())
    has_set_values and cache.set("other", 1, tags=["other"])
    with shop.transaction():
        shop.change(1, 11)
        invalidate()
        assert (shop.elsewhere(total), total(), shop.elsewhere(total)) == (10, 11, 10)
        shop.change(1, 12)
        invalidate()
        assert (shop.elsewhere(total), total()) == (10, 12)
    assert shop.elsewhere(total) == total() == price() == 12


@pytest.mark.quick
@pytest.mark.parametrize("how", ["tag", "channel", "clear"])
@pytest.mark.parametrize("vary", [(), str])
def test_a_repeat_that_spares_set_values_reaches_the_results_of_loaders(shop, peers, label, how, vary):
    cache = peers.cache(label, vary=vary)
    cache.set("banner", "Sale", tags=["banners"])

    def price():
        return cache.get_or_load("price", lambda: peerage.Loaded(shop.read(1), tags=["prices"]), channel="prices")

    total = peers.cache("totals", vary=vary).cached(name="total")(lambda: price())
    with shop.transaction():
        shop.change(1, 11)
        cache.clear() if how == "clear" else getattr(cache, f"invalidate_{how}")("prices")
        cache.set("banner", "Sold out", tags=["banners"])
        assert shop.elsewhere(total) == 10
    assert (total(), price(), cache.get("banner")) == (11, 11, "Sold out")


@pytest.mark.quick
def test_the_hidden_tag_of_a_loader_takes_no_room_from_its_own(cache):
    cache.get_or_load("key", lambda: peerage.Loaded(1, tags=list("abcdefg")))
    assert cache.get("key") == 1


@pytest.mark.quick
def test_a_repeat_reaches_a_call_with_a_channel_and_vary(shop, peers, label):
    cache = peers.cache(label, vary=str)
    price = cache.cached(name="price", channel="shop")(lambda pk: shop.read(pk))
    cache.set("cart", "tea", channel="shop", tags=["carts"]), price(2)
    with shop.transaction():
        shop.change(1, 11)
        price.invalidate(1)
        assert shop.elsewhere(price, 1) == 10
    assert (price(1), price(2), cache.get("cart", channel="shop"), shop.runs) == (11, 20, "tea", [2, 1, 1])


@pytest.mark.quick
@pytest.mark.parametrize("how", ["delete", "delete_many", "tag", "channel", "clear"])
@pytest.mark.parametrize("commits", [True, False])
@pytest.mark.parametrize("vary", [(), str])
def test_a_value_that_is_set_after_an_invalidation_stays(shop, peers, label, how, commits, vary):
    cache = peers.cache(label, vary=vary)
    channel = "users" if how == "channel" else None
    with shop.transaction(commits):
        shop.sell()
        {
            "delete": lambda: cache.delete("user"),
            "delete_many": lambda: cache.delete_many(["user", "count"]),
            "tag": lambda: cache.invalidate_tag("users"),
            "channel": lambda: cache.invalidate_channel("users"),
            "clear": cache.clear,
        }[how]()
        cache.set("user", "new", tags=["users"], channel=channel)
        shop.elsewhere(lambda: cache.incr("count", initial=0))
    assert (cache.get("user", channel=channel), cache.get("count")) == ("new", 1)


@pytest.mark.quick
def test_a_commit_shares_no_result_of_one_tenant(shop, peers, cache):
    tenant = contextvars.ContextVar("tenant", default="north")
    name = peers.cache("tenants", vary=tenant.get).cached(name="name")(lambda: tenant.get())
    report = cache.cached(name="report", dependent=False)(lambda: (name(), shop.read(1)))
    with shop.transaction():
        shop.change(1, 11)
        assert report() == ("north", 11)
        tenant.set("south")
        assert report() == ("south", 11)
    assert shop.elsewhere(report) == ("north", 11)


@pytest.mark.parametrize("kind", ["cached", "cached_many", "get_or_load"])
@pytest.mark.parametrize("transactions", [None, False])
@pytest.mark.quick
def test_a_run_that_takes_a_lock_is_not_stored(shop, peers, kind, transactions, caplog):
    # SQLite has no row locks, so a user-defined SQL function stands in for PostgreSQL's lock function.
    cache, locks = peers.cache(transactions=transactions), []
    with shop.transaction():
        shop.sql("SELECT 1")
        shop.driver().create_function("pg_advisory_xact_lock", 1, locks.append)
        shop.read = lambda pk: shop.sql(f"SELECT pg_advisory_xact_lock({pk})")
        lock, _ = price_of(shop, cache, kind)
        outer = cache.cached(name="outer")(lambda: lock())
        outer(), outer(), lock()
    assert locks == [1, 1, 1] and "takes a database lock" in caplog.text


LATE_IMPORT = """
import sys, peerage
cache = peerage.cache()
assert "sqlalchemy" not in sys.modules and "peerage._databases.entry" not in sys.modules
import sqlalchemy as sa
assert type(sa.__loader__).__name__ == "SourceFileLoader"
with sa.create_engine("sqlite://").connect() as db:
    db.execute(sa.text("CREATE TABLE sale (id)")), db.commit()
    db.execute(sa.text("INSERT INTO sale VALUES (1)"))
    cache.get_or_load("without a query", int)
    count = lambda: cache.get_or_load("count", lambda: db.scalar(sa.text("SELECT count(*) FROM sale")))
    print(count(), db.rollback(), count())
"""


def test_the_library_may_be_imported_after_the_cache_is_made():
    assert output_of("-c", LATE_IMPORT).split() == ["1", "None", "0"]


@pytest.mark.quick
@pytest.mark.parametrize("kind", ["cached", "get_or_load", "tag", "clear"])
def test_a_transaction_that_bypasses_results_still_finds_set_values(shop, cache, kind):
    _, invalidate = price_of(shop, cache, kind)
    with shop.transaction():
        shop.change(1, 11)
        invalidate()
        assert cache.get_or_load("price", lambda: shop.read(1)) == 11
        cache.set_many({"price": 5, "motd": "Sold out"})
        assert (cache.get_or_load("price", int), cache.get_or_load("motd", str)) == (5, "Sold out")
