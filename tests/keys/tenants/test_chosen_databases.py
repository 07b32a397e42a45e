"""With several databases, a result is stored only if its key names each chosen database that its run has read."""

import asyncio
import contextlib
import contextvars
import random
import sqlite3

import flask
import flask_sqlalchemy
import pytest
import sqlalchemy as sa
from django.db import DEFAULT_DB_ALIAS
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.ext.horizontal_shard import ShardedSession
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

from peerage._databases.keys.routers import may_choose_by_caller
from peerage._databases.sql.switches import is_switch

pytestmark = pytest.mark.quick

TENANTS = ["north", "south"]
NAME = sa.text("select name from company")
tenant = contextvars.ContextVar("tenant")


class Base(DeclarativeBase):
    pass


class Company(Base):
    __tablename__ = "company"
    id: Mapped[int] = mapped_column(primary_key=True)
    name: Mapped[str]


@pytest.fixture
def engine_of(tmp_path, cache):
    """Return a function that makes the engine of a tenant's database at its first call."""
    made = {}
    for name in *TENANTS, "main":
        with contextlib.closing(sqlite3.connect(tmp_path / name)) as db:
            db.executescript(f"create table company as select 1 as id, '{name}' as name")

    def engine_of(name):
        if name not in made:
            made[name] = sa.create_engine(f"sqlite:///{tmp_path}/{name}", poolclass=sa.NullPool)
        return made[name]

    return engine_of


def visits(function):
    return [tenant.set(name) and function() for name in TENANTS * 2]


def ways_of(cache, engine_of, runs, **options):
    """Return functions whose keys lack the tenant. Each gives the name in the tenant's database."""

    class Routed(Session):
        def get_bind(self, mapper=None, **_):
            return engine_of(tenant.get() if mapper else "main")

    def cached(function, **more):
        name = f"function{next(numbers)}"
        return cache.cached(name=name, **more, **options)(function)

    def name_in(db):
        runs.append(1)
        return db.get(Company, 1).name

    def with_held_row(db, end=bool):
        row = db.get(Company, 1)
        end()
        return ignoring(db) if row else ""

    def own():
        return Session(engine_of(tenant.get()))

    def sharded():
        shards = {name: engine_of(name) for name in TENANTS}
        choosers = dict.fromkeys(["identity_chooser", "execute_chooser"], lambda *_, **__: [tenant.get()])
        return ShardedSession(lambda *_, **__: tenant.get(), shards=shards, **choosers)

    def of_driver():
        runs.append(1)
        with contextlib.closing(sqlite3.connect(engine_of(tenant.get()).url.database)) as db:
            return raw(db)

    def of_list():
        return many([1])[1]

    numbers = iter(range(100))
    ignoring = cached(lambda db: name_in(db), ignore=["db"])
    inner = cache.cached(name="inner", ignore=["db"])(lambda db: db.scalar(NAME))
    raw = cache.cached(name="raw", ignore=["db"])(lambda db: db.execute(NAME.text).fetchone()[0])
    hidden = cached(lambda open_session: name_in(open_session()), ignore=["open_session"])
    many = cache.cached_many(name="many", **options)(lambda pks: {1: name_in(Routed())})
    loading = lambda db: cache.get_or_load(f"of {tenant.get()}", lambda: db.scalar(NAME), session=db)  # noqa: E731
    return {
        "router": cached(lambda: name_in(Routed())),
        "router of an ignored session": lambda: ignoring(Routed()),
        "row that the session holds": lambda: with_held_row(Routed()),
        "row from before a commit": lambda: with_held_row(db := Routed(expire_on_commit=False), db.commit),
        "shards": lambda: ignoring(sharded()),
        "list": of_list,
        "loader": lambda: cache.get_or_load("name", lambda: name_in(Routed()), **options),
        "inner key": cached(lambda: runs.append(1) or inner(own())),
        "inner loader": cached(lambda: runs.append(1) or loading(own())),
        "connection of a driver": cached(of_driver),
        "ignored argument": lambda: hidden(own),
    }


