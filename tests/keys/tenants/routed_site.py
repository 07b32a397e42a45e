"""Two tenants with a database each visit concurrently. It prints the runs of each way, in each of three caches.

    python tests/keys/tenants/routed_site.py KIND URL

KIND is one of KINDS, and URL is SQLAlchemy's, without a driver. The program makes and drops its databases.
"""

import sys

KINDS = "plain", "async", "gevent", "django", "django-async", "django-gevent"
KIND = sys.argv[1] if __name__ == "__main__" else ""
if KIND.endswith("gevent"):
    import gevent.monkey

    gevent.monkey.patch_all()

import asyncio  # noqa: E402
import contextvars  # noqa: E402
import json  # noqa: E402
import secrets  # noqa: E402
from concurrent.futures import ThreadPoolExecutor  # noqa: E402

import sqlalchemy as sa  # noqa: E402
from sqlalchemy import orm  # noqa: E402
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine  # noqa: E402

import peerage  # noqa: E402

DRIVERS = {
    "sqlite": ("sqlite", "sqlite+aiosqlite"),
    "postgresql": ("postgresql+psycopg", "postgresql+asyncpg"),
    "mariadb": ("mysql+pymysql", "mysql+aiomysql"),
}
TENANTS = [f"{name}_{secrets.token_hex(4)}" for name in ("north", "south")]
VISITS = TENANTS * 3
NAME = sa.text("SELECT name FROM company")
tenant, runs = contextvars.ContextVar("tenant"), []


def engine_for(url, *, is_async=False, **options):
    url = url.set(drivername=DRIVERS[url.drivername][is_async])
    return (create_async_engine if is_async else sa.create_engine)(url, poolclass=sa.NullPool, **options)


def ways_of_sqlalchemy(cache, url):
    engines = {name: engine_for(url.set(database=name)) for name in TENANTS}

    class Routed(orm.Session):
        def get_bind(self, *_, **__):
            return engines[tenant.get()]

    def read(open_session, function=lambda db: db.scalar(NAME)):
        runs.append(1)
        with open_session() as db:
            return function(db)

    def own():
        return orm.Session(engines[tenant.get()])

    inner = cache.cached(name="inner", ignore=["db"])(lambda db: db.scalar(NAME))
    hidden = cache.cached(name="hidden", ignore=["open_session"])(lambda open_session: read(open_session))
    return {
        "router": cache.cached(name="routed")(lambda: read(Routed)),
        "inner key": cache.cached(name="outer")(lambda: read(own, inner)),
        "ignored argument": lambda: hidden(own),
    }


def ways_of_async_sqlalchemy(cache, url):
    engines = {name: engine_for(url.set(database=name), is_async=True) for name in TENANTS}

    class Routed(orm.Session):
        def get_bind(self, *_, **__):
            return engines[tenant.get()].sync_engine

    async def read(open_session, function=lambda db: db.scalar(NAME)):
        runs.append(1)
        async with open_session() as db:
            return await function(db)

    def own():
        return AsyncSession(engines[tenant.get()])

    @cache.cached(ignore=["db"])
    async def inner(db):
        return await db.scalar(NAME)

    @cache.cached
    async def routed():
        return await read(lambda: AsyncSession(sync_session_class=Routed))

    @cache.cached
    async def outer():
        return await read(own, inner)

    @cache.cached(ignore=["open_session"])
    async def hidden(open_session):
        return await read(open_session)

    return {"router": routed, "inner key": outer, "ignored argument": lambda: hidden(own)}


class Router:
    def db_for_read(self, model, **hints):
        return tenant.get()


def set_up_django(url):
    global Company

    import django
    import pymysql
    from django.conf import settings
    from django.db import models

    pymysql.install_as_MySQLdb()
    backend = {"sqlite": "sqlite3", "mariadb": "mysql"}.get(url.drivername, url.drivername)
    entry = {"ENGINE": f"django.db.backends.{backend}", "USER": url.username, "HOST": url.host, "PORT": url.port}
    databases = {name: entry | {"NAME": name} for name in TENANTS}
    settings.configure(DATABASES={"default": {}, **databases}, DATABASE_ROUTERS=[Router()])
    django.setup()

    class Company(models.Model):
        name = models.TextField(primary_key=True)

        class Meta:
            app_label, db_table = "shop", "company"


def ways_of_django(cache, _):
    from asgiref.sync import sync_to_async
    from django.db import connections

    def read(choose_alias=lambda: None):
        runs.append(1)
        try:
            return Company.objects.using(choose_alias()).get().name
        finally:
            connections.close_all()

    async def awaited(choose_alias=lambda: None):
        return await sync_to_async(read)(choose_alias)

    function = awaited if KIND.endswith("async") else read
    hidden = cache.cached(name="hidden", ignore=["choose_alias"])(function)

    async def routed():
        return await awaited()

    return {
        "router": cache.cached(name="routed")(routed if KIND.endswith("async") else lambda: read()),
        "ignored argument": lambda: hidden(tenant.get),
    }


def visit_all(call):
    """Return the answers of concurrent requests. With gevent, the threads are greenlets."""

    def visit(name):
        tenant.set(name)
        return call()

    async def avisit(name):
        return await visit(name)

    async def gather():
        return await asyncio.gather(*map(avisit, VISITS))

    if KIND.endswith("async"):
        return asyncio.run(gather())
    with ThreadPoolExecutor(len(VISITS)) as pool:
        return list(pool.map(visit, VISITS))


def main(url):
    def on_server(statement):
        if url.drivername != "sqlite":
            with engine_for(url, isolation_level="AUTOCOMMIT").connect() as db:
                db.exec_driver_sql(statement)

    ways_of = ways_of_async_sqlalchemy if KIND == "async" else ways_of_sqlalchemy
    if KIND.startswith("django"):
        set_up_django(url)
        ways_of = ways_of_django
    counts = {}
    try:
        for name in TENANTS:
            on_server(f"CREATE DATABASE {name}")
            with engine_for(url.set(database=name)).begin() as db:
                db.exec_driver_sql(f"CREATE TABLE company AS SELECT '{name}' AS name")
        declared = peerage.cache("declared", vary=tenant.get, acknowledge=["database"])
        for cache in peerage.cache("plain"), peerage.cache("localized", vary=lambda: "en"), declared:
            for way, call in ways_of(cache, url).items():
                runs.clear()
                assert visit_all(call) == visit_all(call) == VISITS, way
                counts.setdefault(way, []).append(len(runs))
    finally:
        for name in TENANTS:
            on_server(f"DROP DATABASE IF EXISTS {name}")
    print(json.dumps(counts))


if __name__ == "__main__":
    main(sa.make_url(sys.argv[2]))
