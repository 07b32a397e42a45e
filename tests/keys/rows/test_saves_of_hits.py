"""`save()` of a cached row of Django overwrites no newer value."""

import decimal

import django
import pytest
from django.core.cache import cache as django_cache
from django.db import DatabaseError, connection, models, router
from django.test.utils import CaptureQueriesContext
from django_rows import Book, Offer, Product, Row, Shop, django_rows, django_tables  # noqa: F401
from rig import output_of

from peerage.integrations.django import cached

pytestmark = pytest.mark.usefixtures("django_rows")


class Note(Row):
    text = models.TextField(default="")
    changed = models.DateTimeField(auto_now=True)


@pytest.fixture(autouse=True)
def _let_pickle_find_the_models(monkeypatch):
    from django.apps import apps

    monkeypatch.setattr(apps, "get_model", apps.get_registered_model)


@pytest.fixture(params=["cached", "of Django", "cached_many", "get_or_load"])
def hit(request, peers):
    """hit(load) -> what a hit gives for the result of `load`."""
    cache = peers.cache("c", pickle=True)

    def get(load):
        many = cache.cached_many(lambda ids: {1: load()})
        find = {
            "cached": cache.cached(lambda: load()),
            "of Django": cached(ttl="1h", pickle=True)(lambda: load()),
            "cached_many": lambda: many([1])[1],
            "get_or_load": lambda: cache.get_or_load("row", load),
        }[request.param]
        find()
        return find()

    return get


@pytest.mark.quick
@pytest.mark.parametrize("model", [Product, Offer, Book])
@pytest.mark.parametrize("only", [(), ("name", "price")])
def test_a_save_that_would_overwrite_a_newer_value_raises(hit, model, only):
    rows = model.objects.filter(pk=model.objects.create().pk)
    row = hit(lambda: rows.only(*only).get() if only else rows.get())
    rows.update(price=80)
    row.name = "rye"
    with pytest.raises(DatabaseError, match="newer change of price; the result is invalidated"):
        row.save()
    row.save(update_fields=["name"])
    assert rows.values_list("name", "price").get() == ("rye", 80)
    row.refresh_from_db()
    row.save()


@pytest.mark.quick
@pytest.mark.parametrize("options", [{}, {"fields": ["id", "price"]}, {"fields": ["price", "shop"]}])
def test_a_refreshed_column_can_get_its_cached_value_again(hit, options):
    row = hit(lambda: Product.objects.create(price=90))
    rows = Product.objects.filter(pk=row.pk)
    rows.update(price=80)
    row.refresh_from_db(**options)
    row.price = 90
    with CaptureQueriesContext(connection) as queries:
        row.save()
    assert rows.get().price == 90
    assert len(queries) == (2 if options else 1)


@pytest.mark.parametrize("option", ["fields", "from_queryset"] if django.VERSION >= (5, 1) else ["fields"])
def test_a_column_that_a_refresh_leaves_out_is_still_checked(hit, option):
    row = hit(lambda: Product.objects.create(price=90))
    Product.objects.filter(pk=row.pk).update(price=80)
    row.refresh_from_db(**{option: ["id", "name"] if option == "fields" else Product.objects.only("name")})
    with pytest.raises(DatabaseError, match="price"):
        row.save()


@pytest.mark.parametrize(("options", "expected"), [({}, 1), ({"using": None}, 1), ({"using": "default"}, 0)])
def test_a_save_asks_the_router_as_often_as_without_a_cache(hit, monkeypatch, options, expected):
    row = hit(Shop.objects.create)
    asked = []
    monkeypatch.setattr(router, "db_for_write", lambda model, **_: asked.append(model) or "default")
    row.save(**options)
    assert len(asked) == expected


def test_the_rows_of_a_queryset_and_their_related_rows_are_checked(hit):
    pk = Product.objects.create(shop=Shop.objects.create()).pk
    (row,) = hit(lambda: Product.objects.filter(pk=pk).select_related("shop"))
    Shop.objects.update(rate=2)
    with pytest.raises(DatabaseError, match="rate"):
        row.shop.save()


def test_a_deleted_row_comes_back_only_on_purpose(hit):
    row = hit(Shop.objects.create)
    Shop.objects.filter(pk=row.pk).delete()
    with pytest.raises(DatabaseError, match="deleted"):
        row.save()
    row.pk = None
    row.save()
    assert Shop.objects.filter(pk=row.pk).exists()