WAYS = [
    *("router", "router of an ignored session", "row that the session holds", "shards", "list", "loader"),
    "row from before a commit",
    *("inner key", "inner loader", "connection of a driver", "ignored argument"),
]


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("vary", [(), lambda: "en"], ids=["plain", "language"])
def test_each_tenant_gets_its_own_data_and_the_log_says_what_to_declare(peers, engine_of, way, vary, caplog):
    list(map(engine_of, TENANTS))
    cache = peers.cache("shop", pickle=True, vary=vary)
    call = ways_of(cache, engine_of, [])[way]
    outer = cache.cached(name="outer")(lambda: call())
    assert visits(call) == TENANTS * 2
    [line] = caplog.messages
    assert "vary=" in line and line.endswith('acknowledge=["database"]')
    assert visits(outer) == TENANTS * 2


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("declared", ["with vary", "alone"])
def test_a_declaration_brings_the_hits_back(peers, engine_of, way, declared, caplog):
    list(map(engine_of, TENANTS))
    runs = []
    if declared == "with vary":
        cache = peers.cache("shop", pickle=True, vary=tenant.get)
        call = ways_of(cache, engine_of, runs, acknowledge=["database"])[way]
        assert visits(call) == TENANTS * 2 and len(runs) == 2
    else:
        call = ways_of(peers.cache("shop", pickle=True), engine_of, runs, acknowledge=["database"])[way]
        assert visits(call) == ["north"] * 4 and len(runs) == 1
    assert not caplog.messages


@pytest.mark.parametrize("way", ["router", "inner key"])
def test_an_engine_that_a_run_makes_is_one_of_several(cache, engine_of, way):
    assert visits(ways_of(cache, engine_of, [])[way]) == TENANTS * 2


@pytest.mark.parametrize("name", ["outer", None])
def test_a_second_database_ends_the_results_from_before(cache, engine_of, name):
    inner = cache.cached(name="inner", ignore=["db"])(lambda db: db.scalar(NAME))
    outer = cache.cached(name=name)(lambda: inner(Session(engine_of(tenant.get()))))
    tenant.set("north"), engine_of("north")
    assert [outer.lookup()[:2] for _ in range(2)] == [("north", "load"), ("north", "local")]
    engine_of("south")
    assert visits(outer) == TENANTS * 2


def test_a_second_database_ends_the_results_of_loaders_and_no_set_value(peers, engine_of):
    cache = peers.cache("shop")
    load = ways_of(cache, engine_of, [])["loader"]
    tenant.set("north"), engine_of("north"), cache.set("motto", "kept")
    assert load() == cache.get("name") == "north"
    engine_of("south")
    assert visits(load) == TENANTS * 2 and cache.get("motto") == "kept"


def test_schemas_count_as_databases(cache, engine_of):
    engine, paths = engine_of("main"), {name: engine_of("main").url.database.replace("main", name) for name in TENANTS}
    sa.event.listen(
        engine, "connect", lambda db, _: [db.execute(f"attach ? as {name}", [paths[name]]) for name in paths]
    )
    inner = cache.cached(name="inner", ignore=["db"])(lambda db: db.get(Company, 1).name)

    def call():
        return inner.lookup(Session(engine.execution_options(schema_translate_map={None: tenant.get()})))

    assert visits(cache.cached(name="outer")(lambda: call().value)) == TENANTS * 2
    assert visits(lambda: call().tier) == ["local"] * 4


def test_an_async_router_counts_too(cache, engine_of):
    urls = {name: engine_of(name).url.set(drivername="sqlite+aiosqlite") for name in TENANTS}
    engines = {name: create_async_engine(url, poolclass=sa.NullPool) for name, url in urls.items()}

    class Routed(Session):
        def get_bind(self, *_, **__):
            return engines[tenant.get()].sync_engine

    @cache.cached
    async def company():
        async with AsyncSession(sync_session_class=Routed) as db:
            return await db.scalar(NAME)

    assert visits(lambda: asyncio.run(company())) == TENANTS * 2


