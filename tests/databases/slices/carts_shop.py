"""An application that uses the tables of carts_schema.py with Django and SQLAlchemy, and evaluates a test's commands.

TEST_PORT names the database. The application tracks rows, unless TEST_WHOLE is set. It also runs on 0.7.0.
"""

import asyncio
import contextlib
import json
import logging
import os
import pkgutil
import sys
import uuid
from unittest import mock

import django
import sqlalchemy as sa
from carts_schema import SHOPS
from django.conf import settings
from sqlalchemy import orm
from sqlalchemy.dialects import postgresql  # noqa: F401  (commands use it)
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine

import peerage
from peerage.integrations.sqlalchemy import watch_tables

logging.basicConfig(stream=sys.stderr, level="WARNING")
PORT, OPTION = os.environ["TEST_PORT"], {} if "TEST_WHOLE" in os.environ else {"rows": True}
settings.configure(
    DATABASES={
        "default": {
            "ENGINE": "django.db.backends.postgresql",
            "NAME": "postgres",
            "USER": "postgres",
            "HOST": "127.0.0.1",
            "PORT": PORT,
            "DISABLE_SERVER_SIDE_CURSORS": "TEST_POOL" in os.environ,
        }
    },
    INSTALLED_APPS=["peerage.integrations.django"],
    ALLOWED_HOSTS=["*"],
    CACHES={"default": {"BACKEND": "peerage.integrations.django.PeerageCache"}},
    **{"PEERAGE_WATCH_ROWS" if OPTION else "PEERAGE_WATCH_TABLES": True},
)
django.setup()

from django.db import connection, models, transaction  # noqa: E402
from django.db.models import Exists, F, Func, OuterRef, Q, Subquery, Sum, Window, lookups  # noqa: E402, F401
from django.db.models.expressions import RawSQL  # noqa: E402, F401

# -- Django ----------------------------------------------------------------------------------------------


def _model(name, /, **fields):
    meta = type("Meta", (), {"app_label": "peerage", "db_table": name.lower()})
    return type(name, (models.Model,), {"__module__": __name__, "Meta": meta, **fields})


def _to(model, **options):
    return models.ForeignKey(model, models.DO_NOTHING, null=True, **options)


def _n():
    return models.IntegerField(default=0)


Person, Shop = _model("Person", n=_n()), _model("Shop", id=models.UUIDField(primary_key=True))
Cart = _model(
    "Cart",
    person=_to(Person),
    shop=_to(Shop),
    n=_n(),
    buyers=models.ManyToManyField(Person, through="Line", related_name="bought"),
)
Line = _model("Line", cart=_to(Cart), person=_to(Person), n=_n())
Node, Note = _model("Node", parent=_to("self"), n=_n()), _model("Note", person=_to(Person), n=_n())
carts, lines = Cart.objects, Line.objects
its_lines = lines.filter(cart=OuterRef("pk"))


def sql(text):
    with connection.cursor() as cursor:
        cursor.execute(text)
        return cursor.description and sorted(map(repr, cursor))


def rows(query, *columns):
    return sorted(map(repr, query.values_list(*columns)))


def own(person):
    return rows(carts.filter(person=person))


def raw_condition(text):
    """Return a condition that Django puts into the WHERE as it is."""
    return Func(template=text, output_field=models.BooleanField())


# -- SQLAlchemy ------------------------------------------------------------------------------------------


class Base(orm.DeclarativeBase):
    pass


def _mapped(name, /, **columns):
    return type(
        name,
        (Base,),
        {
            "__tablename__": name,
            "id": sa.Column(sa.Integer, primary_key=True),
            "n": sa.Column(sa.Integer, default=0),
            **columns,
        },
    )


P = _mapped("person")
C = _mapped("cart", person_id=sa.Column(sa.ForeignKey("person.id"), server_default="2"), shop_id=sa.Column(sa.Uuid))
L = _mapped(
    "line", cart_id=sa.Column(sa.ForeignKey("cart.id")), person_id=sa.Column(sa.Integer), cart=orm.relationship(C)
)
N, T = _mapped("node", parent_id=sa.Column(sa.Integer)), _mapped("note", person_id=sa.Column(sa.Integer))
C.lines = orm.relationship(L, viewonly=True)
C.buyers = orm.relationship(
    P,
    L.__table__,
    secondaryjoin=orm.foreign(L.person_id) == P.id,
    primaryjoin=orm.foreign(L.cart_id) == C.id,
    viewonly=True,
)
LINES = sa.select(L.id, L.cart_id, L.n)
Other, CARTS = orm.aliased(C), sa.select(C.id, C.person_id, C.shop_id, C.n)
S = [None, *map(uuid.UUID, SHOPS)]

