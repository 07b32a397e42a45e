"""Errors, rollbacks and threads within a transaction, for Django and for SQLAlchemy."""
# ruff: noqa: F811

import asyncio
import contextlib
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from asgiref.sync import async_to_sync
from rig import until
from shop_functions import KINDS, make_shop, outdated, reader, shop  # noqa: F401
from shops import FAILS_LATE

import peerage
from peerage._cache.loading import attempt
from peerage._databases.transactions.transaction import Transaction

# -- stale -------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("database", ["postgresql"])
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("writes", [True, False])
def test_stale_hides_a_failed_fetch_only_if_no_write_is_lost(make_shop, database, kind, writes):
    shop = make_shop(database)
    function = outdated(shop, kind, lambda: shop.stream(FAILS_LATE[database]))
    with pytest.raises(shop.Error) if writes else contextlib.nullcontext(), shop.transaction():
        writes and shop.sell()
        assert function() == "old"


@pytest.mark.parametrize("database", ["postgresql", "sqlite"])
def test_stale_hides_no_error_that_a_cursor_of_the_driver_has_met(make_shop, database):
    shop = make_shop(database)
    failing = "SELECT 1 / 0" if database == "postgresql" else "INSERT OR ROLLBACK INTO sale VALUES (1)"
    function = outdated(shop, "plain", lambda: shop.driver().execute(failing))
    with pytest.raises(Exception, match="by zero|UNIQUE"), shop.transaction():
        shop.sell()
        function()


@pytest.mark.parametrize("database", ["postgresql"])
def test_a_commit_after_an_unseen_error_shares_nothing(make_shop, database):
    shop = make_shop(database)
    with shop.transaction():
        shop.change(1, 11)
        assert shop.price(1) == 11
        with pytest.raises(Exception, match="by zero"):
            shop.driver().execute("SELECT 1 / 0")
    assert shop.elsewhere(shop.price, 1) == shop.read(1) == 10


def lose_to_a_later_commit(shop, run):
    """MariaDB answers with error 1020 and rolls back, while its drivers still say that they are in a transaction."""
    shop.elsewhere(shop.change, 2, 21)
    run("SELECT price FROM product ORDER BY id LOCK IN SHARE MODE")


def begin_to_write(shop):
    shop.sql("SET innodb_snapshot_isolation = ON")
    shop.sql("SELECT price FROM product")
    shop.change(1, 11)


@pytest.mark.parametrize("database", ["mariadb"])
@pytest.mark.parametrize("way", ["sql", "stream"])
@pytest.mark.parametrize("then", ["raises", "queries", "uses a savepoint"])
def test_stale_hides_no_error_after_which_mariadb_has_rolled_back(make_shop, database, way, then):
    shop = make_shop(database)

    def body():
        with contextlib.suppress(shop.Error):
            lose_to_a_later_commit(shop, getattr(shop, way))
        if then != "raises":  # that begins a new transaction
            with shop.transaction(commits=False) if then == "uses a savepoint" else contextlib.nullcontext():
                shop.read(1)
        raise LookupError

    function = outdated(shop, "plain", body)
    with pytest.raises(LookupError), shop.transaction(isolation="REPEATABLE READ"):
        begin_to_write(shop)
        function()


@pytest.mark.parametrize("database", ["mariadb"])
def test_a_result_goes_with_the_writes_that_mariadb_has_rolled_back(make_shop, database):
    shop = make_shop(database)
    with shop.transaction(isolation="REPEATABLE READ"):
        begin_to_write(shop)
        assert shop.price(1) == 11
        with pytest.raises(shop.Error, match="1020"):
            lose_to_a_later_commit(shop, shop.sql)
        assert shop.price(1) == 10
    assert shop.elsewhere(shop.price, 1) == 10


@pytest.mark.parametrize("database", ["mariadb"])
@pytest.mark.parametrize("way", ["sql", "stream"])
def test_stale_still_hides_an_error_that_mariadb_survives(make_shop, database, way):
    shop = make_shop(database)
    function = outdated(shop, "plain", lambda: getattr(shop, way)(FAILS_LATE[database]))
    with shop.transaction():
        shop.sell()
        assert function() == "old"
    assert shop.sql("SELECT COUNT(*) FROM sale") == 1


@pytest.mark.parametrize("database", ["mariadb"])
@pytest.mark.parametrize("scope", ["SESSION", ""])
def test_a_read_only_connection_refuses_the_write_after_a_refused_one(make_shop, database, scope):
    shop = make_shop(database)
    with shop.transaction():
        shop.sql(f"SET {scope} TRANSACTION READ ONLY")
        for _ in range(2):
            with pytest.raises(shop.Error, match="READ ONLY"):
                shop.sql("INSERT INTO sale VALUES (1)")
        shop.sql("SET SESSION TRANSACTION READ WRITE")
    assert shop.sql("SELECT COUNT(*) FROM sale") == 0


