"""Several sessions in one thread, many unflushed rows, AUTOCOMMIT, and libraries that can't be watched."""

import contextlib
import gc
import subprocess
import sys
import time
import types
import weakref
from concurrent.futures import ThreadPoolExecutor

import pytest
import sqlalchemy as sa
from rig.environment import clean_environment
from shops import AlchemyShop
from sqlalchemy.dialects.sqlite.pysqlite import SQLiteDialect_pysqlite
from sqlalchemy.orm import Session

import peerage
import peerage.testing
from peerage._databases.sqlalchemy import sessions

CHANGE = sa.text("UPDATE product SET price = price + 1 WHERE id = 1")
QUERY = sa.text("SELECT price FROM product WHERE id = 1")


@pytest.fixture
def make_shop(request, tmp_path):
    def make(database="sqlite"):
        place = (
            {"file": tmp_path / "shop"}
            if database == "sqlite"
            else {"port": request.getfixturevalue("servers")(database).port, "database": database}
        )
        shop = AlchemyShop(**place)
        request.addfinalizer(shop.dispose)
        if database == "sqlite":
            shop.engine.raw_connection().driver_connection.execute("PRAGMA journal_mode = WAL")
        shop.create()
        shop.price = shop.cached(name="price", ignore=["db"])(lambda db: shop.runs.append(1) or db.scalar(QUERY))
        shop.others = lambda function=shop.price: shop.elsewhere(lambda: function(shop.session()))

        def engine_with(**options):
            request.addfinalizer((engine := sa.create_engine(shop.engine.url, **options)).dispose)
            return engine

        shop.engine_with = engine_with
        return shop

    peerage.testing.clean()
    return make


@pytest.fixture
def shop(make_shop):
    return make_shop()


# -- several sessions --------------------------------------------------------------------------------------


class Service:
    __slots__ = ("repository",)

    def __init__(self, db):
        self.repository = types.SimpleNamespace(db=db)


def given_as(shop, way):
    """A function of a session, which reaches its cached function in this way."""
    if way == "attribute":
        method = shop.cached(name="method", ignore=["self"])(lambda self: shop.price.__wrapped__(self.repository.db))
        return lambda db: method(Service(db))
    if way == "list":
        many = shop.cached_many(name="many", ignore=["db"])(lambda pks, db: {1: shop.price.__wrapped__(db)})
        return lambda db: many([1], db=db)[1]
    if way == "closure":
        return lambda db: shop.cache.get_or_load("price", lambda: shop.price.__wrapped__(db))
    return shop.price if way == "argument" else lambda db: shop.price(db.connection())


@pytest.mark.quick
@pytest.mark.parametrize("way", ["argument", "connection", "attribute", "list", "closure"])
def test_a_held_result_goes_only_to_calls_with_its_session(shop, way):
    price = given_as(shop, way)
    with Session(shop.engine) as writer, Session(shop.engine) as reader:
        writer.execute(CHANGE)
        assert (price(writer), price(writer), len(shop.runs)) == (11, 11, 1)
        assert price(reader) == 10


@pytest.mark.quick
def test_another_session_gets_no_unflushed_change(shop):
    price = shop.cached(name="get", ignore=["db"])(lambda db: db.get(shop.Product, 1).price)
    with Session(shop.engine) as writer, Session(shop.engine) as reader:
        product = writer.get(shop.Product, 1)
        product.price = 11
        assert (price(writer), price(reader)) == (11, 10)


@pytest.mark.parametrize("database", ["postgresql"])
@pytest.mark.parametrize("opened", [sa.Engine.connect, Session])
@pytest.mark.parametrize("writes_in_pool", [True, False])
def test_the_rules_hold_for_statements_that_a_pool_s_thread_sends(make_shop, database, opened, writes_in_pool):
    shop = make_shop(database)
    with opened(shop.engine) as db, ThreadPoolExecutor(1) as pool:

        def scalar(db, query):
            return pool.submit(db.scalar, query).result()

        price = shop.cached(name="pooled", ignore=["db", "query"])(scalar)
        banner = shop.cached(name="banner", ignore=["db", "query"], ttl="1ms", stale="1h")(scalar)
        banner(db, QUERY)
        time.sleep(0.02)
        db.rollback()
        pool.submit(db.execute, CHANGE).result() if writes_in_pool else db.execute(CHANGE)
        assert (price(db, QUERY), shop.others(lambda other: price(other, QUERY))) == (11, 10)
        with pytest.raises(sa.exc.DataError):
            banner(db, sa.text("SELECT 1 / 0"))


