"""Django's rows as arguments: their versions, their identity, tags that name them, and cached properties."""

import asyncio
import dataclasses
import functools
import gc
import threading

import pytest
from django.core.files.base import ContentFile
from django.db import connection, models
from django.utils import functional
from django_rows import Book, Cover, Declared, Offer, Pair, Product, Shop, django_rows, django_tables, unpickled  # noqa: F401
from rig import output_of

from peerage._base.warn_once import warn_once
from peerage.integrations.django import cached, cached_many

pytestmark = pytest.mark.usefixtures("django_rows")
new, get = Product.objects.create, Product.objects.get


class Reader:
    """A cached function that evaluates an expression of its argument."""

    def __init__(self, decorate):
        self.runs = 0

        def read(row, what="row.price"):
            self.runs += 1
            return eval(what)

        self.cached = decorate(read)

    def __call__(self, *args):
        return self.cached(*args)


@pytest.fixture(params=["plain", "of Django", "in a channel"])
def read(request, cache):
    return Reader(
        {"plain": cache.cached, "of Django": cached(ttl="1h"), "in a channel": cache.cached(channel="rows")}[
            request.param
        ]
    )


def test_equal_rows_share_a_result_and_their_key_needs_no_query(read):
    pk, queries = new(shop=Shop.objects.create(), photo="a.png").pk, []
    rows = [get(pk=pk) for _ in range(5)]
    rows[1].refresh_from_db()
    assert rows[2].photo.name == "a.png"
    rows[3] = unpickled(rows[3])
    with connection.execute_wrapper(lambda run, *rest: queries.append(rest) or run(*rest)):
        assert (list(map(read, rows)), read.runs, queries) == ([100] * 5, 1, [])


def test_no_row_gets_the_result_of_another_version(read):
    old = new(details={"sizes": [1]})
    Product.objects.filter(pk=old.pk).update(price=80)
    assert [read(old), read(get(pk=old.pk)), read(Product(price=1)), read(Product(price=2))] == [100, 80, 1, 2]
    assert read(old, "row.details") == {"sizes": [1]}
    old.details["sizes"].append(2)
    assert read(old, "row.details") == {"sizes": [1, 2]}


def test_annotations_prefetches_and_related_rows_count(read):
    shop = Shop.objects.create()
    cheap, _ = new(shop=shop, price=1), new(shop=shop, price=2)
    assert [read(Product.objects.annotate(n=models.Value(n)).get(pk=cheap.pk), "row.n") for n in (1, 2)] == [1, 2]
    prefetches = [models.Prefetch("product_set", Product.objects.filter(price__lte=most)) for most in (1, 2)]
    shops = [Shop.objects.prefetch_related(prefetch).get(pk=shop.pk) for prefetch in prefetches]
    assert [read(row, "len(row.product_set.all())") for row in shops * 2] == [1, 2, 1, 2]
    draft, saved = (Product.objects.select_related("shop").get(pk=cheap.pk) for _ in range(2))
    draft.shop.rate = 50
    assert ([read(row, "row.shop.rate") for row in (draft, saved) * 2], read.runs) == ([50, 1, 50, 1], 6)


def test_a_related_row_counts_by_its_columns_although_it_has_a_cache_key(read):
    rows = [Product(pk=1), Product(pk=1)]
    rows[0].other, rows[1].other = Declared(pk=1, price=1), Declared(pk=1, price=2)
    assert [read(row, "row.other.price") for row in rows] == [1, 2]


def test_an_invalidation_reaches_all_versions_and_classes_of_a_row(read):
    pk, other = Book.objects.create().pk, new()
    replica = get(pk=pk)
    replica._state.db = "replica"
    rows = get(pk=pk), replica, Offer.objects.get(pk=pk), Book.objects.get(pk=pk), Product(pk=pk, price=5)
    for number, stub in enumerate(
        (Product(pk=str(pk)), Book(id=pk), Offer(pk=pk), functional.SimpleLazyObject(lambda: replica)), 1
    ):
        assert [read(row) for row in rows * 2] and read.runs == 5 * number
        read.cached.invalidate(stub)
    assert read(other) == 100 and read.runs == 21


