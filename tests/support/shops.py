"""One shop on Django and on SQLAlchemy, so that a test of transactions is written once. Each thread has a connection of
its own. A shop has the tables `product` (id, price) and `sale` (id)."""

import contextlib
import itertools
import threading
from concurrent.futures import ThreadPoolExecutor

import peerage

TABLES = (
    "DROP TABLE IF EXISTS product",
    "DROP TABLE IF EXISTS sale",
    "CREATE TABLE sale (id INTEGER PRIMARY KEY)",
    "CREATE TABLE product (id INTEGER PRIMARY KEY, price INTEGER NOT NULL)",
    "INSERT INTO product VALUES (1, 10), (2, 20), (3, 30)",
)

# Queries that fail only after their first rows. MariaDB has no error that rolls back without a second connection.
FAILS_LATE = {
    "postgresql": "SELECT 1 / (5000 - n) FROM generate_series(1, 5000) AS n",
    "mariadb": "SELECT (SELECT id FROM product AS b WHERE b.id <= a.id) FROM product AS a ORDER BY id",
}


class Shop:
    numbers = itertools.count()

    def __init__(self, database):
        self.database = database
        self.own, self.runs, self.alias = threading.local(), [], f"shop{next(self.numbers)}"

    def cached(self, name=None, **options):
        """Return the decorator `cached`. A given name gets this shop's prefix, so that shops share no results."""
        return self.cache.cached(name=name and f"{self.alias}.{name}", **options)

    def cached_many(self, name=None, **options):
        return self.cache.cached_many(name=name and f"{self.alias}.{name}", **options)

    def invalidate_tag(self, tag):
        return self.cache.invalidate_tag(tag)

    @property
    def blocks(self):
        return vars(self.own).setdefault("blocks", [])

    def create(self):
        for statement in TABLES:
            self.sql(statement)

    @contextlib.contextmanager
    def transaction(self, commits=True, isolation=None):
        """Run the `with` block in a transaction, or in a savepoint if a transaction is open already."""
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
        """Call a function on another thread with its own connection, as another request would; return its result."""

        def call():
            with contextlib.closing(self):
                return function(*args)

        with ThreadPoolExecutor(1) as thread:
            return thread.submit(call).result(60)


class DjangoShop(Shop):
    def __init__(self, port=None, file=None, database="postgresql", **options):
        super().__init__("sqlite" if file else database)
        from django.db import DatabaseError, connections

        from peerage.integrations import django as ours

        if self.database == "mariadb":
            import pymysql

            pymysql.install_as_MySQLdb()
        engine, name, user = {
            "sqlite": ("sqlite3", str(file), ""),
            "mariadb": ("mysql", "shop", "root"),
            "postgresql": ("postgresql", "postgres", "postgres"),
        }[self.database]
        settings = {
            "ENGINE": f"django.db.backends.{engine}",
            "NAME": name,
            "USER": user,
            "HOST": "127.0.0.1",
            "PORT": port,
            "OPTIONS": options,
        }
        self.cache, self.connections, self.Error = ours, connections, DatabaseError
        connections.settings[self.alias] = connections.configure_settings({"default": settings})["default"]

    def clear(self):
        from django.core.cache import cache

        cache.clear()

    def sql(self, statement):
        with self.connections[self.alias].cursor() as cursor:
            cursor.execute(statement)
            return cursor.fetchone()[0] if cursor.description else None

    def stream(self, query):
        """Return the first column of a query's rows, which are fetched in parts as by `iterator()`."""
        connection = self.connections[self.alias]
        if self.database == "mariadb":
            import pymysql.cursors

            connection.ensure_connection()
            cursor = connection.make_cursor(connection.connection.cursor(pymysql.cursors.SSCursor))
        else:
            cursor = connection.chunked_cursor()
        try:
            cursor.execute(query)
            return [row[0] for rows in iter(lambda: list(cursor.fetchmany(100)), []) for row in rows]
        finally:
            with contextlib.suppress(Exception):
                cursor.close()

    def change_many(self, *changes):
        """Change several prices by one `executemany`. Each change is a pair of a price and an id."""
        with self.connections[self.alias].cursor() as cursor:
            cursor.executemany("UPDATE product SET price = %s WHERE id = %s", changes)

    def driver(self):
        return self.connections[self.alias].connection

    @contextlib.contextmanager
    def autocommit(self):
        yield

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
    def __init__(self, port=None, file=None, database="postgresql", **options):
        super().__init__("sqlite" if file else database)
        import sqlalchemy as sa
        from sqlalchemy import orm

        self.text, self.Error = sa.text, sa.exc.SQLAlchemyError
        url = {
            "sqlite": f"sqlite:///{file}",
            "mariadb": f"mysql+pymysql://root@127.0.0.1:{port}/shop",
            "postgresql": f"postgresql+psycopg://postgres@127.0.0.1:{port}/postgres",
        }[self.database]
        self.engine = sa.create_engine(url, pool_size=30, connect_args=options)
        if file:  # as SQLAlchemy's manual says: else the driver begins no transaction before a SAVEPOINT
            sa.event.listen(self.engine, "connect", lambda driver, _: setattr(driver, "isolation_level", None))
            sa.event.listen(self.engine, "begin", lambda connection: connection.exec_driver_sql("BEGIN"))
        self.session = orm.scoped_session(orm.sessionmaker(self.engine))
        self.Product = type(
            "Product",
            (orm.declarative_base(),),
            {"__tablename__": "product", "id": sa.Column(sa.Integer, primary_key=True), "price": sa.Column(sa.Integer)},
        )
        has_option = not peerage.__version__.startswith("0.4.")
        self.cache = peerage.cache("with transactions", **{"transactions": True} if has_option else {})
        self.clear = self.cache.clear

    def sql(self, statement):
        with contextlib.nullcontext() if self.blocks else self.transaction():
            result = self.session.execute(self.text(statement))
            return result.scalar() if result.returns_rows else None

    def stream(self, query):
        with contextlib.nullcontext() if self.blocks else self.transaction():
            return list(self.session.scalars(self.text(query), execution_options={"yield_per": 100}))

    def change_many(self, *changes):
        self.session.execute(
            self.text("UPDATE product SET price = :price WHERE id = :pk"),
            [{"price": price, "pk": pk} for price, pk in changes],
        )

    def driver(self):
        return self.session.connection().connection.driver_connection

    @contextlib.contextmanager
    def autocommit(self):
        """Run the `with` block in a session that stays open, and whose statements commit by themselves."""
        with self.transaction(commits=False):
            self.session.connection(execution_options={"isolation_level": "AUTOCOMMIT"})
            yield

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
