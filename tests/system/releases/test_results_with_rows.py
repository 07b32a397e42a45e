"""Results with rows of SQLAlchemy open as each release since 0.6.0 has stored them, and after a rollback."""

import pytest
from rig.releases import LAST, PRESENT, V0_6, V0_9, V0_10, since

pytestmark = [pytest.mark.timeout(600), pytest.mark.same_python]

SHOP = """
import inspect, logging, peerage, sqlalchemy as sa
from sqlalchemy import orm

logging.disable()

class Product(orm.declarative_base()):
    __tablename__ = "product"
    id, name = sa.Column(sa.Integer, primary_key=True), sa.Column(sa.String)

engine, cache = sa.create_engine("sqlite://"), peerage.cache(ttl="1h")
Product.metadata.create_all(engine)
joining = {"session": "db"} if "session" in inspect.signature(cache.cached).parameters else {}
db = orm.Session(engine)  # as an argument, it would put its database into the key, which releases before 0.13.0 lack
detached = cache.cached(name="detached", pickle=True)(lambda: db.get(Product, 1))
joined = cache.cached(name="joined", ignore=["db"], pickle=True, **joining)(lambda db: db.get(Product, 1))
columns = cache.cached(name="columns")(lambda: db.execute(sa.select(Product.name)).one())

def main(name):
    with engine.begin() as connection:
        connection.execute(sa.insert(Product).values(id=1, name=name))
    with db:
        print(detached().name, (row := joined(db)).name, row in db, columns().name)

@cache.cached(pickle=True)
def partial():
    print("runs")
    return db.scalar(sa.select(Product).from_statement(sa.text("SELECT id FROM product")))

def show_partial():
    with engine.begin() as connection:
        connection.execute(sa.insert(Product).values(id=1, name="secret"))
    for _ in range(2):
        with db:
            print(vars(partial()).get("name"))
"""


@pytest.mark.parametrize("writer, reader", [*((release, PRESENT) for release in since(V0_6)), (PRESENT, LAST)])
def test_stored_rows_are_hits(writer, reader, recorded, run, peer_env, redis, tmp_path):
    (tmp_path / "shop.py").write_text(SHOP)
    env = peer_env(PYTHONPATH=tmp_path, ENABLE_PEERS="false", REDIS_URL=redis.url, PEER_TIMEOUT=5)
    recorded(lambda: run(writer, "import shop; shop.main('writer')", env))
    columns = "reader" if writer == V0_6 else "writer"  # 0.6.0 can't share a row of columns
    joined = "reader"  # since 0.13.0, its key has the database, which is another one in each process
    assert run(reader, "import shop; shop.main('reader')", env).split() == ["writer", joined, "True", columns]


@pytest.mark.parametrize("writer, reader", [*((release, PRESENT) for release in since(V0_10)), (PRESENT, LAST)])
def test_partly_loaded_rows_are_hits_with_all_their_columns(writer, reader, recorded, run, peer_env, redis, tmp_path):
    (tmp_path / "shop.py").write_text(SHOP)
    env = peer_env(PYTHONPATH=tmp_path, ENABLE_PEERS="false", REDIS_URL=redis.url, PEER_TIMEOUT=5)
    recorded(lambda: run(writer, "import shop; shop.show_partial()", env))
    reads = "import copy, shop; row = shop.partial(); print(copy.copy(row).name, row.name)"
    assert run(reader, reads, env).split() == ["secret", "secret"]


@pytest.mark.parametrize("writer", [V0_9])
def test_unselected_columns_that_0_9_has_stored_are_not_served(writer, recorded, run, peer_env, redis, tmp_path):
    (tmp_path / "shop.py").write_text(SHOP)
    env = peer_env(PYTHONPATH=tmp_path, ENABLE_PEERS="false", REDIS_URL=redis.url, PEER_TIMEOUT=5)

    def shown_by(release):
        return run(release, "import shop; shop.show_partial()", env).split()

    assert recorded(lambda: shown_by(writer)) == ["runs", "None", "secret"]
    assert shown_by(PRESENT) == ["runs", "None", "None"]
    run(PRESENT, "import shop; shop.partial.invalidate(); shop.show_partial()", env)
    assert shown_by(PRESENT) == ["None", "None"]


ORDERS = """
import peerage, sqlalchemy as sa
from sqlalchemy import orm

Base = orm.declarative_base()

class Order(Base):
    __tablename__ = "orders"
    id = sa.Column(sa.Integer, primary_key=True)
    status = sa.Column(sa.String, default="expired")
    lines = orm.relationship("Line")

class EagerOrder(Base):
    __table__ = Order.__table__
    lines = orm.relationship("Line", lazy="selectin", viewonly=True)

class Line(Base):
    __tablename__ = "line"
    id = sa.Column(sa.ForeignKey(Order.id), primary_key=True)

Base.metadata.create_all(engine := sa.create_engine("sqlite://"))
with orm.Session(engine) as db, db.begin():
    db.add(Order(lines=[Line()]))

@peerage.cache("shop", ttl=600).cached(pickle=True)
def order(columns, how):
    print(columns)
    query = sa.select(EagerOrder if how == "eager" else Order)
    if columns == "partial":
        query = query.from_statement(sa.text("SELECT id FROM orders"))
    if how == "option":
        query = query.options(orm.selectinload(Order.lines))
    row = db.scalar(query)
    if how == "lazy":
        row.lines
    return row

for columns in "whole", "partial":
    for how in "plain", "lazy", "option", "eager":
        for _ in range(2):
            with orm.Session(engine) as db:
                order(columns, how)
"""


@pytest.mark.parametrize("writer", [V0_9])
def test_whole_rows_that_0_9_has_stored_are_hits_with_their_relations(writer, recorded, run, peer_env, redis, tmp_path):
    (tmp_path / "orders.py").write_text(ORDERS)
    env = peer_env(PYTHONPATH=tmp_path, ENABLE_PEERS="false", REDIS_URL=redis.url, PEER_TIMEOUT=5)
    assert recorded(lambda: run(writer, "import orders", env)).split() == ["whole"] * 4 + ["partial"] * 4
    assert run(PRESENT, "import orders", env).split() == ["partial"] * 4
