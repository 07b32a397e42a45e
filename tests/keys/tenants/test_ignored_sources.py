"""A session or connection that the key leaves out still puts its database there."""

import asyncio
import contextlib
import dataclasses
import itertools
import sqlite3
import threading
import types
from unittest import mock

import pytest
import sqlalchemy as sa
from rig.workers import until_waiting
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import Session, scoped_session
from werkzeug.local import LocalProxy

import peerage

pytestmark = pytest.mark.quick

TENANTS = "north", "south"
NAME = sa.text("select name from company")


@pytest.fixture
def engines(tmp_path):
    made = {name: sa.create_engine(f"sqlite:///{tmp_path}/{name}") for name in TENANTS}
    for name, engine in made.items():
        with engine.begin() as connection:
            connection.execute(sa.text(f"create table company as select '{name}' as name"))
    yield made
    for engine in made.values():
        engine.dispose()


class RoutingSession(Session):
    def get_bind(self, *_, **__):
        return self.info["engine"]


@pytest.mark.parametrize("options", [{}, {"channel": "c"}])
@pytest.mark.parametrize("vary", [(), lambda: "en"])
@pytest.mark.parametrize(
    "connect",
    [
        Session,
        lambda engine: RoutingSession(info={"engine": engine}),
        lambda engine: engine.connect(),
        lambda engine: contextlib.nullcontext(engine),
        lambda engine: contextlib.closing(sqlite3.connect(engine.url.database)),
    ],
)
def test_each_database_has_its_own_results_and_an_invalidation_reaches_all(peers, engines, connect, vary, options):
    runs = []

    @peers.cache("c", vary=vary).cached(ignore=["db"], **options)
    def number(db, pk):
        runs.append(pk)
        return len(runs)

    def visit(tenant, pk=1):
        with connect(engines[tenant]) as db:
            assert number.definition.signature.write(db, pk) == number.call_key(pk=pk, db=db)
            return number(db, pk)

    assert [visit(tenant) for tenant in TENANTS * 2] == [1, 2, 1, 2]
    number.invalidate(pk=1)
    assert [visit(tenant) for tenant in TENANTS * 2] == [3, 4, 3, 4]
    with connect(engines["north"]) as db:
        assert number.refresh(db, 1) == 5
    assert [visit(tenant) for tenant in TENANTS] == [5, 6]


@pytest.mark.parametrize("form", ["many", "named", "attribute", "scoped", "keywords"])
def test_other_ways_to_get_a_session_keep_databases_apart(cache, engines, form):
    current = types.SimpleNamespace(tenant="")
    scoped = scoped_session(lambda: Session(engines[current.tenant]), lambda: current.tenant)
    many = cache.cached_many(ignore=["db"])(lambda ids, db: {1: db.scalar(NAME)})
    named = cache.cached(pickle=True, session="db")(lambda db: db.scalar(NAME))
    attribute = cache.cached(pickle=True, session="self.db", ignore=["self"])(lambda self: self.db.scalar(NAME))
    keywords = cache.cached(ignore=["more"])(lambda **more: more["db"].scalar(NAME))
    get = {
        "many": lambda: many([1], scoped())[1],
        "named": lambda: named(scoped()),
        "attribute": lambda: attribute(types.SimpleNamespace(db=scoped())),
        "scoped": cache.cached(pickle=True, session=scoped)(lambda: scoped.scalar(NAME)),
        "keywords": lambda: keywords(db=scoped),
    }[form]
    for current.tenant in TENANTS * 2:
        assert get() == current.tenant
        scoped.remove()


@pytest.mark.parametrize("count", [1, 2, 3, 4])
@pytest.mark.parametrize("options", [{"ignore": ["db"]}, {"session": "db", "pickle": True}])
def test_a_router_that_takes_turns_keeps_them_and_its_replicas_share_results(cache, tmp_path, count, options):
    replicas = {
        tenant: [sa.create_engine(f"sqlite:///{tmp_path}/{tenant}{n}", poolclass=sa.NullPool) for n in range(count)]
        for tenant in TENANTS
    }
    turns, used = {tenant: itertools.cycle(engines) for tenant, engines in replicas.items()}, []
    for engine in replicas["north"]:
        sa.event.listen(engine, "before_cursor_execute", lambda connection, *_: used.append(connection.engine))

    class RoundRobin(Session):
        def get_bind(self, *_, **__):
            return next(turns[self.info["tenant"]])

    company = cache.cached(**options)(lambda db, pk: db.scalar(sa.select(sa.literal(db.info["tenant"]))))
    for pk, tenant, _ in itertools.product(range(2 * count), TENANTS, range(3)):
        with RoundRobin(info={"tenant": tenant}) as db:
            assert company(db, pk) == tenant
    assert used == 2 * replicas["north"]


