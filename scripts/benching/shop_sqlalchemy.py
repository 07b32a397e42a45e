"""The shop of shop_django.py, written with SQLAlchemy. It takes the same environment variables."""

from __future__ import annotations

import contextlib
import inspect
import os
from collections.abc import Callable, Iterator
from typing import Any

import sqlalchemy as sa
from sqlalchemy.orm import DeclarativeBase, joinedload, relationship, scoped_session, selectinload, sessionmaker

import peerage
from peerage.integrations.sqlalchemy import watch_tables

from .shop_requests import Shop, answer_commands

CACHE = os.environ["BENCH_CACHE"]

engine = sa.create_engine(f"postgresql+psycopg://postgres@127.0.0.1:{os.environ['BENCH_PORT']}/postgres")
if CACHE in ("rows", "tables"):
    watch_tables(engine, rows=CACHE == "rows")
Session, cache = sessionmaker(engine), peerage.cache("shop", ttl="1h")
db = scoped_session(Session)  # of the requests that read
statements: list[str] = []
sa.event.listen(engine, "before_cursor_execute", lambda _connection, _cursor, text, *_: statements.append(text))


class Base(DeclarativeBase):
    pass


def _model(name: str, **relationships: object) -> Any:
    return type(name, (Base,), {"__table__": Base.metadata.tables[name], **relationships})


Base.metadata.reflect(engine)
Country, Category, Label, Item = map(_model, ("country", "category", "label", "item"))
Product = _model("product", category=relationship(Category), labels=relationship(Label, "product_labels"))
Customer = _model(
    "customer", country=relationship(Country), wishes=relationship(Product, "customer_wishes", backref="wishers")
)
Line, Purchase = _model("line", product=relationship(Product)), _model("purchase", items=relationship(Item))


def _cached(function: Callable[[Any], object]) -> Callable[[Any], object]:
    if CACHE == "tags":
        [parameter] = inspect.signature(function).parameters
        return cache.cached(tags=[f"{function.__name__}:{{{parameter}}}"])(function)
    return function if CACHE == "nothing" else cache.cached(tables=True)(function)


def _end(function: str, *keys: object) -> None:
    """Invalidate results by their tags, if this process is the contender that uses tags."""
    for key in keys if CACHE == "tags" else ():
        cache.invalidate_tag(f"{function}:{key}")


@contextlib.contextmanager
def request(pk: int) -> Iterator[None]:
    """Let the session hold the current user, as a login does."""
    with db() as session:
        session.info["user"] = session.get_one(Customer, pk)
        yield


@_cached
def user(pk: int) -> object:
    customer = db.get_one(Customer, pk)
    return customer.logins, customer.country.name


@_cached
def cart(pk: int) -> object:
    query = sa.select(Line).filter_by(customer_id=pk).options(joinedload(Line.product).joinedload(Product.category))
    return [
        (line.product.category.name, line.product.price, line.amount) for line in db.scalars(query.order_by(Line.id))
    ]


@_cached
def orders(pk: int) -> object:
    query = sa.select(Purchase.id, sa.func.sum(Item.price)).outerjoin(Purchase.items).where(Purchase.customer_id == pk)
    return list(map(tuple, db.execute(query.group_by(Purchase.id).order_by(Purchase.id))))


@_cached
def wishes(slug: str) -> object:
    query = sa.select(Product).join(Product.wishers).where(Customer.slug == slug).order_by(Product.id)
    return [(product.id, product.price) for product in db.scalars(query)]


@_cached
def catalogue(slug: str) -> object:
    query = sa.select(Product).join(Product.category).filter_by(slug=slug).order_by(Product.id)
    query = query.options(selectinload(Product.labels))
    return [(product.price, sorted(label.name for label in product.labels)) for product in db.scalars(query)]


def log_in(pk: int, _product: int) -> None:
    with Session.begin() as session:
        session.get_one(Customer, pk).logins += 1
    _end("user", pk)


def add_to_cart(pk: int, product: int) -> None:
    with Session.begin() as session:
        session.add(Line(customer_id=pk, product_id=product, amount=1))
    _end("cart", pk)


def change_counts(pk: int, _product: int) -> None:
    with Session.begin() as session:
        session.execute(sa.update(Line).filter_by(customer_id=pk).values(amount=Line.amount + 1))
    _end("cart", pk)


def check_out(pk: int, product: int) -> None:
    with Session.begin() as session:
        session.add(Purchase(customer_id=pk, items=[Item(price=product + n) for n in range(3)]))
        session.execute(sa.delete(Line).filter_by(customer_id=pk))
    _end("cart", pk)
    _end("orders", pk)


def wish(pk: int, product: int) -> None:
    with Session.begin() as session:
        customer = session.get_one(Customer, pk)
        customer.wishes.append(session.get_one(Product, product))
        slug = customer.slug
    _end("wishes", slug)


def change_price(_pk: int, product: int) -> None:
    with Session(expire_on_commit=False) as session:
        row = session.get_one(Product, product)
        row.price += 1
        session.commit()
        if CACHE == "tags":
            _end("catalogue", row.category.slug)
            _end("cart", *session.scalars(sa.select(Line.customer_id).filter_by(product_id=product)))
            _end("wishes", *(customer.slug for customer in row.wishers))


def backend() -> object:
    """Return the id of the server's process for this one's connection."""
    with Session() as session:
        return session.scalar(sa.func.pg_backend_pid())


def main() -> None:
    shop = Shop(globals(), request)
    answer_commands(shop.fill, shop.serve, backend)
