"""The model and requests of Django for random_writes.py."""

import django
import pymysql
import sqlalchemy as sa
from asgiref.sync import sync_to_async
from django.conf import settings
from django.db import DatabaseError, connection, models, transaction

ENGINES = {"sqlite": "sqlite3", "postgresql": "postgresql", "mariadb": "mysql"}
COLUMNS = {"count": "stock", "toggle": "is_new", "json": "extras", "set stock": "stock", "in place": "extras"}


def set_up(url):
    global Product  # for pickle

    pymysql.version_info = 2, 2, 1, "final", 0  # the lowest that Django takes
    pymysql.install_as_MySQLdb()
    url = sa.engine.make_url(url)
    database = {"ENGINE": f"django.db.backends.{ENGINES[url.drivername]}", "NAME": url.database}
    database |= {"USER": url.username or "", "HOST": url.host or "", "PORT": url.port or ""}
    settings.configure(
        DATABASES={"default": database}, INSTALLED_APPS=["peerage.integrations.django"], PEERAGE_WATCH_TABLES=True
    )
    django.setup()

    class Product(models.Model):
        id = models.IntegerField(primary_key=True)
        name = models.TextField(default="a")
        stock = models.IntegerField(default=0)
        price = models.DecimalField(max_digits=8, decimal_places=2, default=5)
        is_new = models.BooleanField(default=False)
        extras = models.JSONField()

        class Meta:
            app_label, db_table = "written", "written_django"

    django.apps.apps.get_model = django.apps.apps.get_registered_model


class Shop:
    joins = (False,)
    conflict = DatabaseError
    can_track = True

    def __init__(self, kind, url, building, blind):
        set_up(url)
        self.is_async = kind.endswith("async")
        self.has_table = False
        self.blind = blind
        self.edits = building | blind | {"in place": lambda row, number: row.extras.update({f"n{number % 4}": number})}

    async def call(self, function):
        return await sync_to_async(function)() if self.is_async else function()

    async def close(self):
        await self.call(lambda: self.change_schema("delete_model"))
        await self.call(lambda: connection.close())

    def change_schema(self, verb):
        with connection.schema_editor() as schema:
            getattr(schema, verb)(Product)

    async def fill(self):
        if not self.has_table:
            self.has_table = True
            await self.call(lambda: self.change_schema("create_model"))
        await self.call(lambda: Product.objects.all().delete())

    async def content(self):
        return await self.call(lambda: list(Product.objects.order_by("id").values_list()))

    async def write_elsewhere(self, pk, number, choice):
        values = [
            {"stock": models.F("stock") + 100},
            {"price": models.F("price") + 1},
            {"is_new": number % 2 == 0},
            {"extras": {"k0": number}},
            {"name": "c"},
        ]
        await self.call(lambda: Product.objects.filter(pk=pk).update(**values[choice]))

    def load(self, pk, _):
        """Return a row. The first time, it has the application's spelling of its price, and its order of keys."""

        def get():
            return Product.objects.get_or_create(pk=pk, defaults={"extras": {"zz": 1, "a": 2}})[0]

        return sync_to_async(get)() if self.is_async else get()

    async def show(self, finder, source, pk):
        row = await finder.find(source, pk, None)
        return row.name, row.stock, row.price, row.is_new, row.extras

    def draw_request(self, draw, _):
        """Return how the row is written, and whether that is in a transaction."""
        return draw.choice(("save", "update_fields", "bulk_update")), draw.random() < 0.5

    def is_blind(self, edits, request):
        return self.blind.keys() >= set(edits) and request[0] != "save"

    async def write(self, finder, source, pk, edits, number, request):
        how, is_atomic = request
        row = await finder.find(source, pk, None)
        for edit in edits:
            self.edits[edit](row, number)
        fields = sorted({COLUMNS.get(edit, edit) for edit in edits})

        def save():
            if how == "bulk_update":
                Product.objects.bulk_update([row], fields)
            else:
                row.save(update_fields=fields if how == "update_fields" else None)

        await self.call(transaction.atomic(save) if is_atomic else save)
