"""The rules of docs/data/transactions-and-rows.md in one process, for Django and for SQLAlchemy."""
# ruff: noqa: F811

import asyncio
import contextlib
import time

import pytest
from asgiref.sync import async_to_sync, sync_to_async
from shop_functions import KINDS, make_shop, outdated, reader, shop  # noqa: F401

import peerage


def invalidate(shop, price, how):
    price.invalidate(1) if how == "call" else shop.invalidate_tag("product:1") if how == "tag" else shop.clear()


# -- invalidations ---------------------------------------------------------------------------------------


@pytest.mark.quick
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("how", ["call", "tag", "clear"])
def test_an_invalidation_is_repeated_after_the_commit(shop, kind, how):
    price = reader(shop, kind)
    assert price(1) == 10
    with shop.transaction():
        shop.change(1, 11)
        invalidate(shop, price, how)
        assert (shop.elsewhere(price, 1), price(1), shop.elsewhere(price, 1)) == (10, 11, 10)
    assert shop.elsewhere(price, 1) == price(1) == 11


@pytest.mark.quick
def test_it_is_repeated_with_the_keys_that_it_had_at_first(shop):
    total = shop.cached(name="total")(lambda pks: sum(map(shop.read, pks)))
    with shop.transaction():
        shop.change(1, 11)
        total.invalidate(pks := [1, 2])
        pks.clear()
        assert shop.elsewhere(total, [1, 2]) == 30
    assert total([1, 2]) == 31


@pytest.mark.quick
def test_after_an_invalidation_every_function_sees_the_transaction_s_rows(shop):
    assert (shop.price(2), shop.prices([2])) == (20, {2: 20})
    with shop.transaction(commits=False):
        shop.change(2, 21)
        shop.price.invalidate(1)
        assert (shop.price(2), shop.price.lookup(2).value, shop.prices([2])) == (21, 21, {2: 21})
        shop.change(2, 22)
        assert shop.price(2) == 22
        assert shop.elsewhere(shop.price.lookup, 2)[:2] == (20, "local")
    assert shop.price.lookup(2)[:2] == (20, "local")


@pytest.mark.quick
@pytest.mark.parametrize("is_list", [False, True])
def test_a_result_without_queries_is_remembered_until_it_is_invalidated(shop, is_list):
    asked = []

    def ask(country):
        asked.append(country)
        return peerage.Loaded(len(asked), tags=["taxes"])

    single = shop.cached(name="tax")(ask)
    many = shop.cached_many(name="taxes")(lambda countries: {country: ask(country) for country in countries})
    tax = (lambda: many(["cz"])["cz"]) if is_list else lambda: single("cz")
    with shop.transaction():
        for row in range(20):
            shop.sell()
            shop.invalidate_tag(f"sale:{row}")
            with shop.transaction(commits=row > 0):
                assert tax() == 1
        shop.invalidate_tag("taxes")
        assert tax() == tax() == 2


@pytest.mark.quick
@pytest.mark.parametrize("kind", ["plain", "list", "async", "outer", "dependent"])
def test_a_function_that_has_never_queried_is_bypassed_only_if_it_is_invalidated(shop, kind):
    logins = []

    def log_in(*_):
        logins.append(1)
        return len(logins)

    async def alog_in():
        return log_in()

    async def await_token():
        return await awaited()

    options = {"name": "token", "tags": ["tokens"]}
    if kind == "list":
        many = shop.cached_many(**options)(lambda pks: {1: log_in()})
        token = lambda: many([1])[1]  # noqa: E731
    elif kind == "async":
        awaited, token = shop.cached(**options)(alog_in), async_to_sync(await_token)
    elif kind == "plain":
        token = shop.cached(**options)(lambda: log_in())
    else:
        inner = shop.cached(name="inner")(lambda: "secret")
        token = shop.cached(**options, dependent=kind == "dependent" or None)(lambda: log_in(inner()))
    token()
    for price in 11, 12:
        with shop.transaction():
            shop.change(1, price)
            shop.price.invalidate(1)
            assert (token(), shop.price(1)) == (1, price)
    with shop.transaction():
        shop.sell()
        shop.invalidate_tag("tokens")
        assert (shop.elsewhere(token), token()) == (2, 3)


