"""One shop on Django and on SQLAlchemy, so that a test of transactions is written once. Each thread has a connection of
its own. A shop has the tables `product` (id, price) and `sale` (id)."""

import contextlib
import itertools
import threading
from concurrent.futures import ThreadPoolExecutor

import peerage

TABLES = ("DROP TABLE IF EXISTS product", "DROP TABLE IF EXISTS sale", "CREATE TABLE sale (id INTEGER PRIMARY KEY)",
          "CREATE TABLE product (id INTEGER PRIMARY KEY, price INTEGER)",
          "INSERT INTO product VALUES (1, 10), (2, 20), (3, 30)")


class Shop:
    numbers = itertools.count()

    def __init__(self):
        self.own, self.runs, self.alias = threading.local(), [], f"shop{next(self.numbers)}"

    def cached(self, name=None, **options):
        """The names of a shop's functions are its own."""
        return self.cache.cached(name=name and f"{self.alias}.{name}", **options)

    def cached_many(self, name=None, **options):
        return self.cache.cached_many(name=name and f"{self.alias}.{name}", **options)

    def invalidate_tag(self, tag):
        return self.cache.invalidate_tag(tag)

    @property
    def blocks(self):
        return vars(self.own).setdefault("blocks", [])

    def create(self):
        with self.transaction():
            for statement in TABLES:
                self.sql(statement)

    @contextlib.contextmanager
    def transaction(self, commits=True, isolation=None):
        """Within another, a savepoint."""
        self.begin(isolation)
        try:
            yield
        except BaseException:
            self.end(False)
            raise
        self.end(commits)

    def begin(self, isolation=None):
        self.blocks.append(self.open_block())
        if isolation:
            self.sql(f"SET TRANSACTION ISOLATION LEVEL {isolation}")

    def end(self, commits):
        self.close_block(self.blocks.pop(), commits)

    def read(self, pk):
        self.runs.append(pk)
        return self.sql(f"SELECT price FROM product WHERE id = {pk}")

    def change(self, pk, price):
        self.sql(f"UPDATE product SET price = {price} WHERE id = {pk}")

    def sell(self):
        self.sql("INSERT INTO sale SELECT COALESCE(MAX(id), 0) + 1 FROM sale")

    def elsewhere(self, function, *args):
        """Its result in another request."""
        def call():
            with contextlib.closing(self):
                return function(*args)

        with ThreadPoolExecutor(1) as thread:
            return thread.submit(call).result(60)


class DjangoShop(Shop):
    def __init__(self, port=None, file=None, **options):
        super().__init__()
        from django.db import DatabaseError, connections

        from peerage.integrations import django as ours

        database = {"ENGINE": "django.db.backends.sqlite3", "NAME": str(file)} if file else {
            "ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "USER": "postgres", "HOST": "127.0.0.1",
            "PORT": port}
        self.cache, self.connections, self.Error = ours, connections, DatabaseError
        database["OPTIONS"] = options
        connections.settings[self.alias] = connections.configure_settings({"default": database})["default"]

    def clear(self):
        from django.core.cache import cache

        cache.clear()

    def sql(self, statement):
        with self.connections[self.alias].cursor() as cursor:
            cursor.execute(statement)
            return cursor.fetchone()[0] if cursor.description else None

    def open_block(self):
        from django.db.transaction import atomic

        block = atomic(self.alias)
        block.__enter__()
        return block

    def close_block(self, block, commits):
        block.__exit__(*((None, None, None) if commits else (ValueError, ValueError(), None)))

    def close(self):
        self.connections[self.alias].close()

    def dispose(self):
        self.close()
        del self.connections[self.alias], self.connections.settings[self.alias]


class AlchemyShop(Shop):
    def __init__(self, port=None, file=None, **options):
        super().__init__()
        import sqlalchemy as sa
        from sqlalchemy import orm

        self.text, self.Error = sa.text, sa.exc.SQLAlchemyError
        self.engine = sa.create_engine(
            f"sqlite:///{file}" if file else f"postgresql+psycopg://postgres@127.0.0.1:{port}/postgres",
            pool_size=30, connect_args=options)
        if file:        # as SQLAlchemy's manual says: else the driver begins no transaction before a SAVEPOINT
            sa.event.listen(self.engine, "connect", lambda driver, _: setattr(driver, "isolation_level", None))
            sa.event.listen(self.engine, "begin", lambda connection: connection.exec_driver_sql("BEGIN"))
        self.session = orm.scoped_session(orm.sessionmaker(self.engine))
        self.Product = type("Product", (orm.declarative_base(),), {
            "__tablename__": "product", "id": sa.Column(sa.Integer, primary_key=True), "price": sa.Column(sa.Integer)})
        has_option = not peerage.__version__.startswith("0.4.")
        self.cache = peerage.cache("with transactions", **{"transactions": True} if has_option else {})
        self.clear = self.cache.clear

    def sql(self, statement):
        with contextlib.nullcontext() if self.blocks else self.transaction():
            result = self.session.execute(self.text(statement))
            return result.scalar() if result.returns_rows else None

    def open_block(self):
        return self.session.begin_nested() if self.blocks else self.session.begin()

    def close_block(self, block, commits):
        try:
            block.commit() if commits else block.rollback()
        finally:
            if not self.blocks:
                self.session.close()

    def close(self):
        self.session.remove()

    def dispose(self):
        self.close()
        self.engine.dispose()


SHOPS = {"django": DjangoShop, "sqlalchemy": AlchemyShop}
