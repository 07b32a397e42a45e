"""A worker whose Django sessions hold cached rows of Django and of SQLAlchemy. It also runs on the last release."""

import os

import django
import django.conf
import peer_worker
import sqlalchemy as sa
from django.contrib.sessions.backends.cache import SessionStore
from django.db import models
from sqlalchemy import orm

import peerage
from peerage.integrations.sqlalchemy import watch_tables

django.conf.settings.configure(
    SECRET_KEY="test",
    INSTALLED_APPS=["peerage.integrations.django"],
    PEERAGE_WATCH_TABLES=True,
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": os.environ["DATABASE"]}},
    CACHES={"default": {"BACKEND": "peerage.integrations.django.PeerageCache"}},
)
django.setup()
django.apps.apps.get_model = django.apps.apps.get_registered_model  # unpickling then needs no installed app
engine = sa.create_engine(f"sqlite:///{os.environ['DATABASE']}")
watch_tables(engine)
cache = peerage.cache("shop", ttl="1h", pickle=True, tables=True)


class Book(models.Model):
    price = models.IntegerField()

    class Meta:
        app_label, db_table = "shop", "book"


class Pen(orm.declarative_base()):
    __tablename__ = "pen"
    id = sa.Column(sa.Integer, primary_key=True)
    price = sa.Column(sa.Integer)


@cache.cached
def book():
    return Book.objects.get()


@cache.cached
def pen():
    with orm.Session(engine) as db:
        return db.get(Pen, 1)


@cache.cached
def columns():
    with orm.Session(engine) as db:
        return db.execute(sa.select(Pen.price)).one()


def prices():
    return [book().price, pen().price, columns().price]


def log_in():
    """Return the key of a new session."""
    session = SessionStore()
    session.update({"book": book(), "pen": pen(), "columns": columns()})
    session.create()
    return session.session_key


def log_out(key):
    SessionStore(key).flush()


def visit(key):
    """Return the prices in a session, and save the session again. Django treats an unreadable session as empty."""
    session = SessionStore(key)
    found = [row.price for row in session.values()]
    if found:
        session.save()
    return found


def raise_prices(key):
    """Add 1 to the prices in the database, through the rows of a session."""
    session = SessionStore(key)
    session["book"].price += 1
    session["book"].save()
    with orm.Session(engine) as db, db.begin():
        db.add(session["pen"])
        session["pen"].price += 1


def main():
    peer_worker.peers = peerage.get_peers()
    peer_worker.main({command.__name__: command for command in (prices, log_in, log_out, visit, raise_prices)})