@pytest.mark.quick
@pytest.mark.parametrize("dependent", [None, True])
def test_a_function_that_has_never_queried_is_bypassed_with_an_inner_one_that_has(shop, dependent):
    middle = shop.cached(name="middle")(lambda: shop.price(2))
    doubled = shop.cached(name="doubled", dependent=dependent)(lambda: 2 * middle())
    assert (shop.price(2), doubled()) == (20, 40)
    with shop.transaction(commits=False):
        shop.change(2, 21)
        shop.price.invalidate(1)
        assert (doubled(), shop.elsewhere(doubled)) == (42, 40)


@pytest.mark.quick
def test_a_function_that_has_queried_once_is_bypassed(shop):
    price = shop.cached(name="rarely")(lambda pk: pk and shop.read(pk))
    assert (price(0), price(2), price(0)) == (0, 20, 0)
    with shop.transaction(commits=False):
        shop.change(2, 21)
        shop.price.invalidate(1)
        assert price(2) == 21


@pytest.mark.quick
def test_a_clear_lets_the_transaction_keep_its_later_results(shop):
    with shop.transaction():
        shop.clear()
        for _ in range(5):
            shop.sell()
            assert shop.price(1) == 10
    assert shop.runs == [1]


# -- held results ----------------------------------------------------------------------------------------


@pytest.mark.quick
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("commits", [True, False])
def test_a_result_is_shared_at_the_commit_or_dropped(shop, kind, commits):
    price = reader(shop, kind)
    with shop.transaction(commits):
        shop.change(1, 11)
        for _ in range(5):
            with contextlib.suppress(shop.Error), shop.transaction():
                assert price(1) == 11
                shop.sql("INSERT INTO product VALUES (1, 0)")
    assert (shop.elsewhere(price, 1), shop.runs.count(1)) == ((11, 1) if commits else (10, 2))
    assert peerage.get_peers().stats()["loads_failed"] == 0


@pytest.mark.quick
def test_a_savepoint_drops_only_what_has_read_its_writes(shop):
    with shop.transaction():
        shop.change(1, 11)
        shop.price(1)
        with shop.transaction(commits=False):
            shop.change(2, 21)
            assert shop.price(2) == 21
        assert shop.price(2) == 20
    assert [shop.elsewhere(shop.price, pk) for pk in (1, 2)] == [11, 20]
    assert shop.runs == [1, 2, 2]


@pytest.mark.quick
def test_a_function_that_calls_a_held_one_is_held_too(shop):
    doubled = shop.cached(name="doubled")(lambda: 2 * shop.price(1))
    with shop.transaction(commits=False):
        shop.change(1, 11)
        assert (shop.price(1), doubled()) == (11, 22)
    assert doubled() == 20


@pytest.mark.quick
def test_a_held_result_ends_when_another_request_invalidates_it(shop):
    with shop.transaction():
        shop.sell()
        shop.price(1)
        shop.elsewhere(shop.invalidate_tag, "product:1")
        shop.price(1)
    assert shop.runs == [1, 1]


@pytest.mark.quick
@pytest.mark.parametrize("commits", [True, False])
def test_further_entries_are_held_with_their_result(shop, commits):
    @shop.cached(name="sibling", channel="all")
    def sibling(pk):
        return peerage.Loaded(
            shop.read(1),
            also={
                sibling.key(other): shop.sql("SELECT price FROM product WHERE id = 1")
                for other in (1, 2, 3)
                if other != pk
            },
        )

    with shop.transaction(commits):
        shop.change(1, 11)
        assert [sibling(pk) for pk in (1, 2, 3)] == [11] * 3
    assert (shop.elsewhere(sibling, 3), len(shop.runs)) == ((11, 1) if commits else (10, 2))


