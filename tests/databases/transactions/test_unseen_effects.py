"""Before a result is stored, its connections say whether they have written or locked in ways that peerage can't see."""
# ruff: noqa: F811

import asyncio
import contextlib
import inspect
import sqlite3
import types

import aiosqlite
import asyncpg
import psycopg
import psycopg2
import pytest
import sqlalchemy as sa
import sqlalchemy.orm
from psycopg.rows import scalar_row
from shop_functions import KINDS, make_shop, reader, shop  # noqa: F401
from shops import TABLES
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine

READ, CHANGE = "SELECT price FROM product WHERE id = 1", "UPDATE product SET price = 11 WHERE id = 1"
ROUTINE = "CREATE OR REPLACE FUNCTION {}() RETURNS integer LANGUAGE plpgsql AS $$BEGIN {}; RETURN 1; END$$"
RAISE, RESERVE = ROUTINE.format("raise_price", CHANGE), ROUTINE.format("reserve", "PERFORM 1 FROM product FOR UPDATE")

# -- below an ORM ------------------------------------------------------------------------------------------


@pytest.mark.parametrize("database", ["postgresql", "sqlite"])
@pytest.mark.parametrize("kind", KINDS)
def test_a_write_on_the_driver_s_cursor_reaches_nobody_after_a_rollback(make_shop, database, kind, caplog):
    shop = make_shop(database)
    price = reader(shop, kind)
    with shop.transaction(commits=False):
        assert price(2) == 20
        shop.driver().execute(CHANGE)
        assert (price(1), price(1), shop.elsewhere(price, 2)) == (11, 11, 20)
    assert (shop.elsewhere(price, 1), shop.runs.count(1), shop.runs.count(2)) == (10, 2, 1)
    assert "by statements that peerage can't see" in caplog.text


@pytest.mark.quick
@pytest.mark.parametrize("is_seen", [False, True])
@pytest.mark.parametrize("kind", [sa.orm.Session, sa.Engine.connect])
def test_a_function_that_reads_on_the_cursor_below_its_session_shares_no_uncommitted_row(
    tmp_path, peers, kind, is_seen
):
    engine = sa.create_engine(f"sqlite:///{tmp_path}/shop")
    with engine.begin() as db:
        list(map(db.exec_driver_sql, TABLES))

    def cursor_of(db):
        return (db.connection() if kind is sa.orm.Session else db).connection.cursor()

    price = peers.cache(ttl="1h").cached(name="price", ignore=["db"])(lambda db: cursor_of(db).execute(READ).fetchall())
    with kind(engine) as db:
        db.begin()
        db.execute(sa.text(CHANGE)) if is_seen else cursor_of(db).execute(CHANGE)
        assert price(db) == [(11,)]
    with kind(engine) as db:
        assert price(db) == [(10,)]
    engine.dispose()


def test_earlier_commits_of_a_connection_to_sqlite_cost_no_hit(shop):
    shop.change(1, 11)
    with shop.transaction(commits=False):
        assert shop.price(1) == shop.elsewhere(shop.price, 1) == 11
    assert shop.runs == [1]


@pytest.mark.parametrize("database", ["postgresql"])
def test_no_hit_skips_the_lock_of_a_routine(make_shop, database):
    shop = make_shop(database)
    shop.sql(RESERVE)
    reserve = shop.cached(name="reserve")(lambda pk: shop.sql("SELECT reserve()"))
    for pk in 1, 2, 2, 1:
        with shop.transaction():
            reserve(pk)
            assert (
                shop.elsewhere(shop.sql, "SELECT count(*) FROM (SELECT 1 FROM product FOR UPDATE SKIP LOCKED) f") == 0
            )


@pytest.mark.parametrize("database", ["postgresql"])
def test_a_seen_lock_withholds_no_result_and_hides_no_write(make_shop, database):
    shop = make_shop(database)
    with shop.transaction(commits=False):
        shop.sql(f"{READ} FOR UPDATE")
        assert (shop.price(2), shop.elsewhere(shop.price, 2), shop.runs) == (20, 20, [2])
        shop.driver().execute(CHANGE)
        assert shop.price(1) == 11
    assert shop.price(1) == 10