@pytest.mark.quick
def test_a_failed_statement_that_loses_nothing_leaves_the_call_its_old_result(shop):
    function = outdated(shop, "plain", lambda: shop.change_many((12, 2), (None, 3)))
    with shop.transaction():
        shop.sell()
        assert function() == "old"
    assert shop.sql("SELECT COUNT(*) FROM sale") == 1


# -- failed writes and rollbacks -----------------------------------------------------------------------------


@pytest.mark.parametrize("database", ["sqlite", "mariadb"])
@pytest.mark.parametrize("kind", KINDS)
def test_the_rows_of_a_failed_batch_reach_nobody_else(make_shop, database, kind):
    shop = make_shop(database)
    price = reader(shop, kind)
    with shop.transaction(commits=False):
        with pytest.raises(shop.Error):
            shop.change_many((11, 1), (None, 2))
        assert price(1) == 11
    assert shop.elsewhere(price, 1) == 10


@pytest.mark.parametrize("database", ["mariadb"])
def test_a_write_with_options_is_a_write(make_shop, database):
    shop = make_shop(database)
    with shop.transaction(commits=False):
        shop.sql("SET STATEMENT max_statement_time = 60 FOR UPDATE product SET price = 11")
        assert shop.price(1) == 11
    assert shop.price(1) == 10


@pytest.mark.parametrize("database", ["mariadb"])
@pytest.mark.parametrize("has_savepoint", [False, True])
def test_an_invalidation_is_repeated_after_an_unseen_commit_and_a_rollback(make_shop, database, has_savepoint):
    shop = make_shop(database)
    with contextlib.suppress(shop.Error), shop.transaction(commits=False):
        with shop.transaction(commits=False) if has_savepoint else contextlib.nullcontext():
            shop.change(1, 11)
            shop.price.invalidate(1)
            assert shop.elsewhere(shop.price, 1) == 10
            shop.sql("TRUNCATE sale")
    assert shop.elsewhere(shop.price, 1) == shop.read(1) == 11


@pytest.mark.parametrize("database", ["mariadb"])
def test_it_is_repeated_if_the_connection_is_closed_instead(make_shop, database):
    shop = make_shop(database)
    with contextlib.suppress(shop.Error), shop.transaction(commits=False):
        shop.change(1, 11)
        shop.price.invalidate(1)
        assert shop.elsewhere(shop.price, 1) == 10
        shop.sql("TRUNCATE sale")
        shop.session().invalidate() if hasattr(shop, "session") else shop.close()
    assert shop.elsewhere(shop.price, 1) == 11


@pytest.mark.quick
def test_the_rollback_of_a_reader_repeats_nothing(shop):
    with shop.transaction(commits=False):
        shop.read(2)
        shop.price.invalidate(1)
        shop.elsewhere(shop.price, 1)
    assert (shop.price(1), shop.runs) == (10, [2, 1])


# -- order -----------------------------------------------------------------------------------------------


@pytest.mark.quick
@pytest.mark.parametrize("by", ["call", "tag", "list"])
def test_a_reader_between_repeated_invalidations_leaves_no_old_total(shop, by, monkeypatch):
    from peerage._databases.transactions import invalidations

    price = reader(shop, "list" if by == "list" else "plain")
    total = shop.cached(name="total", tags=["basket"])(lambda: price(1) + price(2))
    delete = invalidations._delete
    monkeypatch.setattr(invalidations, "_delete", lambda *args: (delete(*args), shop.elsewhere(total)))
    with shop.transaction():
        for pk in 1, 2:
            shop.change(pk, 100)
            shop.invalidate_tag(f"product:{pk}") if by == "tag" else price.invalidate(pk)
            shop.invalidate_tag("basket") if by == "tag" else total.invalidate()
        assert shop.elsewhere(total) == 30
    assert total() == 200


@pytest.mark.quick
@pytest.mark.parametrize("kind", KINDS)
def test_a_refresh_after_a_write_runs_the_functions_that_it_calls(shop, kind):
    price = reader(shop, kind)
    total = shop.cached(name="total")(lambda: 3 * price(1))
    assert (total(), shop.price(2)) == (30, 20)
    with shop.transaction():
        shop.change(1, 11)
        assert (total.refresh(), total(), shop.elsewhere(total), shop.price.lookup(2).tier) == (33, 33, 30, "local")
        shop.price.refresh(1) if kind == "plain" else price.invalidate(1)
    assert total() == 33


committed = []


def committed_price():
    return committed[-1]


@pytest.mark.quick
def test_a_refresh_at_the_owner_does_not_outlive_the_commit(shop):
    function = peerage.cache("jobs", transactions=True).cached(name=shop.alias, at_owner=True)(committed_price)
    committed.append(10)
    with shop.transaction():
        shop.change(1, 11)
        function.refresh()
        committed.append(11)
    assert function() == 11


# -- threads and tasks -------------------------------------------------------------------------------------


@pytest.mark.quick
def test_a_task_s_invalidation_before_the_first_statement_is_repeated(shop):
    with shop.transaction():
        async_to_sync(shop.price.ainvalidate)(1)
        shop.change(1, 11)
        assert shop.elsewhere(shop.price, 1) == 10
    assert shop.elsewhere(shop.price, 1) == 11