def test_what_nobody_has_chosen_keeps_its_hits(cache, engine_of, caplog):
    engines = {name: engine_of(name) for name in (*TENANTS, "main")}

    class ByModel(Session):
        def get_bind(self, mapper=None, clause=None):
            if mapper and issubclass(mapper.class_, Company) and not self._flushing:
                return engines[random.choice(["north", "south"])]
            return engines["main"]

    app = flask.Flask(__name__)
    app.config.update(SQLALCHEMY_DATABASE_URI=engines["main"].url, SQLALCHEMY_BINDS={"north": engines["north"].url})
    db = flask_sqlalchemy.SQLAlchemy(app)
    table = db.Table("company", sa.Column("name"), bind_key="north")
    ignoring = cache.cached(name="ignoring", ignore=["db"])(lambda db, _: db.get(Company, 1).name)
    calls = [
        cache.cached(name="global")(lambda: Session(engines["north"]).scalar(NAME)).lookup,
        lambda: ignoring.lookup(ByModel(), 1),
        lambda: ignoring.lookup(Session(engines["main"], binds={Company: engines["north"]}), 2),
        cache.cached(name="flask", pickle=True, session=db.session)(lambda: db.session.scalar(table.select())).lookup,
    ]
    with app.app_context():
        assert [call().tier for call in calls * 2] == ["load"] * 4 + ["local"] * 4
    assert not caplog.messages


CURRENT = {"tenant": "north"}
SHARED_APPS = "auth", "sites"


class Routers:
    class ByModel:
        labels = frozenset({"auth"})

        def db_for_read(self, model, **hints):
            return "auth" if model._meta.app_label in (*self.labels, *SHARED_APPS) else random.choice(["a", "b"])

        def db_for_write(self, model, **hints):
            return DEFAULT_DB_ALIAS

    class ByVariable:
        def db_for_read(self, model, **hints):
            return tenant.get()

    class ByDict:
        def db_for_read(self, model, **hints):
            return CURRENT["tenant"]

    class ByAttribute:
        tenant = "north"

        def db_for_read(self, model, **hints):
            return self.tenant

    class ByDefault:
        def db_for_read(self, model, current=CURRENT, **hints):
            return current["tenant"]

    class ByImport:
        def db_for_write(self, model, **hints):
            from os import environ

            return environ["TENANT"]

    class Inheriting(ByVariable):
        pass


def test_only_a_router_that_uses_nothing_but_the_model_is_harmless():
    routers = {name: router for name, router in vars(Routers).items() if isinstance(router, type)}
    assert [name for name, router in routers.items() if not may_choose_by_caller(router)] == ["ByModel"]


SWITCHES = [
    "SET search_path TO north",
    '/* app */ set local "search_path" = north',
    "SET statement_timeout = 5; SET SCHEMA 'north'",
    "SET ROLE ann",
    "SET SESSION AUTHORIZATION ann",
    "SET LOCAL app.tenant = '7'",
    "SELECT pg_catalog.set_config('app.tenant', %s, true)",
    "SELECT set_config(%s, %s, true)",
    "USE `north`",
]
OTHERS = [
    "SET statement_timeout = 5",
    "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED",
    "SET @@session.time_zone = 'UTC'",
    "SET LOCAL hnsw.ef_search = 100",
    "SELECT set_config('statement_timeout', '5s', true)",
    "UPDATE account\nSET role = 'admin', account.name = '; SET ROLE ann'",
    "SELECT * FROM account\nUSE INDEX (name)",
]


def test_only_a_schema_a_role_or_a_setting_of_the_application_is_a_switch():
    assert list(filter(is_switch, SWITCHES + OTHERS)) == SWITCHES