def test_a_router_that_never_repeats_itself_is_not_asked_forever(cache):
    class Prolific(Session):
        def get_bind(self, *_, **__):
            return sa.create_engine("sqlite://")

    assert cache.cached(ignore=["db"])(lambda db: 7)(Prolific()) == 7


def test_async_sessions_keep_databases_apart(cache, engines):
    @cache.cached(ignore=["db"])
    async def company(db):
        return await db.scalar(NAME)

    async def visit(tenant):
        engine = create_async_engine(engines[tenant].url.set(drivername="sqlite+aiosqlite"))
        async with AsyncSession(engine) as db:
            hit = await company.lookup(db)
        await engine.dispose()
        return hit.value, hit.tier == "load"

    assert [asyncio.run(visit(tenant)) for tenant in TENANTS * 2] == [
        (tenant, is_first) for is_first in (True, False) for tenant in TENANTS
    ]


def test_schemas_count_and_a_password_does_not(cache):
    function = cache.cached(ignore=["db"])(lambda db: 1)
    engine, renewed = (sa.create_engine(f"postgresql+psycopg://ann:{word}@127.0.0.1/shop") for word in ("a", "b"))
    translated = engine.execution_options(schema_translate_map={None: "north"})
    assert function.key(Session(engine)) == function.key(Session(renewed)) != function.key(Session(translated))


@pytest.mark.parametrize(
    ("driver", "north", "south"),
    [
        ("postgresql+psycopg", {"dbname": "north"}, {"dbname": "south"}),
        ("postgresql+psycopg", {"options": "-csearch_path=north"}, {}),
        (
            "postgresql+asyncpg",
            {"server_settings": {"search_path": "north"}},
            {"server_settings": {"search_path": "s"}},
        ),
    ],
)
def test_the_connect_args_that_choose_a_database_count(cache, driver, north, south):
    def key(**connect_args):
        return function.key(Session(sa.create_engine(f"{driver}://ann@127.0.0.1/shop", connect_args=connect_args)))

    pytest.importorskip(driver.partition("+")[2])
    function = cache.cached(ignore=["db"])(lambda db: 1)
    assert key(**north) == key(**north, password="word", ssl=object(), application_name="job") != key(**south)
    assert key(server_settings={"application_name": "job"}) == key()
    assert key(dsn="//ann:a@db/north") == key(dsn="//ann:b@db/north") != key(dsn="//ann:a@db/south")


@pytest.mark.parametrize(
    ("url", "name"),
    [
        ("oracle+oracledb://@", "service_name"),
        ("oracle+oracledb://@", "sid"),
        ("mssql+pymssql://", "server"),
        ("postgresql+pg8000://ann@/shop", "unix_sock"),
        ("mysql+pymysql://", "read_default_group"),
    ],
)
def test_the_connect_args_of_other_drivers_count(cache, url, name):
    driver = mock.MagicMock(paramstyle="named", version="9.9.9", __version__="9.9.9")
    north, south = (sa.create_engine(url, module=driver, connect_args={name: tenant}) for tenant in TENANTS)
    function = cache.cached(ignore=["db"])(lambda db: 1)
    assert function.key(north) != function.key(south)


@pytest.mark.filterwarnings("error")
def test_a_dialect_is_not_asked_again_for_its_arguments(cache, tmp_path):
    with pytest.warns(sa.exc.SAWarning):
        north, south = (sa.create_engine(f"sqlite:///{tmp_path}/{tenant}?unknown=1") for tenant in TENANTS)
    function = cache.cached(ignore=["db"])(lambda db: 1)
    assert function.key(north) != function.key(south)


def test_each_engine_with_its_own_creator_has_its_own_results(cache, engines):
    company = cache.cached(ignore=["db"])(lambda db: db.scalar(NAME))
    current = types.SimpleNamespace(path="")
    made = {
        tenant: sa.create_engine("sqlite:///cloud", creator=lambda: sqlite3.connect(current.path)) for tenant in TENANTS
    }
    for tier in "load", "local":
        for tenant in TENANTS:
            current.path = engines[tenant].url.database
            with Session(made[tenant].execution_options(stream_results=True)) as db:
                assert company.lookup(db)[:2] == (tenant, tier)
            made[tenant].dispose()


def test_an_omitted_session_means_the_only_database_of_the_process(cache, engines):
    company = cache.cached(ignore=["db"])(lambda db, pk: db.scalar(NAME))
    for tenant, found in ("north", "north"), ("south", None):
        with Session(engines[tenant]) as db:
            company(db, 1)
        assert cache.get(company.key(pk=1)) == cache.get(company.key(None, 1)) == found


