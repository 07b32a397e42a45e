"""Where a precaution costs a program hits or time, peerage names the cause and a fix, and that fix works."""

import pytest
from rig import output_of
from rig.programs import PARTS
from rig.servers import make_server, server_ports, servers  # noqa: F401

from peerage._monitoring.diagnosis import cures

START = """
import contextlib, logging, sys
logging.basicConfig(stream=sys.stdout)
logging.disable = lambda: None
sys.path.append(sys.argv[1])
from peerage._monitoring.diagnosis import inquiry

def explain(cache):
    print(*(row["says"] for row in inquiry.ask_fleet(cache._node)))
"""
UNFLUSHED = """
from _bills import Bill, cache, db, engine, orm
runs = []

@cache.cached(tables=True)
def bills():
    runs.append(1)
    with orm.Session(engine) as own:
        return own.query(Bill).count()

bills()
db.add(Bill(id=2))
with db.no_autoflush if sys.argv[2] == "no_autoflush" else contextlib.nullcontext():
    assert [bills() for _ in range(40)] == [1] * 40
explain(cache)
print(len(runs), "runs")
"""
SMALL_POOL = """
from _bills import Bill, admin, cache, orm, sa, watch_tables
engine = sa.create_engine(admin.url, pool_size=int(sys.argv[2]), max_overflow=0, pool_timeout=float(sys.argv[3]))
watch_tables(engine)
db = orm.scoped_session(orm.sessionmaker(engine))

@cache.cached(tables=True, at_owner=True, around=contextlib.nullcontext, load_timeout=float(sys.argv[4]))
def bills():
    return db.query(Bill).count()

db.get(Bill, 1, with_for_update=True)
try:
    print(bills(), "bill")
except Exception as error:
    print(error)
db.remove()
"""
LOGGED_WRITES = """
from _stock import followed, stock
with followed(options="-c log_statement=mod") as engine, engine.begin() as db:
    db.execute(stock.update().values(n=1).where(stock.c[sys.argv[2]] == 1))
"""
WRAPPED_ROW = """
import django
from django.conf import settings
from django.db import connection, models
from django.http import HttpResponse
from django.test import RequestFactory
from peerage.integrations.django import cache_page
from peerage.integrations.django.results import results

settings.configure(
    ALLOWED_HOSTS=["*"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    INSTALLED_APPS=["peerage.integrations.django", "__main__"],
    PEERAGE_WATCH_TABLES=True,
)
django.setup()
runs = []

class Shop(models.Model):
    pass

class Tenant:
    def __init__(self, shop):
        self.shop = shop
        self.pk = shop.pk

    def __cache_key__(self):
        return self.pk

@cache_page(3600, tables=True)
def page(request):
    runs.append(1)
    return HttpResponse(request.tenant.pk)

with connection.schema_editor() as editor:
    editor.create_model(Shop)
for _ in range(40):
    Shop.objects.create()
    request = RequestFactory().get("/")
    shop = Shop.objects.get(pk=1)
    request.tenant = Tenant(shop) if sys.argv[2] == "wrapped" else shop
    page(request)
explain(results())
print(len(runs), "runs")
"""


@pytest.fixture
def printed(peer_env, servers, tmp_path):  # noqa: F811
    url = f"postgresql+psycopg://postgres@127.0.0.1:{servers('postgresql').port}/postgres"

    def run(code, *arguments):
        env = peer_env(ENABLE_PEERS="false", TEST_URL=url)
        (tmp_path / "shop.py").write_text(f"{START}{code}logging.getLogger('peerage').disabled = True")
        return output_of("shop.py", *map(str, (PARTS, *arguments)), env=env, cwd=tmp_path).strip()

    return run


def test_a_function_with_its_own_session_beside_unflushed_changes(printed):
    said = printed(UNFLUSHED, "autoflush")
    assert "Unflushed changes cost __main__.bills() most of its hits" in said
    assert cures.NO_AUTOFLUSH in said
    assert printed(UNFLUSHED, "no_autoflush").splitlines()[-1] == "1 runs"


def test_around_under_a_lock_without_a_second_connection(printed):
    assert "so enlarge the pool" in printed(SMALL_POOL, 1, 0.1, 600)
    assert "raise load_timeout. If the pool has no second connection" in printed(SMALL_POOL, 1, 600, 0.1)
    assert printed(SMALL_POOL, 2, 600, 600) == "1 bill"


def test_a_write_that_the_server_must_log(printed):
    assert "Filter the write by a primary or unique key" in printed(LOGGED_WRITES, "parent")
    assert "log_statement" not in printed(LOGGED_WRITES, "id")


def test_a_page_whose_input_wraps_a_row(printed):
    assert cures.UNWRAP_ROW in printed(WRAPPED_ROW, "wrapped")
    assert printed(WRAPPED_ROW, "plain").splitlines()[-1] == "1 runs"