@pytest.mark.parametrize("database", ["postgresql"])
def test_a_kept_exception_is_judged_too(make_shop, database):
    shop = make_shop(database)
    shop.sql(RAISE)
    inverse = shop.cached(name="inverse", negative_ttl="1h")(lambda: 1 // (11 - shop.read(1)))
    with shop.transaction(commits=False):
        shop.sql("SELECT raise_price()")
        pytest.raises(ZeroDivisionError, inverse)
    assert inverse() == 1


def test_a_transaction_of_mariadb_is_not_asked(make_shop):
    shop = make_shop("mariadb")
    with shop.transaction(commits=False):
        assert shop.price(1) == shop.elsewhere(shop.price, 1) == 10
    assert shop.runs == [1]


@pytest.mark.parametrize("driver", ["asyncpg", "psycopg"])
@pytest.mark.parametrize("is_async", [True, False])
def test_an_async_session_is_asked(servers, peers, driver, is_async):
    engine = create_async_engine(f"postgresql+{driver}://postgres@127.0.0.1:{servers('postgresql').port}/postgres")
    cache, runs = peers.cache(ttl="1h"), []

    @cache.cached(ignore=["db"])
    async def awaited(db):
        return runs.append(1) or await db.scalar(sa.text(READ))

    @cache.cached(ignore=["db"])
    def plain(db):
        return runs.append(1) or db.scalar(sa.text(READ))

    async def request(*statements):
        async with AsyncSession(engine) as db:
            for statement in statements:
                await db.execute(sa.text(statement))
            return await (awaited(db) if is_async else db.run_sync(plain))

    async def main():
        async with engine.begin() as db:
            for statement in (*TABLES, RAISE):
                await db.execute(sa.text(statement))
        try:
            return [await request("SELECT raise_price()"), await request(), await request()]
        finally:
            await engine.dispose()

    assert (asyncio.run(main()), len(runs)) == ([11, 10, 10], 2)


@pytest.mark.parametrize("driver", ["asyncpg", "psycopg"])
@pytest.mark.parametrize("end", [AsyncSession.commit, AsyncSession.rollback, AsyncSession.close])
def test_another_task_may_end_a_session_that_the_function_only_holds(servers, peers, driver, end):
    engine = create_async_engine(f"postgresql+{driver}://postgres@127.0.0.1:{servers('postgresql').port}/postgres")
    has_run = asyncio.Event()

    @peers.cache(ttl="1h").cached(ignore=["db"])
    async def rate(db, key):
        return has_run.set() or 7

    async def other_task(db):
        await has_run.wait()
        await end(db)

    async def main():
        for key in range(2):  # the end begins during the probe, and then before it
            async with AsyncSession(engine) as db:
                await db.execute(sa.text("SELECT 1"))
                assert await asyncio.gather(other_task(db), rate(db, key)) == [None, 7]
        assert (await rate.lookup(AsyncSession(engine), 0)).tier == "local"
        await engine.dispose()

    asyncio.run(main())


@pytest.mark.parametrize("begin", ["engine", "connection", "session"])
def test_a_transaction_repeats_an_invalidation_from_before_its_first_statement(shop, peers, begin):
    engine = sa.create_engine(f"sqlite:///{shop.sql('SELECT file FROM pragma_database_list')}")
    price = peers.cache(ttl="1h").cached(name="price")(lambda: shop.read(1))
    with contextlib.ExitStack() as stack:
        stack.callback(engine.dispose)
        db = stack.enter_context(engine.begin() if begin == "engine" else engine.connect())
        begin != "engine" and stack.enter_context(db.begin())
        db.connection.cursor().execute(CHANGE)
        price.invalidate()
        if begin == "session":  # it joins the transaction
            stack.enter_context(sa.orm.Session(db)).execute(sa.text("SELECT 1"))
        assert shop.elsewhere(price) == 10
    assert price() == 11


# -- plain drivers -----------------------------------------------------------------------------------------

DRIVERS = {
    "sqlite3": lambda place: sqlite3.connect(place, isolation_level=None),
    "aiosqlite": lambda place: aiosqlite.connect(place, isolation_level=None),
    "psycopg": lambda place: psycopg.connect(place, autocommit=True, row_factory=scalar_row),
    "async psycopg": lambda place: psycopg.AsyncConnection.connect(place, autocommit=True),
    "psycopg2": psycopg2.connect,
    "asyncpg": asyncpg.connect,
}


async def done(result):
    return await result if inspect.isawaitable(result) else result


async def sql(db, text):
    """Run a statement on a connection of any driver, and return its first value."""
    if isinstance(db, asyncpg.Connection):
        return await db.fetchval(text)
    cursor = await done(db.cursor())
    await done(cursor.execute(text))
    row = await done(cursor.fetchone()) if cursor.description else None
    await done(cursor.close())
    return row[0] if isinstance(row, tuple) else row


@pytest.fixture(params=DRIVERS)
def connected(request, tmp_path):
    """connected(test) calls `await test(db)`."""
    if "sqlite" in request.param:
        place = tmp_path / "shop"
    else:
        place = f"postgresql://postgres@127.0.0.1:{request.getfixturevalue('servers')('postgresql').port}/postgres"

    async def main(test):
        db = await done(DRIVERS[request.param](place))
        try:
            if request.param == "psycopg2":
                db.autocommit = True
            for statement in TABLES:
                await sql(db, statement)
            await test(db)
        finally:
            await done(db.close())

    return lambda test: asyncio.run(main(test))


@pytest.mark.parametrize("how", ["argument", "attribute", "list", "loader", "outer"])
def test_the_uncommitted_rows_of_a_plain_driver_reach_nobody_else(connected, peers, how, caplog):
    cache, runs = peers.cache(ttl="1h"), []

    async def read(db):
        return runs.append(1) or await sql(db, READ)

    async def read_held(service):
        return await read(service.repository.db)

    async def read_many(pks, db):
        return {1: await read(db)}

    single, held = (cache.cached(ignore=[name])(each) for name, each in (("db", read), ("service", read_held)))
    many = cache.cached_many(ignore=["db"])(read_many)

    async def test(db):
        @cache.cached
        async def outer():
            return await single(db)

        async def price():
            if how == "list":
                return (await many([1], db))[1]
            return await {
                "argument": lambda: single(db),
                "attribute": lambda: held(types.SimpleNamespace(repository=types.SimpleNamespace(db=db))),
                "loader": lambda: cache.aget_or_load("price", lambda: read(db)),
                "outer": outer,
            }[how]()

        await sql(db, "BEGIN"), await sql(db, CHANGE)
        assert await price() == 11
        await sql(db, "ROLLBACK")
        assert [await price(), await price(), len(runs)] == [10, 10, 2]

    connected(test)
    assert "by statements that peerage can't see" in caplog.text


@pytest.mark.parametrize("connect", [psycopg.connect, psycopg2.connect])
def test_a_plain_driver_keeps_its_hits_until_it_locks(servers, peers, connect):
    runs = []

    @peers.cache(ttl="1h").cached(ignore=["cursor"])
    def query(cursor, text):
        runs.append(text)
        cursor.execute(text)
        return cursor.fetchone()[0]

    place = f"postgresql://postgres@127.0.0.1:{servers('postgresql').port}/postgres"
    with contextlib.closing(connect(place)) as db:
        db.cursor().execute(";".join(TABLES)), db.commit()
        for text in READ, READ, f"{READ} FOR UPDATE", f"{READ} FOR UPDATE":
            assert query(db.cursor(), text) == 10
            db.commit()
    assert runs == [READ, *[f"{READ} FOR UPDATE"] * 2]


@pytest.mark.parametrize("connect", [lambda _: sqlite3.connect(":memory:"), psycopg.connect, psycopg2.connect])
def test_a_connection_that_the_function_has_closed_is_not_asked(servers, peers, connect):
    cache, db = peers.cache(ttl="1h"), connect(f"postgresql://postgres@127.0.0.1:{servers('postgresql').port}/postgres")
    db.cursor().execute("SELECT 1")
    assert cache.get_or_load("key", lambda: db.close() or 1) == cache.get("key") == 1


@pytest.mark.parametrize("driver, run_count", [("asyncpg", 2), ("async psycopg", 1)])
def test_another_task_may_use_a_connection_that_the_function_only_holds(servers, peers, driver, run_count, caplog):
    has_run, runs = asyncio.Event(), []

    @peers.cache(ttl="1h").cached(ignore=["service"])
    async def rate(service):
        return runs.append(1) or has_run.set() or 7

    async def other_task(db):
        await has_run.wait()
        return await sql(db, "SELECT 1")

    async def main():
        db = await DRIVERS[driver](f"postgresql://postgres@127.0.0.1:{servers('postgresql').port}/postgres")
        service = types.SimpleNamespace(db=db)
        try:
            await sql(db, "BEGIN")
            assert await asyncio.gather(other_task(db), rate(service)) == [1, 7]
            await sql(db, "COMMIT")
            assert await rate(service) == await rate(service) == 7
        finally:
            await db.close()

    asyncio.run(main())
    assert (len(runs), "connection of asyncpg" in caplog.text) == (run_count, driver == "asyncpg")