def test_edits_are_saved_if_nothing_else_is_newer(hit):
    row = hit(lambda: Product.objects.create(weight="1.5", details={"sizes": [1]}, photo="a.png"))
    rows = Product.objects.filter(pk=row.pk)
    rows.update(name="newer")
    assert row.photo.name == "a.png"
    row.details["sizes"].append(2)
    row.price = 70
    row.name = "rye"
    row.save(update_fields=["name"])
    row.name = "bread"
    row.save()
    saved = "bread", 70, {"sizes": [1, 2]}, decimal.Decimal("1.5")
    assert rows.values_list("name", "price", "details", "weight").get() == saved
    with CaptureQueriesContext(connection) as queries:
        row.save()
    assert len(queries) == 1


def test_a_column_that_each_save_sets_is_no_obstacle(hit):
    with connection.schema_editor() as schema:
        schema.create_model(Note)
    try:
        row = hit(Note.objects.create)
        Note.objects.get().save()
        row.text = "new"
        row.save()
        assert Note.objects.get().text == "new"
    finally:
        with connection.schema_editor() as schema:
            schema.delete_model(Note)


def test_the_rows_of_the_caller_and_of_djangos_own_cache_are_saved_as_ever(cache):
    row = cache.cached(pickle=True)(lambda: Shop.objects.create())()
    django_cache.get_or_set("shop", lambda: row)
    for own in row, django_cache.get("shop"):
        Shop.objects.update(rate=2)
        own.save()
        assert Shop.objects.get(pk=row.pk).rate == 1


READER = """
import asyncio, sys, peerage
cache = peerage.cache("rows", pickle=True)
import django, django.conf
database = {"ENGINE": "django.db.backends.sqlite3", "NAME": sys.argv[1] + "/db"}
django.conf.settings.configure(DATABASES={"default": database}, INSTALLED_APPS=["django.contrib.contenttypes"])
django.setup()
import pickle
from django.contrib.contenttypes.models import ContentType
if sys.argv[2] == "store":
    with django.db.connection.schema_editor() as schema:
        schema.create_model(ContentType)
    cache.get_or_load("row", lambda: ContentType.objects.create(model="old"))
    open(sys.argv[1] + "/row", "wb").write(pickle.dumps(cache.get("row")))
    ContentType.objects.update(model="new")
else:
    try:
        asyncio.run(pickle.load(open(sys.argv[1] + "/row", "rb")).asave())
    except django.db.DatabaseError:
        print("refused")
"""


def test_a_process_that_has_stored_no_row_checks_too(tmp_path):
    assert [output_of("-c", READER, str(tmp_path), step).strip() for step in ("store", "save")] == ["", "refused"]


@pytest.mark.quick
def test_bulk_update_checks_all_rows_with_one_query(hit):
    shops = Shop.objects.filter(pk__in=[Shop.objects.create().pk for _ in range(3)])
    rows = hit(lambda: list(shops.all()))
    for row in rows:
        row.rate += 1
    shops.filter(pk=rows[2].pk).update(rate=5)
    with pytest.raises(DatabaseError, match="rate"), CaptureQueriesContext(connection) as queries:
        Shop.objects.bulk_update(rows, ["rate"])
    assert len(queries) == 1 and sorted(shops.values_list("rate", flat=True)) == [1, 1, 5]


@pytest.mark.quick
def test_a_column_that_the_database_spells_otherwise_is_no_conflict(hit):
    row = hit(lambda: Product.objects.create(weight=decimal.Decimal(5), price="7"))
    row.weight += 1
    row.price = 8
    row.save(update_fields=iter(["weight", "price"]))
    assert Product.objects.values_list("weight", "price").get(pk=row.pk) == (6, 8)


@pytest.mark.quick
def test_set_raises_if_it_would_drop_a_newer_member_and_its_retry_is_saved(cache):
    shop = Shop.objects.create()
    Product.objects.create(shop=shop, name="old")
    find = cache.cached(pickle=True)(lambda: Shop.objects.prefetch_related("product_set").get(pk=shop.pk))
    find()
    Product.objects.create(shop=shop, name="newer")

    def drop_old():
        products = find().product_set
        products.set([product for product in products.all() if product.name != "old"])

    with pytest.raises(DatabaseError, match="related Product"):
        drop_old()
    drop_old()
    find()
    drop_old()
    assert [product.name for product in find().product_set.all()] == ["newer"]