def test_an_invalidation_leaves_other_rows_their_results(cache):
    read, rows = Reader(cache.cached), [new(), new()]
    rows.append(Cover.objects.create(product=rows[0]))  # another table with the same primary key
    for _ in range(2):
        assert [read(row, "row.pk") for row in rows] == [row.pk for row in rows]
        read.cached.invalidate(rows[0], "row.pk")
    assert read.runs == 4


@pytest.mark.skipif(not hasattr(models, "CompositePrimaryKey"), reason="from Django 5.2 on")
def test_a_composite_primary_key(cache):
    read, rows = Reader(cache.cached), [Pair.objects.create(left=1, right=right) for right in (1, 2)]
    for _ in range(2):
        assert [read(row, "row.right") for row in rows] == [1, 2]
        read.cached.invalidate(Pair(left=1, right="2"), "row.right")
    assert read.runs == 3


@dataclasses.dataclass
class Basket:
    products: list


@pytest.mark.parametrize(
    "wrap, what",
    [
        (lambda row: [row], "row[0]"),
        (lambda row: {"a": (1, row)}, "row['a'][1]"),
        (lambda row: Basket([row]), "row.products[0]"),
        (lambda row: functional.SimpleLazyObject(lambda: row), "row"),
    ],
)
def test_rows_inside_other_arguments(read, wrap, what):
    pk = new().pk
    assert [read(wrap(get(pk=pk)), f"{what}.price") for _ in range(2)] == [100, 100]
    assert read(wrap(Product(pk=pk, price=5)), f"{what}.price") == 5
    read.cached.invalidate(wrap(Product(pk=pk)), f"{what}.price")
    assert read(wrap(get(pk=pk)), f"{what}.price") == 100 and read.runs == 3
    for price in 1, 2:
        Product.objects.filter(pk=pk).update(price=price)
        assert read(wrap(Product.objects.defer("price").get(pk=pk)), f"{what}.price") == price


def test_a_run_that_loads_a_deferred_field_is_not_shared(read, caplog):
    shop = Shop.objects.create()
    rows = Product.objects.filter(pk=new(shop=shop).pk)
    for number in 1, 2:
        rows.update(price=number)
        Shop.objects.filter(pk=shop.pk).update(rate=number)
        assert read(rows.only("name").get()) == number
        assert read(rows.select_related("shop").only("shop__id").get(), "row.shop.rate") == number
    assert "loads the deferred field Product.price" in caplog.text
    assert [read(rows.only("name").get(), "row.name") for _ in range(2)] == ["bread"] * 2 and read.runs == 5


def test_a_deferred_field_counts_also_for_a_tag_an_error_and_a_list(cache):
    rows = Product.objects.filter(pk=new().pk)

    def refuse(row):
        raise ValueError(row.price)

    tagged = cache.cached(tags=["price:{row.price}"])(lambda row: row.price)
    refusing = cache.cached(negative_ttl="1h")(refuse)
    many = cache.cached_many(lambda rows: {row: row.price for row in rows})
    for price in 1, 2:
        rows.update(price=price)
        assert [tagged(rows.only("pk").get()), *many(rows.only("pk")).values()] == [price, price]
        with pytest.raises(ValueError, match=str(price)):
            refusing(rows.only("pk").get())


def test_cycles_and_long_chains_have_keys(read):
    def chain(length):
        rows = [Product(pk=number) for number in range(length)]
        for row, following in zip(rows, rows[1:] + rows[:1], strict=True):
            row.following = following
        return rows

    first, second, changed = chain(1001), chain(1001), chain(1001)
    changed[-1].price = 1
    assert [read(rows[0]) for rows in (first, second, changed)] == [100] * 3 and read.runs == 2
    too_long = chain(1002)
    assert [read(too_long[0]), read(too_long[0]), read.runs] == [100, 100, 4]
    read.cached.invalidate(too_long[0])
    assert read(first[0]) == 100 and read.runs == 5


class Money:
    def __init__(self, amount):
        self.amount = amount


