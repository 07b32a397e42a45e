"""The part of box_office.py that uses Django. Its `db` is None, because a connection belongs to its thread."""

import contextlib
import functools
import os
import select
import sys
from concurrent.futures import ThreadPoolExecutor

import django
from django.conf import settings

KIND, WHERE, OPTIONS = (os.environ[f"TEST_{name}"] for name in ("DATABASE", "WHERE", "OPTIONS"))
if KIND == "mariadb":
    import pymysql

    pymysql.install_as_MySQLdb()
DATABASE = {
    "sqlite": {"ENGINE": "django.db.backends.sqlite3", "NAME": WHERE, "OPTIONS": {"timeout": 60}},
    "postgresql": {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "USER": "postgres", "PORT": WHERE},
    "mariadb": {"ENGINE": "django.db.backends.mysql", "NAME": "shop", "USER": "root", "PORT": WHERE},
}[KIND] | {"HOST": "127.0.0.1"}
# Each of these further aliases is SERIALIZABLE in another way.
STRICT = {
    "postgresql": [{"isolation_level": 4}, {"options": "-c default_transaction_isolation=serializable"}],
    "mariadb": [{"isolation_level": "serializable"}],
    "sqlite": [],
}[KIND]
settings.configure(
    DATABASES={"default": DATABASE, **{str(options): DATABASE | {"OPTIONS": options} for options in STRICT}},
    INSTALLED_APPS=["peerage.integrations.django"],
    CACHES={"default": {"BACKEND": "peerage.integrations.django.PeerageCache"}},
    PEERAGE_WATCH_TABLES="unwatched" not in OPTIONS,
    PEERAGE_WATCH_ROWS="rows" in OPTIONS,
    PEERAGE_SKIP_TABLES=["skipped"],
)
django.setup()

from django.db import DatabaseError, connection, models  # noqa: E402, F401
from django.db.transaction import atomic  # noqa: E402

from peerage.integrations import django as integration  # noqa: E402

cached = functools.partial(integration.cached, ttl="1h")
cached_many = functools.partial(integration.cached_many, ttl="1h")
autocommit, begun = contextlib.nullcontext, atomic


class Seat(models.Model):
    concert_id = models.IntegerField()
    n = models.IntegerField()

    class Meta:
        app_label, db_table = "peerage", "seat"


def sql(_db, text):
    with connection.cursor() as cursor:
        cursor.execute(text)
        rows = cursor.fetchall() if cursor.description else None
    return rows[0][0] if rows else None


def raw_cursor(_db):
    return connection.connection.cursor()


def count_tickets(_db, concert):
    return Seat.objects.filter(concert_id=concert).count()


def add_ticket(_db, concert, seat):
    Seat.objects.create(concert_id=concert, n=seat)


@contextlib.contextmanager
def transaction(level=None):
    with atomic():
        if level:
            sql(None, f"SET TRANSACTION ISOLATION LEVEL {level}")
        yield


def savepoint(_db):
    return atomic()


def serializable_blocks():
    return [functools.partial(atomic, using=str(options)) for options in STRICT]


def concurrently(functions):
    def call(function):
        with contextlib.closing(connection):
            return function()

    with ThreadPoolExecutor(len(functions)) as pool:
        return list(pool.map(call, functions))


def next_line():
    select.select([sys.stdin], [], [])  # with gevent, the hub runs meanwhile
    return sys.stdin.readline()


def blocking(function):
    return function()


run = blocking
