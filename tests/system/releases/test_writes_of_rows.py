"""Writes of a row stored by an earlier release obey the current rules, and a rollback loses none of the checks."""

import pytest
from rig.releases import LAST, PRESENT, V0_13, since

pytestmark = pytest.mark.timeout(600)

SQLALCHEMY = """
import os, peerage, sqlalchemy as sa
from sqlalchemy import orm

class Product(orm.declarative_base()):
    __tablename__ = "product"
    id, name, price = sa.Column(sa.Integer, primary_key=True), sa.Column(sa.String), sa.Column(sa.Integer)

engine, cache = sa.create_engine(f"sqlite:///{os.environ['DATABASE']}"), peerage.cache(ttl="1h", pickle=True)
conflict = orm.exc.StaleDataError
way = os.environ["WAY"]
options = {"session": "db"} if way == "joined" else {}
inner = cache.cached(name="inner", ignore=["db"], **options)(lambda db: db.get(Product, 1))
outer = cache.cached(name="outer", ignore=["db"], dependent=False, **options)(lambda db: inner(db))
if way == "detached":  # a session as an argument puts the database's path into the key, which no recording can have
    inner = cache.cached(name="inner")(lambda: orm.Session(engine).get(Product, 1))
    detached = cache.cached(name="outer", dependent=False)(lambda: inner())
    outer = lambda db: detached()

def sql(statement):
    with engine.begin() as db:
        result = db.exec_driver_sql(statement)
        return result.returns_rows and result.one()

def create():
    Product.metadata.create_all(engine)

def price():
    with orm.Session(engine) as db:
        return outer(db).price

def edit(name, change):
    with orm.Session(engine) as db, db.begin():
        row = outer(db)
        row = db.merge(row, load=False) if way == "merged" else db.add(row) or row
        setattr(row, name, change(getattr(row, name)))
"""

DJANGO = """
import copy, os, django, django.conf, peerage
database = {"ENGINE": "django.db.backends.sqlite3", "NAME": os.environ["DATABASE"]}
django.conf.settings.configure(DATABASES={"default": database})
django.setup()
from django.db import DatabaseError as conflict, connection, models

class Product(models.Model):
    name, price = models.TextField(), models.IntegerField()
    class Meta:
        app_label, db_table = "shop", "product"

django.apps.apps.get_model = django.apps.apps.get_registered_model
cache = peerage.cache(ttl="1h", pickle=True)
inner = cache.cached(name="inner")(lambda: Product.objects.get())
outer = cache.cached(name="outer", dependent=False)(lambda: inner())

def sql(statement):
    return connection.cursor().execute(statement).fetchone()

def create():
    with connection.schema_editor() as schema:
        schema.create_model(Product)

def price():
    return outer().price

def edit(name, change):
    row = outer()
    setattr(row, name, change(getattr(row, name)))
    try:
        row.save(update_fields=None if os.environ["WAY"] == "save" else [name])
    finally:
        copy.deepcopy(row)
"""

STORES = """
from shop import *
create()
sql("insert into product values (1, 'old', 5)")
price()
sql("update product set price = 7, name = 'newer'")
"""

ADDS_ONE = """
from shop import *
print(price())
for _ in range(3):
    try:
        edit("price", lambda price: price + 1)
    except conflict:
        print("refused")
    price()
print(*sql("select price from product"), price())
"""
WAYS = "joined", "added", "merged", "save", "update_fields"


@pytest.fixture
def env(way, peer_env, redis, tmp_path):
    (tmp_path / "shop.py").write_text(DJANGO if way in ("save", "update_fields") else SQLALCHEMY)
    settings = {"ENABLE_PEERS": "false", "REDIS_URL": redis.url, "PEER_TIMEOUT": 5}
    return peer_env(PYTHONPATH=tmp_path, DATABASE=tmp_path / "db", WAY=way, **settings)


@pytest.mark.same_python
@pytest.mark.parametrize("way", ["detached", "save", "update_fields"])
@pytest.mark.parametrize("writer", since(V0_13))
def test_a_write_of_a_stored_row_is_checked_and_its_retry_is_saved(writer, recorded, run, env):
    """The rows of 0.13.0 name no holders, and later ones do."""
    recorded(lambda: run(writer, STORES, env), files=["db"])
    assert run(PRESENT, ADDS_ONE, env).split() == ["5", "refused", "9", "9"]


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize(("first", "second"), [(LAST, PRESENT), (PRESENT, LAST)])
def test_each_release_checks_the_writes_of_the_others_rows(first, second, run, env):
    run(first, STORES, env)
    assert run(second, ADDS_ONE, env).split() == ["5", "refused", "9", "9"]


SESSIONS = """
from shop import *
db = orm.scoped_session(orm.sessionmaker(engine))
in_scope = cache.cached(name="in_scope")(lambda: db.get(Product, 1))
find = in_scope if way == "scoped" else lambda: inner(db())
"""


@pytest.mark.parametrize("way", ["ignored", "scoped"])
@pytest.mark.parametrize(("first", "second"), [(LAST, PRESENT), (PRESENT, LAST)])
def test_a_row_of_the_other_release_is_a_hit_whose_edit_is_saved(first, second, run, env):
    run(first, f"""{SESSIONS}create(), sql("insert into product values (1, 'old', 5)"), find()""", env)
    adds = "db.add(row)" if second == LAST else ""
    edits = f"""{SESSIONS}
sql("update product set price = 7")
row = find()
print(row.price)
row.name = "new"
{adds}
db.commit()
print(*sql("select name, price from product"))
"""
    assert run(second, edits, env).split() == ["5", "new", "7"]
