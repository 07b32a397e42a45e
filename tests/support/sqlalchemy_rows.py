"""SQLAlchemy's classes for the tests of rows as arguments."""

import datetime
import decimal
import uuid

import sqlalchemy as sa
from sqlalchemy.ext.associationproxy import association_proxy
from sqlalchemy.ext.mutable import MutableDict
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column, relationship


class Base(DeclarativeBase):
    pass


class Shop(Base):
    __tablename__ = "rows_shop"
    id: Mapped[int] = mapped_column(primary_key=True)
    rate: Mapped[int] = mapped_column(default=1)
    products: Mapped[list["Product"]] = relationship(back_populates="shop", order_by="Product.id")
    members: Mapped[set["Product"]] = relationship(viewonly=True)
    prices = association_proxy("products", "price")


class Product(Base):
    __tablename__ = "rows_product"
    id: Mapped[int] = mapped_column(primary_key=True)
    shop_id: Mapped[int | None] = mapped_column(sa.ForeignKey(Shop.id))
    shop: Mapped[Shop | None] = relationship(back_populates="products")
    name: Mapped[str] = mapped_column(default="bread")
    price: Mapped[int] = mapped_column(default=100)
    weight: Mapped[decimal.Decimal | None]
    sold: Mapped[datetime.datetime | None]
    code: Mapped[uuid.UUID | None]
    details: Mapped[dict] = mapped_column(MutableDict.as_mutable(sa.JSON), default=dict)


class Book(Product):
    __tablename__ = "rows_book"
    id: Mapped[int] = mapped_column(sa.ForeignKey(Product.id), primary_key=True)


class Pair(Base):
    __tablename__ = "rows_pair"
    left: Mapped[int] = mapped_column(primary_key=True)
    right: Mapped[int] = mapped_column(primary_key=True)


class Declared(Base):
    __tablename__ = "rows_declared"
    id: Mapped[int] = mapped_column(primary_key=True)
    price: Mapped[int] = mapped_column(default=100)

    def __cache_key__(self):
        return self.id
