"""Each request chooses its tenant by SET search_path or USE. Results are stored only if the cache declares this."""

# arguments: sqlalchemy async django gevent
# database: postgresql
import sys

if sys.argv[1] == "gevent":
    from gevent import monkey

    monkey.patch_all()

import asyncio
import contextvars
import os
import secrets

import sqlalchemy as sa

import peerage

URL = sa.make_url(os.environ["TEST_URL"])
SCHEMAS = {name: f"{name}_{secrets.token_hex(4)}" for name in ("north", "south")}
SWITCH = "SET search_path TO " if URL.get_backend_name() == "postgresql" else "USE "
QUERY = "SELECT name FROM company"
tenant = contextvars.ContextVar("tenant")
engine = sa.create_engine(URL)
caches = {
    "plain": peerage.cache("plain", vary=lambda: "en"),
    "varied": peerage.cache("varied", vary=tenant.get, acknowledge=["database"]),
}


def with_sqlalchemy(cache):
    company = cache.cached(name="company", ignore=["db"])(lambda db: db.scalar(sa.text(QUERY)))

    def request():
        with engine.connect() as db:
            db.exec_driver_sql(SWITCH + SCHEMAS[tenant.get()])
            db.commit()
            return company.lookup(db)

    return request


def with_async(cache):
    from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine

    driver = "postgresql+asyncpg" if URL.get_backend_name() == "postgresql" else "mysql+aiomysql"
    awaited = create_async_engine(URL.set(drivername=driver), poolclass=sa.NullPool)

    @cache.cached(name="company")
    async def company():
        async with AsyncSession(awaited) as db:
            await db.execute(sa.text(SWITCH + SCHEMAS[tenant.get()]))
            return await db.scalar(sa.text(QUERY))

    return lambda: asyncio.run(company.lookup())


def with_django(cache):
    from django.conf import settings
    from django.db import connection

    if not settings.configured:
        if URL.get_backend_name() != "postgresql":
            import pymysql

            pymysql.install_as_MySQLdb()
        backend = "django.db.backends." + URL.get_backend_name().replace("mariadb", "mysql")
        entry = {"ENGINE": backend, "NAME": URL.database, "USER": URL.username, "HOST": URL.host, "PORT": URL.port}
        settings.configure(DATABASES={"default": entry})

    def execute(statement):
        with connection.cursor() as cursor:
            cursor.execute(statement)
            return cursor.description and cursor.fetchone()[0]

    company = cache.cached(name="company")(lambda: execute(QUERY))
    return lambda: execute(SWITCH + SCHEMAS[tenant.get()]) or company.lookup()


def with_gevent(cache):
    import gevent

    request = with_sqlalchemy(cache)
    return lambda: gevent.spawn(contextvars.copy_context().run, request).get()


with engine.begin() as setup:
    for name, schema in SCHEMAS.items():
        setup.exec_driver_sql(f"CREATE SCHEMA {schema}")
        setup.exec_driver_sql(f"CREATE TABLE {schema}.company AS SELECT '{name}' AS name")
try:
    for label, each in caches.items():
        visit = globals()[f"with_{sys.argv[1]}"](each)
        print(label, *(" ".join(tenant.set(name) and visit()[:2]) + "," for name in [*SCHEMAS] * 2))
finally:
    with engine.begin() as setup:
        for schema in SCHEMAS.values():
            setup.exec_driver_sql(f"DROP TABLE {schema}.company")
            setup.exec_driver_sql(f"DROP SCHEMA {schema}")