# Neither driver keeps prepared statements, because a connection pooler in front of the database may lack them.
URL = f"://postgres@127.0.0.1:{PORT}/postgres"
engines = {
    "psycopg": sa.create_engine(f"postgresql+psycopg{URL}", connect_args={"prepare_threshold": None}),
    "psycopg2": sa.create_engine(f"postgresql+psycopg2{URL}"),
    "asyncpg": create_async_engine(
        f"postgresql+asyncpg{URL}?prepared_statement_cache_size=0",
        connect_args={"statement_cache_size": 0, "prepared_statement_name_func": lambda: f"_{uuid.uuid4().hex}"},
    ),
}
for _engine in engines.values():
    watch_tables(_engine, **OPTION)
engines["autocommit"] = engines["psycopg"].execution_options(isolation_level="AUTOCOMMIT")
loop = asyncio.new_event_loop()


class Now:
    """Holds the state that the current command works with."""

    tenant, driver = "public", "psycopg"
    session = block = None  # set while a transaction is open


def _engine_now():
    engine = engines[Now.driver]
    return engine if Now.tenant == "public" else engine.execution_options(schema_translate_map={None: Now.tenant})


async def _in_async_session(step):
    async with AsyncSession(_engine_now()) as session, session.begin():
        return await session.run_sync(step)


def db(step):
    """Call a function with the open session, or else with one that commits afterwards."""
    if Now.session is not None:
        return step(Now.session), Now.session.flush()
    if Now.driver == "asyncpg":
        return loop.run_until_complete(_in_async_session(step))
    with orm.Session(_engine_now()) as session, session.begin():
        return step(session)


def run(statement, *parameters):
    db(lambda session: session.execute(statement, *parameters) and None)


def fetch(query):
    return db(lambda session: sorted(map(repr, session.execute(query))))


def mine(person):
    return CARTS.where(C.person_id == person)


def beside(person, subquery, *columns):
    return fetch(mine(person).add_columns(subquery, *columns).join_from(C, subquery, subquery.c.cart_id == C.id))


def buyers_of(person, load, limit=None):
    query = sa.select(C).where(C.person_id == person).options(load(C.buyers)).order_by(C.id).limit(limit)
    return db(lambda session: [sorted({each.n for each in cart.buyers}) for cart in session.scalars(query).unique()])


def run_for_ids(statement, *ids):
    """Run a statement of SQLAlchemy's Core for each of these ids, by one `executemany`."""
    run(statement.where(statement.table.c.id == sa.bindparam("pk")), [{"pk": each} for each in ids])


def delete_lines_late(*ids):
    """Delete lines through SQLAlchemy. After peerage's own query, and before the DELETE, wait for advisory lock 1."""

    def wait(cursor, *_):
        cursor.execute("SELECT pg_advisory_xact_lock_shared(1)")

    sa.event.listen(engines["psycopg"], "do_executemany", wait)
    try:
        run_for_ids(L.__table__.delete(), *ids)
    finally:
        sa.event.remove(engines["psycopg"], "do_executemany", wait)


def save_unless_locked(row):
    with transaction.atomic():
        sql("SET LOCAL lock_timeout = 1")
        row.save()


def stale(session, cls, **values):
    """Return an object of the session that holds these values, even if its row in the database has other values."""
    orm.make_transient_to_detached(row := cls(**values))
    return session.merge(row, load=False)


# -- commands --------------------------------------------------------------------------------------------

LOOKUPS = "peerage._databases.slices.lookups"
peers, runs, unsent = peerage.get_peers(), [], []
# Each function gets its tenant as an argument. Releases until 0.13.0 neither need nor know this declaration.
DECLARED = {"acknowledge": ["database"]} if os.path.exists(f"{peerage.__path__[0]}/_databases/keys/routers.py") else {}
cache = peerage.cache("carts", ttl="1h", transactions=True, **DECLARED)


def within(tenant, driver, line):
    """Evaluate a line for a tenant."""
    Now.tenant, Now.driver = tenant, driver
    with contextlib.ExitStack() as stack:
        stack.callback(lambda: (setattr(Now, "tenant", "public"), setattr(Now, "driver", "psycopg")))
        if tenant != "public" and Now.block is None:
            stack.enter_context(transaction.atomic())
            sql(f"SET LOCAL search_path = {tenant}")
        return eval(line, globals())