@pytest.mark.quick
def test_a_second_bind_keeps_its_hits(shop):
    second = {"bind": shop.engine}
    price = shop.cached(name="second", ignore=["db"], acknowledge=["database"])(
        lambda db: shop.runs.append(1) or db.scalar(QUERY, bind_arguments=second)
    )
    first = sa.create_engine("sqlite://")
    with Session(first) as db, db.begin():
        db.execute(sa.text("SELECT 1"))
        db.execute(CHANGE, bind_arguments=second)
        assert [price(db) for _ in range(3)] == [11] * 3
    assert (shop.others(lambda _: price(Session(first))), len(shop.runs)) == (11, 1)


@pytest.mark.quick
@pytest.mark.parametrize("invalidates", [True, False])
def test_a_dropped_session_frees_its_connection(shop, invalidates):
    engine, constant = shop.engine_with(), shop.cached(name="constant", ignore=["db"])(lambda db: 1)
    db = Session(engine)
    db.execute(CHANGE)
    db.add(shop.Product(id=4, price=40))
    invalidates and shop.price.invalidate(None)
    constant(db)
    dropped = weakref.ref(db)
    del db
    gc.collect()
    assert (dropped(), engine.pool.checkedout()) == (None, 0)


# -- many unflushed rows ---------------------------------------------------------------------------------------


