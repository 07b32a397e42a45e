"""A Django shop for shop.py.

BENCH_CACHE says how it caches. BENCH_PORT is the port of PostgreSQL, and BENCH_REDIS the URL of Redis.
"""

from __future__ import annotations

import inspect
import os
import resource
import time
from collections.abc import Callable
from typing import Any

import django
from django.conf import settings

import peerage

from .nodes import owners
from .shop_requests import Shop, answer_commands

CACHE, REDIS = os.environ["BENCH_CACHE"], os.environ.get("BENCH_REDIS")
IMPORT_BATCH = 100

_SETTINGS: dict[str, dict[str, Any]] = {
    "cacheops": {
        "INSTALLED_APPS": ["cacheops", "benching"],
        "CACHEOPS_REDIS": f"{REDIS}/1",
        "CACHEOPS": {"benching.*": {"ops": "all", "timeout": 3600}},
    },
    "cachalot": {
        "INSTALLED_APPS": ["cachalot", "benching"],
        "CACHES": {"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": f"{REDIS}/2"}},
    },
    "nothing": {"INSTALLED_APPS": ["benching"]},
}
settings.configure(
    DATABASES={
        "default": {
            "ENGINE": "django.db.backends.postgresql",
            "NAME": "postgres",
            "USER": "postgres",
            "HOST": "127.0.0.1",
            "PORT": os.environ["BENCH_PORT"],
        }
    },
    **_SETTINGS.get(
        CACHE,
        {
            "INSTALLED_APPS": ["peerage.integrations.django", "benching"],
            "PEERAGE_WATCH_ROWS": CACHE == "rows",
            "PEERAGE_WATCH_TABLES": CACHE == "tables",
            "CACHES": {"default": {"BACKEND": "peerage.integrations.django.PeerageCache"}},
        },
    ),
)
django.setup()

from django.db import connection, models, transaction  # noqa: E402

from peerage.integrations.django import cached, invalidate_tag  # noqa: E402

statements: list[object] = []


def note_statement(execute: Callable[..., object], text: object, *rest: object) -> object:
    statements.append(text)
    return execute(text, *rest)


def model(title: str, **fields: object) -> Any:
    meta = type("Meta", (), {"app_label": "benching", "db_table": title.lower()})
    return type(title, (models.Model,), {"__module__": __name__, "Meta": meta, **fields})


def _to(other: Any) -> object:
    return models.ForeignKey(other, models.DO_NOTHING)


Country, Label = (model(title, name=models.TextField()) for title in ("Country", "Label"))
Category = model("Category", name=models.TextField(), slug=models.SlugField(unique=True))
Product = model("Product", category=_to(Category), price=models.IntegerField(), labels=models.ManyToManyField(Label))
Customer = model(
    "Customer",
    country=_to(Country),
    slug=models.SlugField(unique=True),
    logins=models.IntegerField(),
    wishes=models.ManyToManyField(Product, related_name="wishers"),
)
Line = model("Line", customer=_to(Customer), product=_to(Product), amount=models.IntegerField(default=1))
Purchase = model("Purchase", customer=_to(Customer))
Item = model("Item", purchase=_to(Purchase), price=models.IntegerField())


def _cached(function: Callable[[Any], object]) -> Callable[[Any], object]:
    if CACHE in _SETTINGS:
        return function
    if CACHE == "tags":
        [parameter] = inspect.signature(function).parameters
        return cached(ttl="1h", tags=[f"{function.__name__}:{{{parameter}}}"])(function)
    return cached(ttl="1h", tables=True)(function)


def _end(function: str, *keys: object) -> None:
    """Invalidate results by their tags, if this process is the contender that uses tags."""
    for key in keys if CACHE == "tags" else ():
        invalidate_tag(f"{function}:{key}")


@_cached
def user(pk: int) -> object:
    customer = Customer.objects.select_related("country").get(pk=pk)
    return customer.logins, customer.country.name


@_cached
def cart(pk: int) -> object:
    lines = Line.objects.filter(customer=pk).order_by("pk").select_related("product__category")
    return [(line.product.category.name, line.product.price, line.amount) for line in lines]


@_cached
def orders(pk: int) -> object:
    purchases = Purchase.objects.filter(customer=pk).order_by("pk")
    return list(purchases.values_list("pk").annotate(models.Sum("item__price")))


@_cached
def wishes(slug: str) -> object:
    return [(product.pk, product.price) for product in Product.objects.filter(wishers__slug=slug).order_by("pk")]


@_cached
def catalogue(slug: str) -> object:
    products = Product.objects.filter(category__slug=slug).order_by("pk").prefetch_related("labels")
    return [(product.price, sorted(label.name for label in product.labels.all())) for product in products]


def log_in(pk: int, _product: int) -> None:
    customer = Customer.objects.get(pk=pk)
    customer.logins += 1
    customer.save(update_fields=["logins"])
    _end("user", pk)


def add_to_cart(pk: int, product: int) -> None:
    Line.objects.create(customer_id=pk, product_id=product)
    _end("cart", pk)


def change_counts(pk: int, _product: int) -> None:
    Line.objects.filter(customer=pk).update(amount=models.F("amount") + 1)
    _end("cart", pk)


def check_out(pk: int, product: int) -> None:
    with transaction.atomic():
        purchase = Purchase.objects.create(customer_id=pk)
        Item.objects.bulk_create(Item(purchase=purchase, price=product + n) for n in range(3))
        Line.objects.filter(customer=pk).delete()
    _end("cart", pk)
    _end("orders", pk)


def wish(pk: int, product: int) -> None:
    customer = Customer.objects.get(pk=pk)
    customer.wishes.add(product)
    _end("wishes", customer.slug)


def change_price(_pk: int, product: int) -> None:
    row = Product.objects.get(pk=product)
    row.price += 1
    row.save()
    if CACHE == "tags":
        _end("catalogue", row.category.slug)
        _end("cart", *row.line_set.values_list("customer", flat=True))
        _end("wishes", *row.wishers.values_list("slug", flat=True))


def backend() -> object:
    """Return the id of the server's process for this one's connection."""
    return connection.connection.info.backend_pid


@_cached
def count_items(pk: int) -> object:
    """Count the items up to this id, in a way that follows each of their rows."""
    return sum(Item.objects.filter(pk__in=range(pk)[at : at + 250]).count() for at in range(0, pk, 250))


def time_hit(rows: int, calls: int) -> float:
    """Return the microseconds of CPU time that a repeated hit takes, of a result that has read so many rows."""
    count_items(rows)
    began = time.thread_time_ns()
    for _ in range(calls):
        count_items(rows)
    return (time.thread_time_ns() - began) / calls / 1000


def count_quiet_runs() -> int:
    """Read 200 users, and return how many of them missed. An import of orders should invalidate none of them."""
    statements.clear()
    for pk in range(1, 201):
        user(pk)
    return len(statements)


def import_orders(rows: int) -> None:
    for at in range(0, rows, IMPORT_BATCH):
        Purchase.objects.bulk_create(Purchase(customer_id=n % 200 + 1) for n in range(at, at + IMPORT_BATCH))
        statements.clear()


def start() -> None:
    peerage.get_peers().start()


def ready() -> int:
    return len(owners(peerage.get_peers()))


def memory() -> float:
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024


def main() -> None:
    shop = Shop(globals())
    with connection.execute_wrapper(note_statement):
        answer_commands(shop.fill, shop.serve, backend, time_hit, count_quiet_runs, import_orders, start, ready, memory)
