"""The models and requests of SQLAlchemy and SQLModel for random_writes.py."""

import asyncio
import decimal
import inspect

import sqlalchemy as sa
from sqlalchemy import orm
from sqlalchemy.ext import asyncio as sa_asyncio
from sqlalchemy.ext.mutable import MutableList

from peerage._cache import asking

DRIVERS = {
    "sqlite": ("sqlite", "sqlite+aiosqlite"),
    "postgresql": ("postgresql+psycopg2", "postgresql+asyncpg"),
    "mariadb": ("mysql+pymysql", "mysql+aiomysql"),
}
Base = orm.declarative_base()


class Tag(Base):
    __tablename__ = "written_tag"
    id = sa.Column(sa.Integer, primary_key=True, autoincrement=False)
    product_id = sa.Column(sa.ForeignKey("written_product.id"))


class Product(Base):
    __tablename__ = "written_product"
    id = sa.Column(sa.Integer, primary_key=True, autoincrement=False)
    name = sa.Column(sa.String(9))
    stock = sa.Column(sa.Integer)
    price = sa.Column(sa.Float(53))
    is_new = sa.Column(sa.Boolean)
    extras = sa.Column(sa.JSON)
    sizes = sa.Column(MutableList.as_mutable(sa.JSON))
    tags = orm.relationship(Tag, lazy="selectin", order_by=Tag.id)


def models_of_sqlmodel():
    import sqlmodel

    global Hero, Power  # pickle needs the classes at module level

    class Power(sqlmodel.SQLModel, table=True):
        __tablename__ = "written_tag"
        id: int = sqlmodel.Field(primary_key=True)
        product_id: int | None = sqlmodel.Field(None, foreign_key="written_product.id")

    class Hero(sqlmodel.SQLModel, table=True):
        __tablename__ = "written_product"
        id: int = sqlmodel.Field(primary_key=True)
        name: str
        stock: int
        price: decimal.Decimal
        is_new: bool
        extras: dict = sqlmodel.Field(sa_column=sa.Column(sa.JSON))
        sizes: list = sqlmodel.Field(sa_column=sa.Column(MutableList.as_mutable(sa.JSON)))
        tags: list[Power] = sqlmodel.Relationship(sa_relationship_kwargs={"lazy": "selectin"})

    return Hero, Power, sqlmodel.Session


def blocking_invalidation(*_, **__):
    raise AssertionError("an invalidation would block the event loop")


class Shop:
    joins = True, False
    conflict = orm.exc.StaleDataError
    can_track = not sa.__version__.startswith("1.")

    def __init__(self, kind, url, building, blind):
        self.is_async = kind == "async"
        self.product, self.tag, self.plain = models_of_sqlmodel() if kind == "sqlmodel" else (Product, Tag, orm.Session)
        database, rest = url.split(":", 1)
        self.engine = sa.create_engine(f"{DRIVERS[database][0]}:{rest}")
        self.async_engine = self.is_async and sa_asyncio.create_async_engine(f"{DRIVERS[database][1]}:{rest}")
        Base.metadata.drop_all(self.engine)
        Base.metadata.create_all(self.engine)
        if self.can_track:
            from peerage.integrations.sqlalchemy import watch_tables

            for engine in filter(None, (self.engine, self.async_engine)):
                watch_tables(engine)
        if self.is_async:
            asking.invalidate = blocking_invalidation
        if self.is_async:
            self.maker = orm.sessionmaker(self.async_engine, class_=sa_asyncio.AsyncSession, expire_on_commit=False)
            self.scoped = sa_asyncio.async_scoped_session(self.maker, asyncio.current_task)
        else:
            self.maker = orm.sessionmaker(self.engine, class_=self.plain, expire_on_commit=False)
            self.scoped = orm.scoped_session(self.maker)
        self.blind = blind | {"append": lambda row, number: row.tags.append(self.tag(id=number))}
        self.edits = building | self.blind
        self.edits["in place"] = lambda row, number: row.sizes.append(number)
        self.edits["replace"] = lambda row, _: setattr(row, "tags", [tag for tag in row.tags if tag.id % 2])

    async def close(self):
        Base.metadata.drop_all(self.engine)
        self.engine.dispose()
        if self.async_engine:
            await self.async_engine.dispose()

    async def fill(self):
        start = {"name": "a", "stock": 0, "price": 1.5, "is_new": False, "extras": {"z": 1, "aa": 2}, "sizes": []}
        with self.engine.begin() as db:
            db.execute(Tag.__table__.delete())
            db.execute(Product.__table__.delete())
            db.execute(Product.__table__.insert(), [{"id": pk, **start} for pk in (1, 2)])

    async def content(self):
        with self.engine.connect() as db:
            return [db.execute(model.__table__.select().order_by("id")).all() for model in (Product, Tag)]

    async def write_elsewhere(self, pk, number, choice):
        columns = Product.__table__.c
        values = [
            {"stock": columns.stock + 100, "name": "c"},
            {"price": columns.price + 0.25},
            {"is_new": ~columns.is_new},
            {"extras": {"k0": number}, "sizes": [-number]},
        ]
        with self.engine.begin() as db:
            if choice < len(values):
                db.execute(Product.__table__.update().where(columns.id == pk).values(values[choice]))
            else:
                db.execute(Tag.__table__.insert().values(id=1000 + number, product_id=pk))

    def load(self, pk, db):
        return db.get(self.product, pk)

    def session(self):
        return sa_asyncio.AsyncSession(self.async_engine) if self.is_async else self.plain(self.engine)

    @staticmethod
    async def done(result):
        return await result if inspect.isawaitable(result) else result

    async def show(self, finder, source, pk):
        db = self.session()
        try:
            row = await finder.find(source, pk, db)
            return row.name, row.stock, row.price, row.is_new, row.extras, sorted(tag.id for tag in row.tags)
        finally:
            await self.done(db.close())

    async def take_steps(self, finder, source, steps, *, is_scoped):
        """Get a row, and take these steps. Return how many steps came before an edit raised."""
        db = self.scoped() if is_scoped else self.maker()
        try:
            row = await finder.find(source, 1, db)
            for at, step in enumerate(steps):
                if step not in self.edits:
                    await self.done(db.add(row) if step == "add" else getattr(db, step)())
                    continue
                try:
                    self.edits[step](row, at + 1)
                except orm.exc.DetachedInstanceError:
                    return at
            return len(steps)
        finally:
            await self.done(self.scoped.remove() if is_scoped else db.close())

    def draw_request(self, draw, joins):
        """Return when and how the row gets its session, what comes between two edits, and how the request ends."""
        attach = "joined" if joins else draw.choice(("add first", "add last", "merge first", "merge last"))
        between = None if attach.endswith("last") else draw.choice((None, "flush", "refresh"))
        return attach, between, draw.choice(("commit", "commit", "commit", "rollback"))

    def is_blind(self, edits, request):
        return self.blind.keys() >= set(edits) and not request[0].startswith("merge")

    async def write(self, finder, source, pk, edits, number, request):
        attach, between, end = request
        db = self.session()

        async def attached(row):
            return await self.done(db.merge(row)) if attach.startswith("merge") else db.add(row) or row

        try:
            row = await finder.find(source, pk, db)
            # A detached row would raise at the edit.
            if attach.endswith("first") or (source == "loader" and not finder.joins):
                row = await attached(row)
            for edit in edits:
                self.edits[edit](row, number)
                if between:
                    await self.done(db.flush())
                if between == "refresh":
                    await self.done(db.refresh(row))
            if attach.endswith("last"):
                await attached(row)
            await self.done(getattr(db, end)())
        finally:
            await self.done(db.close())