@pytest.mark.quick
@pytest.mark.parametrize("is_list", [False, True])
@pytest.mark.parametrize("commits", [True, False])
def test_an_exception_for_negative_ttl_is_held(shop, commits, is_list):
    single = shop.cached(name="inverse", negative_ttl="1h")(lambda pk: 10 // shop.read(pk))
    many = shop.cached_many(name="inverses", negative_ttl="1h")(lambda pks: {1: 10 // shop.read(1)})
    inverse = (lambda: many([1])[1]) if is_list else lambda: single(1)
    with shop.transaction(commits):
        shop.change(1, 0)
        for _ in range(3):
            with pytest.raises(ZeroDivisionError):
                inverse()
    with pytest.raises(ZeroDivisionError) if commits else contextlib.nullcontext():
        assert shop.elsewhere(inverse) == 1
    assert len(shop.runs) == (1 if commits else 2)


@pytest.mark.quick
def test_a_refresh_runs_first_and_turns_the_cache_off_for_its_own_call_alone(shop):
    inverse = shop.cached(name="inverse")(lambda: 100 // shop.read(1))
    assert (inverse(), shop.price(2)) == (10, 20)
    with shop.transaction():
        shop.change(1, 0)
        with pytest.raises(ZeroDivisionError):
            inverse.refresh()
        assert shop.elsewhere(inverse.lookup)[:2] == (10, "local")
        shop.change(1, 5)
        assert (inverse.refresh(), shop.elsewhere(inverse), inverse(), inverse(), shop.price(2)) == (20, 10, 20, 20, 20)
        assert shop.runs == [1, 2, 1, 1, 1]
    assert shop.elsewhere(inverse) == 20


@pytest.mark.parametrize("database", ["postgresql"])
def test_two_transactions_that_refresh_a_count_leave_the_right_one(make_shop, database):
    shop = make_shop(database)
    count = shop.cached(name="count")(lambda: shop.sql("SELECT COUNT(*) FROM sale"))

    def sell(number):
        shop.sql(f"INSERT INTO sale VALUES ({number})")
        assert count.refresh() == 1

    with shop.transaction():
        sell(1)
        shop.elsewhere(shop.transaction()(sell), 2)
    assert count() == 2


@pytest.mark.quick
def test_a_cache_with_transactions_false_knows_no_transactions(shop):
    cache = peerage.cache("without transactions", transactions=False)
    with shop.transaction():
        shop.sell()
        cache.invalidate_tag("t")
        cache.set("new", 1, tags=["t"])
        assert (cache.get_or_load("count", lambda: shop.read(1)), cache.incr("count")) == (10, 11)
    assert cache.get("new") == 1


# -- stale -------------------------------------------------------------------------------------------------

FAILING = "SELECT missing FROM product"


@pytest.mark.parametrize("database", ["postgresql"])
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize(
    "write",
    [
        "INSERT INTO sale VALUES (1)",
        "/* note */ insert into sale values (1)",
        "WITH new AS (INSERT INTO sale VALUES (1) RETURNING id) SELECT id FROM new",
    ],
)
def test_stale_hides_no_error_that_loses_a_write(make_shop, database, kind, write):
    shop = make_shop(database)
    function = outdated(shop, kind, lambda: shop.sql(FAILING))
    with pytest.raises(shop.Error), shop.transaction():
        shop.sql(write)
        function()


@pytest.mark.parametrize(
    "database, before, has_savepoint",
    [
        ("sqlite", "INSERT INTO sale VALUES (1)", False),
        ("postgresql", "INSERT INTO sale VALUES (1)", True),
        ("postgresql", "WITH one AS (SELECT 1) SELECT * FROM one", False),
        ("postgresql", "/* note */ SELECT 1", False),
        ("postgresql", "WITH one AS (SELECT id FROM product FOR UPDATE) SELECT * FROM one", False),
    ],
)
def test_stale_still_hides_errors_that_lose_nothing(make_shop, database, before, has_savepoint):
    shop = make_shop(database)

    def fail():
        with shop.transaction() if has_savepoint else contextlib.nullcontext():
            shop.sql(FAILING)

    function = outdated(shop, "plain", fail)
    with shop.transaction():
        shop.sql(before)
        assert function() == "old"
    assert shop.sql("SELECT COUNT(*) FROM sale") == before.startswith("INSERT")


@pytest.mark.parametrize("database", ["postgresql"])
def test_stale_hides_the_failure_of_a_function_s_own_transaction(make_shop, database):
    shop = make_shop(database)
    function = outdated(shop, "plain", shop.transaction()(lambda: (shop.sell(), shop.sql(FAILING))))
    assert function() == "old"


@pytest.mark.quick
@pytest.mark.parametrize("queries", [True, False])
def test_after_an_invalidation_stale_hides_only_errors_without_a_query(shop, queries):
    rate = shop.cached(name="rate", ignore=["body"], ttl="1ms", stale="1h")(lambda body: body())
    rate(lambda: "old")
    time.sleep(0.02)
    with shop.transaction():
        shop.sell()
        shop.invalidate_tag("other")
        with pytest.raises(ZeroDivisionError) if queries else contextlib.nullcontext():
            assert rate(lambda: (queries and shop.read(1), 1 / 0)) == "old"


@pytest.mark.quick
def test_stale_hides_no_error_after_which_sqlite_has_rolled_back(shop):
    function = outdated(shop, "plain", lambda: shop.sql("INSERT OR ROLLBACK INTO sale VALUES (1)"))
    with pytest.raises(shop.Error), shop.transaction():
        shop.sell()
        function()


# -- snapshots ---------------------------------------------------------------------------------------------


@pytest.mark.parametrize("database", ["postgresql"])
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("how", ["call", "tag", "clear"])
def test_an_older_snapshot_stores_nothing(make_shop, database, kind, how):
    shop = make_shop(database)
    price = reader(shop, kind)

    def edit():
        shop.change(1, 11)
        invalidate(shop, price, how)

    with shop.transaction(isolation="REPEATABLE READ"):
        shop.sql("SELECT 1")
        shop.elsewhere(edit)
        assert [price(1) for _ in range(5)] == [10] * 5
    assert (price(1), shop.runs.count(1)) == (11, 2)


@pytest.mark.parametrize("database", ["postgresql"])
def test_the_isolation_level_may_come_from_the_server(make_shop, database):
    shop = make_shop(database, options=r"-c default_transaction_isolation=repeatable\ read")
    with shop.transaction():
        shop.sql("SELECT 1")
        shop.elsewhere(lambda: (shop.change(1, 11), shop.price.invalidate(1)))
        assert shop.price(1) == 10
    assert shop.price(1) == 11


@pytest.mark.parametrize("database", ["postgresql"])
@pytest.mark.parametrize("isolation, is_before", [("READ COMMITTED", False), ("REPEATABLE READ", True)])
def test_a_transaction_that_sees_the_new_row_stores_it(make_shop, database, isolation, is_before):
    shop = make_shop(database)
    for price in range(20):  # also within the same millisecond

        def edit():
            shop.change(1, price)
            shop.price.invalidate(1)

        is_before and edit()
        with shop.transaction(isolation=isolation):
            shop.sql("SELECT 1")
            is_before or shop.elsewhere(edit)
            assert shop.price(1) == shop.elsewhere(shop.price, 1) == price
    assert len(shop.runs) == 20


@pytest.mark.quick
def test_its_own_refreshes_do_not_outdate_a_snapshot(shop):
    price = shop.cached(name="spelt")(lambda pk, currency="eur": shop.read(pk))
    with shop.transaction():
        shop.sql("SELECT 1")
        with shop.transaction(commits=False):
            price.invalidate(1)
        price.refresh(1), price.refresh(1)
    assert (shop.elsewhere(price, 1), len(shop.runs)) == (10, 2)


@pytest.mark.quick
def test_a_cancelled_run_leaves_nothing_behind(shop):
    @shop.cached(name="cancelled")
    async def price():
        found = await sync_to_async(shop.read)(1)
        if found == 11:
            raise asyncio.CancelledError
        return found

    async def call():
        with contextlib.suppress(asyncio.CancelledError):
            return await price()

    with shop.transaction(commits=False):
        shop.change(1, 11)
        assert async_to_sync(call)() is None
    assert async_to_sync(call)() == 10