@pytest.mark.quick
@pytest.mark.parametrize("make_shop", ["django"], indirect=True)
def test_a_thread_with_its_own_connection_keeps_its_hits_and_gets_no_held_result(shop):
    def in_thread(pk):
        def call():
            with contextlib.closing(shop):
                return shop.price(pk)

        return asyncio.run(asyncio.to_thread(call))

    shop.price(2)
    with shop.transaction():
        shop.change(1, 11)
        assert (shop.price(1), in_thread(1)) == (11, 10)
        shop.price.invalidate(3)
        assert [in_thread(2) for _ in range(3)] == [20] * 3
    assert shop.runs == [2, 1, 1]


@pytest.mark.parametrize("database", ["postgresql"])
def test_a_snapshot_begins_with_its_first_statement(make_shop, database):
    shop = make_shop(database)
    with shop.transaction():
        if not hasattr(shop, "session"):
            shop.elsewhere(lambda: (shop.change(1, 11), shop.price.invalidate(1)))
        shop.sql("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
        assert shop.price(1) == shop.elsewhere(shop.price, 1)
    assert shop.runs == [1]


@pytest.mark.parametrize("database", ["postgresql"])
@pytest.mark.parametrize("is_list", [False, True])
@pytest.mark.parametrize("queue_s", [3600, 0.3])
def test_writers_wait_for_a_commit_until_their_time_is_over(make_shop, database, is_list, queue_s, monkeypatch):
    """Each run ends when the test allows it. With time left, they go on one by one. Then they run concurrently."""
    monkeypatch.setattr(attempt, "QUEUE_S", queue_s)
    shop, allowed, may_commit = make_shop(database), threading.Semaphore(0), threading.Event()

    def report(pk):
        price = shop.read(pk)
        assert allowed.acquire(timeout=60)
        return price

    single = shop.cached(name="report")(report)
    many = shop.cached_many(name="reports")(lambda pks: {1: report(1)})

    def request(number):
        with contextlib.closing(shop), shop.transaction():
            shop.sql(f"INSERT INTO sale VALUES ({number})")
            found = many([1])[1] if is_list else single(1)
            assert may_commit.wait(60)
        return found

    def joined():
        return peerage.get_peers().stats()["loads_joined"]

    with ThreadPoolExecutor(8) as pool:
        before, requests = joined(), [pool.submit(request, number) for number in range(8)]
        try:
            until(lambda: joined() >= before + 7)
            for runs in 1, 2, 3, 4 if queue_s > 1 else 8:
                until(lambda: len(shop.runs) >= runs)
                if queue_s > 1:
                    time.sleep(0.05)
                    assert len(shop.runs) == runs
                if runs < (4 if queue_s > 1 else 3):
                    allowed.release()
        finally:
            may_commit.set()
            allowed.release(8)
        assert [request.result() for request in requests] == [10] * 8


# -- watching never fails ------------------------------------------------------------------------------------


@pytest.mark.quick
@pytest.mark.parametrize(
    "broken", ["note_statement", "note_error", "note_failed_statement", "read_status", "commit", "roll_back"]
)
def test_an_error_in_a_listener_skips_its_event(shop, broken, monkeypatch, caplog):
    kind = type(f"{shop.alias}Error", (RuntimeError,), {})

    def fail(*args, **kwargs):
        raise kind

    monkeypatch.setattr(Transaction, broken, fail)
    for commits, price in [(True, 11), (False, 12)] * 2:
        with shop.transaction(commits):
            shop.change(1, price)
            shop.price.invalidate(1)
            with pytest.raises(shop.Error):
                shop.sql("SELECT missing")
    assert shop.read(1) == 11
    assert 1 <= caplog.text.count(f"raised {kind.__name__}") == len({*caplog.messages})


# -- lists -------------------------------------------------------------------------------------------------


@pytest.mark.quick
@pytest.mark.parametrize("way", ["bypass", "invalidated", "verified", "unshared"])
def test_a_list_that_runs_uncached_keeps_to_its_limit(shop, way, monkeypatch):
    monkeypatch.setattr("peerage._cache.batches.batch.RUN_IDS_MAX", 4)
    monkeypatch.setattr("peerage._cache.batches.many.RUN_IDS_MAX", 4)
    sizes = []

    @shop.cached_many(name="squares")
    def squares(numbers):
        sizes.append(len(numbers))
        shop.sql("SELECT 1")
        return {number: peerage.Loaded(number**2, shared=way != "unshared") for number in numbers}

    squares(range(0, 11, 2))
    around = {"bypass": peerage.bypass, "invalidated": shop.transaction, "verified": peerage.testing.verify}
    with around.get(way, contextlib.nullcontext)():
        way == "invalidated" and squares.invalidate([1])
        assert squares(range(11)) == {number: number**2 for number in range(11)}
    assert (max(sizes), sum(sizes)) == (4, 6 + 11)