@pytest.mark.parametrize(
    "held",
    [
        Money,
        lambda n: {"a": {str(n), "b"}},
        lambda n: memoryview(bytes([n])),
        lambda n: functools.partial(max, n),
        lambda n: functional.SimpleLazyObject(lambda: n),
        lambda n: models.IntegerChoices("Size", "S M")(n).label,
    ],
)
def test_other_objects_in_a_row_count_by_what_they_hold(cache, held):
    read, rows = Reader(cache.cached), [Product(), Product(), Product()]
    for row, number in zip(rows, (1, 1, 2), strict=True):
        row.held = held(number)
    assert [read.cached.lookup(row).tier for row in rows] == ["load", "local", "load"]


@pytest.mark.parametrize(
    "held, said",
    [
        (threading.Lock, "Product.held holds a lock"),
        (object, "holds a object"),
        (Product.objects.all, "a QuerySet that has not run"),
        (lambda: (cycle := []).append(cycle) or cycle, "holds too much"),
        (lambda: [[0] * 1000] * 1000, "holds too much"),
    ],
)
def test_a_row_with_something_unreadable_runs_uncached(cache, caplog, held, said):
    read, row = Reader(cache.cached), Product()
    row.held = held()
    gc.collect()  # the finalizers of earlier tests would fail at the recursion limit
    assert [read(row), read(row), read.runs] == [100, 100, 2]
    [line] = caplog.messages
    assert "runs uncached" in line and said in line and "Pass its id" in line


def test_an_upload_is_not_taken_for_the_file_of_its_name(read):
    rows = [Product(photo=ContentFile(text, "a.txt")) for text in ("old", "new")]
    assert [row.photo.name for row in rows] == ["a.txt"] * 2
    assert [read(row, "row.photo.read()") for row in rows] == ["old", "new"]


def test_a_row_that_keeps_changing_is_reported(cache, caplog):
    read = Reader(cache.cached)
    for price in range(30):
        read(Product(pk=1, price=price))
    assert "keeps running for the same row" in caplog.text


def test_lists_of_rows_and_async_functions():
    rows, runs = [new(price=1), new(price=2)], []

    @cached_many(ttl="1h", tags=["product:{products.pk}"])
    def prices(products):
        runs.extend(products)
        return {product: product.price for product in products}

    @cached(ttl="1h")
    async def price(product):
        runs.append(product)
        return product.price

    assert [*prices(rows).values(), *prices(rows).values(), *(asyncio.run(price(rows[0])) for _ in range(2))] == [
        1,
        2,
        1,
        2,
        1,
        1,
    ]
    prices.invalidate([Product(pk=rows[0].pk)])
    asyncio.run(price.ainvalidate(Product(pk=rows[0].pk)))
    rows[1].price = 3
    assert [*prices(rows).values(), asyncio.run(price(rows[0])), len(runs)] == [1, 3, 1, 6]


def test_the_user_of_a_request_may_be_anonymous():
    program = """if True:
        import django, peerage
        from django.conf import settings
        settings.configure(INSTALLED_APPS=["django.contrib.contenttypes", "django.contrib.auth"])
        django.setup()
        from django.contrib.auth.models import AnonymousUser, User
        from django.utils.functional import SimpleLazyObject
        ann = User(username="ann")
        name = peerage.cache().cached(tags=["user:{user.pk}"])(lambda user: user.username)
        users = SimpleLazyObject(AnonymousUser), AnonymousUser(), SimpleLazyObject(lambda: ann), ann
        print([name.lookup(user)[:2] for user in users])"""
    assert eval(output_of("-c", program)) == [("", "load"), ("", "local"), ("ann", "load"), ("ann", "local")]


# -- tags and channels ---------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "template, tag",
    [
        ("{row.pk}", "{0.pk}"),
        ("{row.shop.pk}/{row.name}", "{0.shop_id}/bread"),
        ("{row.cover.pk}", "None"),
        ("{row.sold.year}", "None"),
    ],
)
def test_a_tag_names_attributes(cache, template, tag):
    read, pk = Reader(cache.cached(tags=[template])), new(shop=Shop.objects.create()).pk
    assert [read(get(pk=pk)), read(get(pk=pk)), read.runs] == [100, 100, 1]
    cache.invalidate_tag(tag.format(get(pk=pk)))
    assert read(get(pk=pk)) == 100 and read.runs == 2


