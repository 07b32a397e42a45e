"""The part of tables_shop.py that uses Django."""

import contextlib
import json
import os

import django
from django.conf import settings

KIND, WHERE = os.environ["TEST_DATABASE"], os.environ["TEST_WHERE"]
if KIND == "mariadb":
    import pymysql

    pymysql.install_as_MySQLdb()
DATABASE = {
    "sqlite": {"ENGINE": "django.db.backends.sqlite3", "NAME": WHERE, "OPTIONS": {"timeout": 60}},
    "postgresql": {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "USER": "postgres"},
    "mariadb": {"ENGINE": "django.db.backends.mysql", "NAME": "shop", "USER": "root"},
}[KIND] | {"HOST": "127.0.0.1", "PORT": "" if KIND == "sqlite" else WHERE}
settings.configure(
    DATABASES={"default": DATABASE},
    INSTALLED_APPS=["peerage.integrations.django"],
    ALLOWED_HOSTS=["*"],
    CACHES={"default": {"BACKEND": "peerage.integrations.django.PeerageCache"}},
    PEERAGE_WATCH_TABLES="TEST_UNWATCHED" not in os.environ,
    PEERAGE_WATCH_OTHER_WRITES=json.loads(os.environ.get("TEST_OTHER_WRITES", "false")),
    PEERAGE_SKIP_TABLES=os.environ.get("TEST_SKIP", "").split(),
)
django.setup()

from django.db import connection, models, transaction  # noqa: E402
from django.http import JsonResponse  # noqa: E402
from django.test import RequestFactory  # noqa: E402

from peerage.integrations.django import cache_page, cached, cached_many, invalidate_tag  # noqa: E402, F401

blocks = []


class Shop(models.Model):
    n = models.IntegerField()

    class Meta:
        app_label, db_table = "peerage", "shop"


class Item(models.Model):
    n = models.IntegerField()
    shop = models.ForeignKey(Shop, models.DO_NOTHING)

    class Meta:
        app_label, db_table = "peerage", "item"


def sql(text):
    with connection.cursor() as cursor:
        cursor.execute(text)
        if not cursor.description:
            return None
        return [[value if value is None else int(value) for value in row] for row in cursor]


def autocommit(text):
    return sql(text)


def by_cursor(method, n, *, is_debug=False):
    """Add a row to `other` by a method of Django's cursor that passes its execute wrappers by."""
    connection.force_debug_cursor = is_debug
    with connection.cursor() as cursor:
        if method == "copy":
            with cursor.copy("COPY other FROM STDIN") as copy:
                copy.write_row([n, n])
        elif method == "callproc":
            cursor.callproc("add_other", [n])
        else:
            cursor.executescript(f"INSERT INTO other VALUES ({n}, {n});")
    connection.force_debug_cursor = False


def driver():
    connection.ensure_connection()
    return connection.connection


def begin(*, is_snapshot=False):
    """Begin a transaction, or a savepoint within one."""
    blocks.append(transaction.atomic())
    blocks[-1].__enter__()
    if is_snapshot and KIND != "sqlite":
        sql("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")


def commit():
    blocks.pop().__exit__(None, None, None)


def rollback():
    blocks.pop().__exit__(ValueError, ValueError(), None)


def items():
    return [[item.n, item.shop.n] for item in Item.objects.order_by("pk")]


def load_shop():
    return Shop.objects.prefetch_related("item_set").get(pk=1)


def held_items(shop):
    return shop.item_set.all()


def save(n):
    Item(pk=1, n=n, shop_id=1).save()


def update_all(n):
    Item.objects.update(n=models.F("n") + n)


def insert_many(n):
    Item.objects.bulk_create([Item(pk=n, n=n, shop_id=1), Item(pk=n + 1, n=n, shop_id=1)])


def delete_some(_):
    Item.objects.filter(pk__gt=2).delete()


@cache_page("1h", tables=True)
def view(request):
    return JsonResponse(sql(request.GET["text"]), safe=False)


def page(text):
    return json.loads(view(RequestFactory().get("/", {"text": text})).content)


@contextlib.contextmanager
def test_case():
    """Run the block as Django's TestCase runs a test."""
    from django.test import TestCase

    atomics = TestCase._enter_atomics()
    yield
    TestCase._rollback_atomics(atomics)
