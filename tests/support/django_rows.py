"""Django models for the tests of rows as arguments, and a fixture that makes their tables."""

import django_site  # noqa: F401
import pytest
from django.db import connection, models

import peerage.testing


class Row(models.Model):
    class Meta:
        abstract, app_label = True, "rows"


class Shop(Row):
    rate = models.IntegerField(default=1)


class Product(Row):
    shop = models.ForeignKey(Shop, models.CASCADE, null=True)
    name = models.CharField(max_length=40, default="bread")
    price = models.IntegerField(default=100)
    weight = models.DecimalField(max_digits=8, decimal_places=2, null=True)
    sold = models.DateTimeField(null=True)
    code = models.UUIDField(null=True)
    details = models.JSONField(default=dict)
    photo = models.FileField()

    def __str__(self):
        return self.name


class Offer(Product):
    class Meta(Row.Meta):
        proxy = True


class Book(Product):
    pages = models.IntegerField(default=10)


class Cover(Row):
    product = models.OneToOneField(Product, models.CASCADE, primary_key=True)


class Declared(Row):
    shop = models.ForeignKey(Shop, models.CASCADE, null=True)
    price = models.IntegerField(default=100)

    def __cache_key__(self):
        return self.pk

    def __str__(self):
        return f"for {self.price}"


class Line(Row):
    declared = models.ForeignKey(Declared, models.CASCADE)


class Pair(Row):
    if hasattr(models, "CompositePrimaryKey"):
        pk = models.CompositePrimaryKey("left", "right")
    left, right = models.IntegerField(), models.IntegerField()


TABLES = Shop, Product, Book, Cover, Declared, Line, Pair


def unpickled(row):
    """Pickle itself finds only the models of installed applications."""
    made = type(row).__new__(type(row))
    made.__setstate__(row.__reduce__()[2])
    return made


def create_tables():
    with connection.schema_editor() as schema:
        for model in TABLES:
            schema.create_model(model)


@pytest.fixture(scope="module")
def django_tables():
    create_tables()
    yield
    with connection.schema_editor() as schema:
        for model in reversed(TABLES):
            schema.delete_model(model)


@pytest.fixture
def django_rows(django_tables):
    peerage.testing.clean()