@pytest.mark.quick
def test_a_loop_that_adds_rows_looks_at_few_of_them(shop, monkeypatch):
    looks, look = [], sessions._modified
    monkeypatch.setattr(sessions, "_modified", lambda row: looks.append(row) or look(row))
    added = Session.new
    monkeypatch.setattr(Session, "new", property(lambda db: looks.extend(copy := added.fget(db)) or copy))
    double = shop.cached(name="double")(lambda number: shop.runs.append(number) or 2 * number)
    with Session(shop.engine) as db, db.begin():
        for pk in range(4, 304):
            db.add(shop.Product(id=pk, price=double(pk // 2)))
        assert len(looks) < 300
    assert shop.runs == list(range(2, 152))


@pytest.mark.quick
@pytest.mark.parametrize("others", ["added", "changed"])
@pytest.mark.parametrize("way", ["get", "nested", "query"])
def test_an_undone_change_beside_many_rows_reaches_nobody(shop, others, way):
    with Session(shop.engine, autoflush=False) as db:
        inner = shop.cached(name="inner")(
            lambda: (db.query(shop.Product).filter_by(id=1).one() if way == "query" else db.get(shop.Product, 1)).price
        )
        price = shop.cached(name="outer")(lambda: inner()) if way == "nested" else inner
        db.add_all(rows := [shop.Product(id=pk, price=0) for pk in range(4, 30)])
        if others == "changed":
            db.flush()
            for row in rows:
                row.price = 1
        product = db.get(shop.Product, 1)
        product.price = 11
        assert inner() == price() == 11
        db.refresh(product)
        assert price() == 10
        db.commit()
        assert price() == 10


@pytest.mark.quick
@pytest.mark.parametrize("others", ["added", "changed"])
def test_a_run_that_uses_no_session_is_shared_beside_many_rows(shop, others):
    rate = shop.cached(name="rate")(lambda: shop.runs.append(1) or 19)
    with Session(shop.engine) as db, db.begin():
        db.add_all(rows := [shop.Product(id=pk, price=0) for pk in range(4, 30)])
        if others == "changed":
            db.flush()
            for row in rows:
                row.price = 1
        rate()
    assert (rate(), shop.runs) == (19, [1])


@pytest.mark.quick
def test_a_query_beside_many_added_rows_runs_once(shop):
    with Session(shop.engine, autoflush=False) as db:
        db.add_all(shop.Product(id=pk, price=0) for pk in range(4, 30))
        assert ([shop.price(db) for _ in range(3)], shop.runs) == ([10] * 3, [1])


@pytest.mark.quick
def test_stale_leaves_the_added_rows_that_its_function_has_flushed(shop):
    cache = peerage.cache("without transactions", ttl="1ms", stale="1h")
    function = cache.cached(name=f"{shop.alias}.banner", ignore=["body"])(lambda body: body())
    function(lambda: "old")
    time.sleep(0.02)
    with Session(shop.engine) as db, db.begin():
        db.add(shop.Product(id=4, price=40))
        assert function(lambda: db.query(shop.Product).filter(sa.text("missing")).all()) == "old"
    assert shop.read(4) == 40


# -- AUTOCOMMIT and isolation levels -----------------------------------------------------------------------------


def autocommitting(shop, how):
    if how == "option":
        return shop.engine_with().execution_options(isolation_level="AUTOCOMMIT")
    if how == "engine":
        return shop.engine_with(isolation_level="AUTOCOMMIT")
    engine = shop.engine_with()
    sa.event.listen(engine, "connect", lambda driver, _: engine.dialect.set_isolation_level(driver, "AUTOCOMMIT"))
    return engine


@pytest.mark.parametrize("database", ["sqlite", "postgresql", "mariadb"])
@pytest.mark.parametrize("how", ["option", "engine", "event"])
@pytest.mark.parametrize("opened", [sa.Engine.connect, Session])
def test_autocommit_has_no_transaction(make_shop, database, how, opened):
    shop = make_shop(database)
    with opened(autocommitting(shop, how)) as db:
        for price in 11, 12:
            db.execute(CHANGE)
            shop.price.invalidate(db) if price == 11 else shop.elsewhere(shop.price.invalidate, None)
            assert [shop.price(db), shop.price(db), shop.others()] == [price] * 3
    assert len(shop.runs) == 2


@pytest.mark.parametrize("database", ["sqlite", "postgresql", "mariadb"])
@pytest.mark.parametrize("opened", [sa.Engine.connect, Session])
def test_autocommit_has_one_from_a_begin_to_a_commit(make_shop, database, opened):
    shop = make_shop(database)
    with opened(autocommitting(shop, "engine")) as db:
        for price in 11, 12:
            db.execute(sa.text("BEGIN"))
            db.execute(CHANGE)
            shop.price.invalidate(db)
            assert (shop.price(db), shop.others()) == (price, price - 1)
            db.execute(sa.text("COMMIT"))
            assert (shop.others(), shop.price.lookup(db)[:2]) == (price, (price, "local"))


@pytest.mark.quick
def test_with_autocommit_an_invalidation_before_its_write_is_repeated_at_the_commit(shop):
    with autocommitting(shop, "engine").begin() as db:
        db.execute(QUERY)
        shop.price.invalidate(db)
        assert shop.others() == 10
        db.execute(CHANGE)
    assert shop.others() == 11


@pytest.mark.parametrize("database", ["postgresql"])
@pytest.mark.parametrize("how", ["attribute", "statement", "earlier transaction"])
def test_an_isolation_level_that_sqlalchemy_does_not_know_counts(make_shop, database, how):
    shop = make_shop(database)
    engine, raising = shop.engine_with(), "SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL REPEATABLE READ"
    if how == "earlier transaction":
        with engine.begin() as db:
            shop.price(db)
            db.exec_driver_sql(raising)
    else:

        @sa.event.listens_for(engine, "connect")
        def raise_level(driver, _):
            setattr(driver, "isolation_level", 3) if how == "attribute" else (driver.execute(raising), driver.commit())

    with Session(engine) as db:
        db.execute(QUERY)
        shop.elsewhere(lambda: (shop.change(1, 11), shop.price.invalidate(None)))
        assert shop.price(db) == 10
    assert shop.others() == 11


@pytest.mark.quick
@pytest.mark.parametrize("write", ["table", "savepoint"])
def test_a_write_that_sqlite_has_committed_by_itself_is_not_lost(shop, write):
    with Session(shop.engine_with()) as db, db.begin():
        with db.begin_nested() if write == "savepoint" else contextlib.nullcontext():
            db.execute(CHANGE if write == "savepoint" else sa.text("CREATE TABLE visit (at)"))
        price = shop.price(db)
    assert (shop.others(), shop.runs) == (price, [1])


# -- what can't be watched -----------------------------------------------------------------------------------


@pytest.mark.quick
def test_an_engine_connects_although_its_dialect_s_first_probe_fails(shop, monkeypatch, caplog):
    def initialize(dialect, connection, own=SQLiteDialect_pysqlite.initialize):
        own(dialect, connection)
        with contextlib.suppress(sa.exc.DBAPIError):
            connection.exec_driver_sql("SELECT missing")

    monkeypatch.setattr(SQLiteDialect_pysqlite, "initialize", initialize)
    with shop.engine_with().connect() as db:
        assert (shop.price(db), caplog.messages) == (10, [])


OLD_LIBRARY = """
import importlib, sys, peerage
sys.modules[{other!r}] = None
importlib.import_module({module!r})
sys.modules[{module!r}.partition(".")[0]].__version__ = {version!r}
function = peerage.cache(ttl=60, stale=60).cached(name="f")(lambda number: -number)
print(function(-1), function(-2))
peerage.cache("followed", transactions=True)
"""


@pytest.mark.parametrize(
    "module, other, version, named",
    [
        ("django.db", "sqlalchemy", "4.0.10", "Django 4.0.10 is older than 4.1"),
        ("sqlalchemy.engine", "django", "1.4.54", "SQLAlchemy 1.4.54 is older than 2.0"),
    ],
)
def test_an_old_library_is_not_watched(module, other, version, named):
    code = OLD_LIBRARY.format(module=module, other=other, version=version)
    done = subprocess.run(
        [sys.executable, "-c", code], env=clean_environment(), capture_output=True, text=True, timeout=120, check=False
    )
    lines = done.stderr.splitlines()
    assert done.stdout == "1 2\n", done.stderr
    assert [line for line in lines if "not watched" in line and named in line] == lines[:1]
    assert lines[-1].startswith("ImportError") and named in lines[-1]
