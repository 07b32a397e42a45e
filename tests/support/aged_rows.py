"""Rows of both ORMs behind one interface, and the requests in which the tests of rows' ages load them."""

import asyncio
import contextvars

import celery
import django_rows
import flask
import sqlalchemy as sa
import sqlalchemy_rows
from sqlalchemy import orm

import peerage.testing
from peerage.integrations import django as of_django


def other(function, *args):
    """As another request would."""
    return contextvars.Context().run(function, *args)


class DjangoRows:
    declared, plain = django_rows.Declared, django_rows.Product

    def __init__(self, _stack):
        peerage.testing.clean()
        self.cache = of_django.results.results()

    def create(self, model):
        return model.objects.create()

    def get(self, model, pk):
        return model.objects.get(pk=pk)

    def update(self, model, pk, price):
        model.objects.filter(pk=pk).update(price=price)

    def save(self, row):
        row.save(update_fields=["price"])

    def refresh(self, row):
        row.refresh_from_db()


class AlchemyRows:
    """Its rows are detached, and its cache follows no transactions. So no session counts as a snapshot."""

    declared, plain = sqlalchemy_rows.Declared, sqlalchemy_rows.Product

    def __init__(self, stack):
        self.engine, peers = sa.create_engine("sqlite://"), peerage.Peers()
        stack.callback(self.engine.dispose)
        stack.callback(peers.close)
        sqlalchemy_rows.Base.metadata.create_all(self.engine)
        self.begin, self.cache = orm.sessionmaker(self.engine, expire_on_commit=False).begin, peers.cache()

    def create(self, model):
        self.save(row := model())
        return row

    def get(self, model, pk):
        with self.begin() as db:
            return db.get(model, pk)

    def update(self, model, pk, price):
        with self.begin() as db:
            db.execute(sa.update(model).where(model.id == pk).values(price=price))

    def save(self, row):
        with self.begin() as db:
            db.add(row)

    def refresh(self, row):
        with self.begin() as db:
            db.add(row)
            db.refresh(row)


class Case:
    """One row, and a function of it that is cached in one of several ways."""

    def __init__(self, rows, kind, how="tag"):
        self.rows, self.kind, self.how, self.runs, cache = rows, kind, how, 0, rows.cache
        options = {"ttl": "1h", "tags": ["price"], "channel": "prices" if how == "channel" else None}

        def price(row):
            self.runs += 1
            return row.price

        async def aprice(row):
            return price(row)

        self.function = {
            "declared": lambda: cache.cached(**options)(lambda row: price(row)),
            "async": lambda: cache.cached(**options)(aprice),
            "in a list": lambda: cache.cached(**options)(lambda rows: price(rows[0])),
            "ignored": lambda: cache.cached(ignore=["row"], **options)(lambda pk, row: price(row)),
            "ids": lambda: cache.cached_many(**options)(lambda rows: {row: price(row) for row in rows}),
            "beside ids": lambda: cache.cached_many(ignore=["row"], **options)(
                lambda ids, row: dict.fromkeys(ids, price(row))
            ),
        }[kind]()
        self.model = rows.plain if kind in ("ignored", "beside ids") else rows.declared
        self.created = rows.create(self.model)
        self.pk = self.created.id

    def arguments(self, row):
        return {"in a list": ([row],), "ignored": (row.id, row), "ids": ([row],), "beside ids": ([row.id], row)}.get(
            self.kind, (row,)
        )

    def __call__(self, row):
        found = self.function(*self.arguments(row))
        return asyncio.run(found) if self.kind == "async" else found.popitem()[1] if isinstance(found, dict) else found

    def get(self):
        return self.rows.get(self.model, self.pk)

    def invalidate(self):
        cache = self.rows.cache
        {
            "tag": lambda: cache.invalidate_tag("price"),
            "call": lambda: self.function.invalidate(*self.arguments(self.get())),
            "all": self.function.invalidate_all,
            "clear": cache.clear,
            "channel": lambda: cache.invalidate_channel("prices"),
        }[self.how]()

    def edit(self, price=80):
        self.rows.update(self.model, self.pk, price)
        self.invalidate()


def in_flask(handle):
    app = flask.Flask(__name__)
    app.add_url_rule("/", "page", lambda: handle() or "")
    assert app.test_client().get("/").status_code == 200


def in_celery(handle):
    @celery.Celery(set_as_current=False).task(shared=False)
    def task():
        handle()

    task.apply(throw=True)
