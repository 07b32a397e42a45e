"""Flask with SQLAlchemy. The functions use the request's session, and `g` and `request` of Flask."""

import dataclasses
import os

import flask
import sqlalchemy
from shop import DAYS, TENANTS, USERS, count_run, name
from sqlalchemy import orm

import peerage

engine = sqlalchemy.create_engine(f"sqlite:///{os.environ['TEST_DATABASE']}")
app = flask.Flask(__name__)


class Base(orm.DeclarativeBase):
    pass


class User(Base):
    __tablename__ = "users"
    tenant: orm.Mapped[str] = orm.mapped_column(primary_key=True)
    number: orm.Mapped[int] = orm.mapped_column(primary_key=True)
    name: orm.Mapped[str]
    orders: orm.Mapped[list["Order"]] = orm.relationship(order_by="Order.number")


class Order(Base):
    __tablename__ = "orders"
    id: orm.Mapped[int] = orm.mapped_column(primary_key=True)
    tenant: orm.Mapped[str]
    user: orm.Mapped[int]
    number: orm.Mapped[int]
    __table_args__ = (sqlalchemy.ForeignKeyConstraint(["tenant", "user"], ["users.tenant", "users.number"]),)


def fill():
    Base.metadata.create_all(engine)
    with orm.Session(engine) as session:
        session.add_all(
            User(tenant=tenant, number=n, name=name(tenant, n), orders=[Order(number=n), Order(number=n + 1)])
            for tenant in TENANTS for n in range(1, USERS + 1))  # fmt: skip
        session.commit()


def language():
    return flask.request.accept_languages.best_match(DAYS)


cache = peerage.cache(ttl="1s", vary=(lambda: flask.g.tenant, language))


@app.before_request
def begin():
    flask.g.tenant = flask.request.headers["tenant"]
    flask.g.session = orm.Session(engine)


@app.teardown_request
def end(error):
    flask.g.session.close()


@dataclasses.dataclass
class Page:
    name: str
    orders: tuple[int, ...]
    day: str


@cache.cached(acknowledge=["request"])      # for g.session
def user(number) -> User:
    """A row belongs to its session, so every caller gets one of its own."""
    found = flask.g.session.get(User, (flask.g.tenant, number))
    return found or flask.abort(404, f"{flask.g.tenant} has no user {number}")


@cache.cached(acknowledge=["request"])      # user() reads g.session for it
def page(number) -> Page:
    count_run()
    row = user(number)
    return Page(row.name, tuple(order.number for order in row.orders), DAYS[language()])


@app.errorhandler(404)
def missing(error):
    return {"error": error.description}, 404


@app.get("/user/<int:number>")
def show(number):
    assert user(number).orders[0].number == number
    return dataclasses.asdict(page(number))