def test_each_database_in_memory_has_its_own_results(cache):
    number = cache.cached(ignore=["db"])(lambda db: db.execute("select n from t").fetchone()[0])
    for n in range(10):
        with contextlib.closing(sqlite3.connect(":memory:")) as db:
            db.execute("create table t as select ? as n", [n])
            assert number(db) == n
            db.execute("update t set n = -1")
            assert number(db.cursor()) == n and db.in_transaction


@dataclasses.dataclass(slots=True)
class Repository:
    db: object


@pytest.mark.parametrize("form", ["self", "parameter", "many", "async"])
@pytest.mark.parametrize("begins_without", ["", "repository", "session"])
def test_an_ignored_object_puts_the_databases_that_it_holds_into_the_key(cache, engines, form, begins_without):
    runs = []

    def company(service):
        runs.append(service)
        return service.repository and service.repository.db and service.repository.db.scalar(NAME)

    class Service:
        def __init__(self, repository):
            self.repository = repository

        @cache.cached(ignore=["self"])
        def single(self, pk):
            return company(self)

        @cache.cached_many(ignore=["self"])
        def many(self, ids):
            return {ids[0]: company(self)}

        @cache.cached(ignore=["self"])
        async def later(self, pk):
            return company(self)

    parameter = cache.cached(ignore=["service"])(lambda service, pk: company(service))
    get, invalidate = {
        "self": (Service.single, lambda: Service.single.invalidate(pk=1)),
        "parameter": (parameter, lambda: parameter.invalidate(pk=1)),
        "many": (lambda service, pk: service.many([pk])[pk], lambda: Service(None).many.invalidate([1])),
        "async": (lambda service, pk: asyncio.run(service.later(pk)), lambda: Service.later.invalidate(pk=1)),
    }[form]
    if begins_without:
        get(Service(Repository(None) if begins_without == "session" else None), 0)
        runs.clear()
    for expected_runs in 2, 4:
        for tenant in TENANTS * 2:
            with Session(engines[tenant]) as db:
                assert get(Service(Repository(db)), 1) == tenant
        assert len(runs) == expected_runs
        invalidate()


def test_an_omitted_object_means_the_only_database_of_the_process(cache, engines):
    class Service(Repository):
        @cache.cached(ignore=["self"])
        def company(self, pk):
            return self.db.scalar(NAME)

    with Session(engines["north"]) as db:
        Service(db).company(1)
    assert Service.company.peek(pk=1).value == "north"


def test_the_search_for_databases_runs_no_code_of_the_application(cache):
    class Lazy:
        db = property(lambda _: pytest.fail("a property was read"))

    held = types.SimpleNamespace(user=LocalProxy(lambda: pytest.fail("a proxy was evaluated")), lazy=Lazy())
    function = cache.cached(ignore=["context"])(lambda context: 1)
    assert function.call_key(held) == function.call_key(None)


@pytest.mark.parametrize("options", [{}, {"dependent": True}, {"ttl": "1h", "stale": "1h"}])
def test_get_or_load_gives_no_result_to_the_session_of_another_database(peers, engines, options):
    cache, runs = peers.cache("c", pickle=True, **options), []

    def visit(tenant, is_async=False):
        def load():
            runs.append(tenant)
            return db.scalar(NAME)

        with Session(engines[tenant]) as db:
            if is_async:
                return asyncio.run(cache.aget_or_load("name", load, session=db))
            return cache.get_or_load("name", load, session=db)

    assert [visit(tenant, is_async) for is_async in (False, True) for tenant in TENANTS] == [*TENANTS * 2]
    assert runs == ["north", "south", "south"] and cache.get("name") == "north"
    assert "another database" in peers.explain(cache.key("name")).would
    cache.delete("name")
    assert [visit("south"), visit("south"), visit("north"), runs[3:]] == ["south", "south", "north", ["south", "north"]]
    cache.set("name", "set")
    assert visit("north") == visit("south") == "set"


@pytest.mark.parametrize("outcome", ["stored", "unstored", "raised"])
def test_a_caller_of_get_or_load_who_waits_gets_nothing_of_another_database(peers, engines, outcome):
    cache, got = peers.cache("c", pickle=True), []

    def visit_south():
        with Session(engines["south"]) as db:
            try:
                got.append(cache.get_or_load("name", lambda: db.scalar(NAME), session=db))
            except sa.exc.NoResultFound as error:
                got.append(error)

    def load_north():
        waiter.start()
        until_waiting([peers], 1)
        if outcome == "raised":
            raise sa.exc.NoResultFound("north")
        return peerage.Loaded("north", ttl=0 if outcome == "unstored" else 60)

    waiter = threading.Thread(target=visit_south)
    with Session(engines["north"]) as db, contextlib.suppress(sa.exc.NoResultFound):
        cache.get_or_load("name", load_north, session=db)
    waiter.join()
    assert got == ["south"]
