"""A Django shop for shop.py.

BENCH_CACHE says how it caches. BENCH_PORT is the port of PostgreSQL, and BENCH_REDIS the URL of Redis.
"""

from __future__ import annotations

import contextlib
import json
import os
import random
import resource
import sys
import time
import zlib
from collections.abc import Callable, Iterator
from typing import Any

import django
from django.conf import settings

import peerage

from .nodes import owners

CACHE, REDIS = os.environ["BENCH_CACHE"], os.environ.get("BENCH_REDIS")
CATEGORIES, PRODUCTS, WRITES, IMPORT_BATCH = 20, 400, 0.05, 100

_SETTINGS: dict[str, dict[str, Any]] = {
    "cacheops": {"INSTALLED_APPS": ["cacheops", "benching"], "CACHEOPS_REDIS": f"{REDIS}/1",
                 "CACHEOPS": {"benching.*": {"ops": "all", "timeout": 3600}}},
    "cachalot": {"INSTALLED_APPS": ["cachalot", "benching"],
                 "CACHES": {"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": f"{REDIS}/2"}}},
    "nothing": {}}
settings.configure(
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "USER": "postgres",
                           "HOST": "127.0.0.1", "PORT": os.environ["BENCH_PORT"]}},
    **_SETTINGS.get(CACHE, {
        "INSTALLED_APPS": ["peerage.integrations.django"], "PEERAGE_WATCH_ROWS": CACHE == "rows",
        "PEERAGE_WATCH_TABLES": CACHE == "tables",
        "CACHES": {"default": {"BACKEND": "peerage.integrations.django.PeerageCache"}}}))
django.setup()

from django.db import connection, models, transaction  # noqa: E402

from peerage.integrations.django import cached, invalidate_tag  # noqa: E402


def _model(name: str, **fields: object) -> Any:
    meta = type("Meta", (), {"app_label": "benching"})
    return type(name, (models.Model,), {"__module__": __name__, "Meta": meta, **fields})


def _to(model: Any) -> object:
    return models.ForeignKey(model, models.DO_NOTHING)


User, Category = _model("User", logins=models.IntegerField(default=0)), _model("Category")
Product = _model("Product", category=_to(Category), price=models.IntegerField())
Line = _model("Line", user=_to(User), product=_to(Product), count=models.IntegerField(default=1))
Order = _model("Order", user=_to(User), total=models.IntegerField())


def _cached(function: Callable[[int], object]) -> Callable[[int], object]:
    if CACHE in _SETTINGS:
        return function
    if CACHE == "tags":
        return cached(ttl="1h", tags=[f"{function.__name__}:{{pk}}"])(function)
    return cached(ttl="1h", tables=True)(function)


def _end(function: str, pk: int) -> None:
    """Invalidate a result by its tag, if this process is the contender that uses tags."""
    if CACHE == "tags":
        invalidate_tag(f"{function}:{pk}")


@_cached
def user(pk: int) -> object:
    return User.objects.get(pk=pk).logins


@_cached
def cart(pk: int) -> object:
    lines = Line.objects.filter(user=pk).order_by("pk").prefetch_related("product")
    return [(line.product.pk, line.product.price, line.count) for line in lines]


@_cached
def orders(pk: int) -> object:
    return [order.total for order in Order.objects.filter(user=pk).order_by("pk")]


@_cached
def catalogue(pk: int) -> object:
    return [(product.pk, product.price) for product in Product.objects.filter(category=pk).order_by("pk")]


def log_in(pk: int, draw: random.Random) -> None:
    User(pk, draw.randrange(10**6)).save(update_fields=["logins"])
    _end("user", pk)


def add_to_cart(pk: int, draw: random.Random) -> None:
    Line.objects.create(user_id=pk, product_id=draw.randint(1, PRODUCTS))
    _end("cart", pk)


def change_counts(pk: int, _draw: random.Random) -> None:
    Line.objects.filter(user=pk).update(count=models.F("count") + 1)
    _end("cart", pk)


def check_out(pk: int, draw: random.Random) -> None:
    with transaction.atomic():
        Order.objects.create(user_id=pk, total=draw.randrange(1000))
        Line.objects.filter(user=pk).delete()
    _end("cart", pk)
    _end("orders", pk)


def change_price(_pk: int, draw: random.Random) -> None:
    product = Product.objects.get(pk=draw.randint(1, PRODUCTS))
    product.price += 1
    product.save()
    _end("catalogue", product.category_id)
    for pk in Line.objects.filter(product=product).values_list("user", flat=True) if CACHE == "tags" else ():
        _end("cart", pk)


def _make_tables(users: int) -> None:
    with connection.cursor() as cursor:
        cursor.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
    with connection.schema_editor() as editor:
        for model in User, Category, Product, Line, Order:
            editor.create_model(model)
    User.objects.bulk_create(User() for _ in range(users))
    Category.objects.bulk_create(Category() for _ in range(CATEGORIES))
    Product.objects.bulk_create(Product(category_id=n % CATEGORIES + 1, price=n) for n in range(PRODUCTS))
    Line.objects.bulk_create(Line(user_id=n % users + 1, product_id=n + 1) for n in range(2 * users))


@contextlib.contextmanager
def _noting_statements() -> Iterator[list[object]]:
    statements = []

    def note(execute: Callable[..., object], text: object, *rest: object) -> object:
        statements.append(text)
        return execute(text, *rest)

    with connection.execute_wrapper(note):
        yield statements


def serve(requests: int, users: int) -> dict[str, object]:
    """Fill the cache, and then serve random requests. A read that sends no statement counts as a hit."""
    _make_tables(users)
    for pk in range(1, users + 1):
        for function in user, cart, orders, catalogue:
            function(pk if function is not catalogue else pk % CATEGORIES + 1)
    draw, answers, hits = random.Random(0), [], 0
    with _noting_statements() as statements:
        for _ in range(requests):
            pk, before = draw.randint(1, users), len(statements)
            if draw.random() < WRITES:
                writes = [log_in, add_to_cart, change_counts, check_out, change_price]
                [write] = draw.choices(writes, [25, 40, 15, 15, 5])
                write(pk, draw)
            else:
                [read] = draw.choices([user, cart, orders, catalogue], [40, 25, 10, 25])
                answers.append(zlib.crc32(repr(read(pk % CATEGORIES + 1 if read is catalogue else pk)).encode()))
                hits += len(statements) == before
    return {"hits": hits, "statements": len(statements), "answers": answers}


def time_hit(calls: int) -> float:
    """Return the microseconds of CPU time that a hit of a user takes."""
    user(1)
    began = time.thread_time_ns()
    for _ in range(calls):
        user(1)
    return (time.thread_time_ns() - began) / calls / 1000


def count_quiet_runs() -> int:
    """Read 200 users, and return how many of them missed. An import of orders should invalidate none of them."""
    with _noting_statements() as statements:
        for pk in range(1, 201):
            user(pk)
    return len(statements)


def import_orders(rows: int) -> None:
    for at in range(0, rows, IMPORT_BATCH):
        Order.objects.bulk_create(Order(user_id=n % 200 + 1, total=n) for n in range(at, at + IMPORT_BATCH))


def main() -> None:
    peers = peerage.get_peers()
    commands: dict[str, Callable[..., object]] = {
        "start": lambda: peers.start() and None, "ready": lambda: len(owners(peers)),
        "memory": lambda: resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024,
        **{each.__name__: each for each in (serve, time_hit, count_quiet_runs, import_orders)}}
    for line in sys.stdin:
        do, *arguments = json.loads(line)
        print(json.dumps(commands[do](*arguments)), flush=True)
