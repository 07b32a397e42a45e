"""Tests the formats that 0.7.0 added: dependent results, the names of tables, and the invalidation log."""

import sqlite3

import pytest
from rig import settled, started
from rig.releases import LAST, PRESENT, ROOT, V0_7, python, since

pytestmark = pytest.mark.timeout(600)  # the first run builds the release

BOTH_WAYS = [*((release, PRESENT) for release in since(V0_7)), (PRESENT, LAST)]
COUNT = 12  # enough keys that workers of both releases own some
SHOP = f"""
import os, sqlalchemy as sa
from peer_worker import peers
from peerage.integrations.sqlalchemy import watch_tables

engine, cache = sa.create_engine("sqlite:///" + os.environ["TEST_DATABASE"]), peers.cache("shop", ttl="1h")
watch_tables(engine, peers=peers)
who = None

@cache.cached(tags=["price:{{pk}}"])
def price(pk): return who

@cache.cached(dependent=True)
def offer(pk): return [price(pk), who]

@cache.cached(tables=True)
def stock(pk):
    with engine.connect() as db:
        return [db.scalar(sa.text("select count(*) from stock")), who]

def ask(name, function):
    global who
    who = name
    return [globals()[function](pk) for pk in range({COUNT})]

def invalidate():
    price.invalidate(0), cache.invalidate_tag("price:1")

def write(table):
    with engine.begin() as db:
        db.execute(sa.text(f"insert into {{table}} values (1)"))
"""
WORKER = """
import peer_worker, shop
peer_worker.main({"ask": shop.ask, "invalidate": shop.invalidate, "write": shop.write})
"""


@pytest.fixture
def shop(tmp_path):
    """Make the application and its database, and return the variables with which a process finds them."""
    (tmp_path / "shop.py").write_text(SHOP)
    database = sqlite3.connect(tmp_path / "shop.db")
    database.executescript("create table stock (n); create table visits (n)")
    database.close()
    return {"PYTHONPATH": f"{tmp_path}:{ROOT}/tests/support", "TEST_DATABASE": tmp_path / "shop.db"}


@pytest.mark.parametrize("place", ["redis", "journal", "snapshot"])
@pytest.mark.parametrize(("writer", "reader"), BOTH_WAYS)
def test_stored_data_with_dependent_results_opens(
    writer, reader, place, shop, recorded, run, peer_env, tmp_path, request
):
    """The invalidation log dies with its fleet. So dependent results run again, and the results they use are hits."""
    where = {"PEER_STATE_DIR": tmp_path / "state", "PEER_JOURNAL": place == "journal"}
    if place == "redis":
        where = {"ENABLE_PEERS": "false", "REDIS_URL": request.getfixturevalue("redis").url, "PEER_TIMEOUT": 5}
    env, start = peer_env(**shop, **where), "from shop import *; peers.start()\n"
    writes = "ask('writer', 'offer'), ask('writer', 'stock'), invalidate(), write('stock')"
    recorded(lambda: run(writer, start + writes, env), files=["state", "shop.db"])
    said = run(reader, start + "print(ask('reader', 'offer') + ask('reader', 'stock'))", env)
    assert said.strip() == str([["reader"] * 2] * 2 + [["writer", "reader"]] * (COUNT - 2) + [[1, "reader"]] * COUNT)


@pytest.mark.parametrize(("first", "second"), [(LAST, PRESENT), (PRESENT, LAST)])
def test_two_releases_share_dependent_results_and_the_ledger(first, second, shop, worker):
    def start(release):
        return started([worker(python(release, WORKER), **shop)])[0]

    leaving = start(first)
    leaving("ask", "first", "offer"), leaving("ask", "first", "stock")
    leaving("invalidate")  # the next worker learns of this only from the invalidation log
    _, joining = settled([leaving, start(second)])
    offers = [["second"] * 2] * 2 + [["first"] * 2] * (COUNT - 2)
    assert joining("ask", "second", "offer") == leaving("ask", "again", "offer") == offers

    leaving("write", "visits")
    assert joining("ask", "second", "stock") == [[0, "first"]] * COUNT
    leaving("write", "stock")
    assert joining("ask", "second", "stock") == leaving("ask", "again", "stock") == [[1, "second"]] * COUNT

    leaving("close")
    settled([joining])
    assert joining("ask", "alone", "offer") == offers
