"""The part of box_office.py that uses SQLAlchemy. With async drivers, everything runs in greenlets on an event loop."""

import asyncio
import contextlib
import contextvars
import functools
import os
import select
import sys
from concurrent.futures import ThreadPoolExecutor

import sqlalchemy as sa
from sqlalchemy.exc import DBAPIError as DatabaseError  # noqa: F401
from sqlalchemy.ext.asyncio import create_async_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column
from sqlalchemy.util import await_only, greenlet_spawn

import peerage
from peerage.integrations.sqlalchemy import watch_tables

KIND, WHERE, OPTIONS = (os.environ[f"TEST_{name}"] for name in ("DATABASE", "WHERE", "OPTIONS"))
IS_ASYNC = os.environ["TEST_LIBRARY"] == "async"
PSYCOPG = "psycopg2" if "psycopg2" in OPTIONS else "psycopg"
URL = {
    "sqlite": f"sqlite+{'aiosqlite' if IS_ASYNC else 'pysqlite'}:///{WHERE}?timeout=60",
    "postgresql": f"postgresql+{'asyncpg' if IS_ASYNC else PSYCOPG}://postgres@127.0.0.1:{WHERE}/postgres",
    "mariadb": f"mysql+{'aiomysql' if IS_ASYNC else 'pymysql'}://root@127.0.0.1:{WHERE}/shop",
}[KIND]


def make_engine(**options):
    made = create_async_engine(URL, **options).sync_engine if IS_ASYNC else sa.create_engine(URL, **options)
    if "unwatched" not in OPTIONS:
        watch_tables(made, skip_tables=["skipped"], rows="rows" in OPTIONS)
    return made


engine, cache = make_engine(), peerage.cache(transactions=True)


class Base(DeclarativeBase):
    pass


class Seat(Base):
    __tablename__ = "seat"
    id: Mapped[int] = mapped_column(primary_key=True)
    concert_id: Mapped[int]
    n: Mapped[int]


def _decorator(of_cache, **options):
    def decorate(function):
        @functools.wraps(function)
        async def awaitable(*arguments):
            return await greenlet_spawn(function, *arguments)

        made = of_cache(**{"ttl": "1h", "ignore": ["db"], **options})(awaitable if IS_ASYNC else function)

        def call(*arguments):
            return await_only(made(*arguments))

        call.invalidate = made.invalidate
        return call if IS_ASYNC else made

    return decorate


cached, cached_many = functools.partial(_decorator, cache.cached), functools.partial(_decorator, cache.cached_many)


def sql(db, text):
    result = db.execute(sa.text(text))
    return result.scalar() if result.returns_rows else None


def raw_cursor(db):
    return (db.connection() if isinstance(db, Session) else db).connection.cursor()


def count_tickets(db, concert):
    return db.scalar(sa.select(sa.func.count()).select_from(Seat).where(Seat.concert_id == concert))


def add_ticket(db, concert, seat):
    db.execute(sa.insert(Seat).values(concert_id=concert, n=seat))


@contextlib.contextmanager
def transaction(level=None):
    with Session(engine.execution_options(isolation_level=level) if level else engine) as db:
        yield db
        db.commit()


def begun():
    return engine.begin()


def autocommit():
    return engine.connect().execution_options(isolation_level="AUTOCOMMIT")


def savepoint(db):
    return db.begin_nested()


def serializable_blocks():
    @contextlib.contextmanager
    def raised_session():
        with Session(engine) as db:
            db.connection(execution_options=level)
            yield db

    level = {"isolation_level": "SERIALIZABLE"}
    strict = make_engine(**level)
    return [raised_session, strict.begin, lambda: Session(strict), lambda: engine.connect().execution_options(**level)]


def concurrently(functions):
    if IS_ASYNC:
        return await_only(contextvars.Context().run(asyncio.gather, *map(greenlet_spawn, functions)))
    with ThreadPoolExecutor(len(functions)) as pool:
        return list(pool.map(lambda function: function(), functions))


def blocking(function):
    return await_only(asyncio.to_thread(function)) if IS_ASYNC else function()


def next_line():
    if "gevent" in OPTIONS:
        select.select([sys.stdin], [], [])  # gevent's hub runs meanwhile
    return blocking(sys.stdin.readline)


def run(function):
    return asyncio.run(greenlet_spawn(function)) if IS_ASYNC else function()
