"""The shop of shop_django.py, written with SQLAlchemy. It takes the same environment variables."""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import Any

import sqlalchemy as sa
from sqlalchemy.orm import DeclarativeBase, joinedload, relationship, selectinload, sessionmaker

import peerage
from peerage.integrations.sqlalchemy import watch_tables

from .shop_requests import Shop, answer_commands

CACHE = os.environ["BENCH_CACHE"]

engine = sa.create_engine(f"postgresql+psycopg://postgres@127.0.0.1:{os.environ['BENCH_PORT']}/postgres")
if CACHE in ("rows", "tables"):
    watch_tables(engine, rows=CACHE == "rows")
Session, cache = sessionmaker(engine), peerage.cache("shop", ttl="1h")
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


def _cached(function: Callable[[int], object]) -> Callable[[int], object]:
    if CACHE == "tags":
        return cache.cached(tags=[f"{function.__name__}:{{pk}}"])(function)
    return function if CACHE == "nothing" else cache.cached(tables=True)(function)


def _end(function: str, *pks: int) -> None:
    """Invalidate results by their tags, if this process is the contender that uses tags."""
    for pk in pks if CACHE == "tags" else ():
        cache.invalidate_tag(f"{function}:{pk}")


@_cached
def user(pk: int) -> object:
    with Session() as session:
        customer = session.get_one(Customer, pk, options=[joinedload(Customer.country)])
        return customer.logins, customer.country.name


@_cached
def cart(pk: int) -> object:
    query = sa.select(Line).filter_by(customer_id=pk).options(joinedload(Line.product).joinedload(Product.category))
    with Session() as session:
        return [
            (line.product.category.name, line.product.price, line.amount)
            for line in session.scalars(query.order_by(Line.id))
        ]


@_cached
def orders(pk: int) -> object:
    query = sa.select(Purchase.id, sa.func.sum(Item.price)).outerjoin(Purchase.items).where(Purchase.customer_id == pk)
    with Session() as session:
        return list(map(tuple, session.execute(query.group_by(Purchase.id).order_by(Purchase.id))))


@_cached
def wishes(pk: int) -> object:
    query = sa.select(Product).join(Product.wishers).where(Customer.id == pk).order_by(Product.id)
    with Session() as session:
        return [(product.id, product.price) for product in session.scalars(query)]


@_cached
def catalogue(pk: int) -> object:
    query = sa.select(Product).filter_by(category_id=pk).options(selectinload(Product.labels)).order_by(Product.id)
    with Session() as session:
        return [(product.price, sorted(label.name for label in product.labels)) for product in session.scalars(query)]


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
    _end("wishes", pk)


def change_price(_pk: int, product: int) -> None:
    with Session(expire_on_commit=False) as session:
        row = session.get_one(Product, product)
        row.price += 1
        session.commit()
        if CACHE == "tags":
            _end("catalogue", row.category_id)
            _end("cart", *session.scalars(sa.select(Line.customer_id).filter_by(product_id=product)))
            _end("wishes", *(customer.id for customer in row.wishers))


def backend() -> object:
    """Return the id of the server's process for this one's connection."""
    with Session() as session:
        return session.scalar(sa.func.pg_backend_pid())


def main() -> None:
    shop = Shop(globals())
    answer_commands(shop.fill, shop.serve, backend)