@cache.cached(tables=True, name="answer")
def answer(line, tenant="public", driver="psycopg"):
    runs.append(line)
    return within(tenant, driver, line)


@cache.cached(tables=True, skip_tables=["line"], name="without_lines")
def without_lines(line, tenant="public", driver="psycopg"):
    runs.append(line)
    return within(tenant, driver, line)


@cache.cached(dependent=True, name="report")
def report(line, tenant="public", driver="psycopg"):
    """Return the result of a nested `answer`, from a run that has no room to record its row dependencies."""
    answer("[each.objects.filter(pk__in=range(-9, 0)).count() for each in (Person, Cart, Line)]")
    found = answer(line, tenant, driver)
    if peerage.__version__ != "0.8.0":
        peerage._native.collecting.get().fit(0)
    return found


delayed = []


def delay_invalidations(line):
    """Evaluate a line, and keep the invalidations of its commits in `delayed` instead of sending them."""
    site = sys.modules["peerage._databases.tables.invalidation"].sites[peers._node]
    send, site.invalidate = site.invalidate, lambda writes: delayed.append(lambda: send(writes))
    try:
        return eval(line)
    finally:
        del site.invalidate


def probe(line, tenant="public", driver="psycopg"):
    """Return the cached answer, whether it was a hit, and the answer without the cache."""
    runs.clear()
    return answer(line, tenant, driver), not runs, within(tenant, driver, line)


def judge(line, tenant, driver="psycopg", function="answer"):
    """Return whether the cached answer is right, and whether it was a hit. Only a hit needs a further query."""
    runs.clear()
    found = globals()[function](line, tenant, driver)
    return bool(runs) or found == within(tenant, driver, line), not runs


def attempt(line, tenant="public", driver="psycopg"):
    """Evaluate a write. Return the error with which the database or a library has refused it, if any."""
    try:
        within(tenant, driver, line)
    except (django.db.DatabaseError, django.core.exceptions.ObjectDoesNotExist, sa.exc.SQLAlchemyError) as error:
        return f"{type(error).__name__}: {error}".splitlines()[0]
    return None


def without_invalidation(line):
    """Evaluate a write, and keep its invalidations for `send_invalidation`."""
    [site] = peerage._databases.tables.invalidation.sites.values()
    with mock.patch.multiple(site, invalidate=lambda writes: unsent.append(writes) or True, invalidate_early=id):
        return eval(line)


def send_invalidation(choice):
    """Send one of the kept invalidations, and return how many remain."""
    [site] = peerage._databases.tables.invalidation.sites.values()
    if unsent:
        site.invalidate(unsent.pop(choice % len(unsent)))
    return len(unsent)


def bound_lookups(rows, pause_s):
    vars(pkgutil.resolve_name(LOOKUPS)).update(ROWS_MAX=rows, PAUSE_S=pause_s)


def answer_with_late_lookup(*call):
    """Call `answer`. Each lookup of joined keys first waits for advisory lock 1, inside its savepoint."""
    module = pkgutil.resolve_name(LOOKUPS)

    def late(read, *rest, read_with=module.read_with, **options):
        return read_with(lambda rows: rows("SELECT pg_advisory_xact_lock_shared(1)") and read(rows), *rest, **options)

    with mock.patch.object(module, "read_with", late):
        return answer(*call)


def begin(library, tenant="public"):
    if library == "django":
        Now.block = transaction.atomic()
        Now.block.__enter__()
        sql(f"SET LOCAL search_path = {tenant}")
    else:
        Now.session = within(tenant, "psycopg", "orm.Session(_engine_now())")


def end(*, commits=True):
    block, session, Now.block, Now.session = Now.block, Now.session, None, None
    if session is None:
        block.__exit__(*((None, None, None) if commits else (ValueError, ValueError(), None)))
    else:
        with session:
            (session.commit if commits else session.rollback)()


def is_settled(count):
    return sum(m.owns and not m.joining for m in peers.members()) == count and not peers.stats()["rebalancing"]


if __name__ == "__main__":
    print(json.dumps({"id": 0, "value": os.getpid()}), flush=True)
    for asked in map(json.loads, sys.stdin):
        if asked["args"]:
            exec(asked["do"], globals())
        value = None if asked["args"] else eval(asked["do"])
        print(json.dumps({"id": asked["id"], "value": value}, default=str), flush=True)