@pytest.mark.parametrize(
    "options, argument, said",
    [
        ({"tags": ["{row}"]}, Product, r"str\(\) of a Product.*\{row.pk\}"),
        ({"channel": "{row}"}, Product, r"\{row.pk\}"),
        ({"tags": ["{row}"]}, lambda: [Product()], r"str\(\) of a Product"),
        ({"tags": ["{row.shop}"]}, lambda: Declared(pk=1, shop=Shop()), r"\{row.shop.pk\}"),
        ({"tags": ["{row.prize}"]}, Product, r"names \{row.prize\}, but .* has no attribute 'prize'"),
    ],
)
def test_a_template_that_could_miss_is_refused(cache, options, argument, said):
    with pytest.raises(TypeError, match=said):
        cache.cached(**options)(lambda row: 1)(argument())


def test_a_declared_row_is_still_spelt_by_its_str_with_a_warning(cache, caplog):
    warn_once.cache_clear()
    read = Reader(cache.cached(tags=["{row}"]))
    read(Declared(pk=1))
    cache.invalidate_tag("for 100")
    assert read(Declared(pk=1)) == 100 and read.runs == 2
    assert ["{row.pk}" in line for line in caplog.messages] == [True]


def test_a_channel_names_only_the_primary_key(cache):
    for template in "{row.price}", "{row.shop.pk}", "{row.pk.real}":
        with pytest.raises(ValueError, match="Only a tag may name other attributes"):
            cache.cached(channel=template)(lambda row: 1)
    with pytest.raises(ValueError, match="plain names of parameters$"):
        cache.cached("{row.pk}")(lambda row: 1)
    read, row = Reader(cache.cached(channel="product:{row.pk}")), new()
    for number, invalidate in enumerate(
        (
            lambda: read.cached.invalidate(Product(pk=row.pk)),
            lambda: cache.invalidate_channel(f"product:{row.pk}"),
            list,
        ),
        1,
    ):
        assert [read(row), read(row), read.runs] == [100, 100, number]
        invalidate()


# -- properties ----------------------------------------------------------------------------------------


@pytest.mark.parametrize("kind", [property, functools.cached_property, functional.cached_property])
@pytest.mark.parametrize("decorate", [cached, cached(ttl="1h", tags=["thing:{self.pk}"])])
def test_cached_stands_above_a_property(kind, decorate):
    runs = []

    class Thing:
        pk = 1

        def __cache_key__(self):
            return self.pk

        @decorate
        @kind
        def label(self):
            """Its text."""
            runs.append(1)
            return len(runs)

    thing = Thing()
    assert [thing.label, Thing().label, Thing.label.__doc__] == [1, 1, "Its text."] and isinstance(Thing.label, kind)
    Thing.label.invalidate(thing)
    assert [thing.label, Thing.label.refresh(thing), thing.label, Thing().label] == [2, 3, 3, 3]


def test_a_cached_property_keeps_its_setter(cache):
    class Thing(Money):
        def __cache_key__(self):
            return self.amount

        @cache.cached
        @property
        def double(self):
            return 2 * self.amount

        @double.setter
        def double(self, value):
            self.amount = value // 2

    thing = Thing(1)
    thing.double = 8
    assert [thing.double, Thing.double.lookup(thing).tier] == [8, "local"]


def test_a_serializer_calls_a_cached_method(monkeypatch):
    from rest_framework import serializers

    monkeypatch.setattr(Product, "offer", cached(name="offer")(lambda self: f"only {self.price}"), raising=False)

    class Offers(serializers.ModelSerializer):
        text = serializers.CharField(source="offer")

        class Meta:
            model, fields = Product, ["offer", "text"]

    assert Offers(new()).data == {"offer": "only 100", "text": "only 100"}


@pytest.mark.parametrize("attribute", ["save", "shop.product_set"])
def test_a_tag_can_not_name_a_method_or_a_manager(attribute):
    with pytest.raises(TypeError, match="which is a method or a manager"):
        cached(tags=[f"kind:{{row.{attribute}}}"])(lambda row: 1)(new(shop=Shop.objects.create()))
