"""A program without a database loads no rule of `_databases`. A program that imports its ORM late loses nothing."""

import subprocess
import sys

import pytest

pytestmark = pytest.mark.quick

START = """
import asyncio, sys, peerage
cache = peerage.cache(ttl=60)

def loaded():
    light = "keys", "moments", "patches", "plain_connections", "plugin"
    return [name for name in sys.modules if name.startswith("peerage._databases.") and name.split(".")[2] not in light]
"""
PLAIN = """
@cache.cached
def double(number: int):
    return 2 * number

@cache.cached(ignore=["client"])
async def fetch(name, client):
    return name

@cache.cached_many
def squares(ids):
    return {each: each * each for each in ids}

for _ in range(2):
    assert double(2) == 4 and squares([2, 3]) == {2: 4, 3: 9} and asyncio.run(fetch("a", object())) == "a"
assert double.refresh(2) == 4
double.invalidate(2)
squares.invalidate_all()
cache.set("key", 1)
assert cache.get("key") == cache.get_or_load("other", lambda: 1) == 1
assert loaded() == [], loaded()
peerage.cache("other", dependent=True)
assert loaded()
"""
LATE_ORM = """
import threading

@cache.cached(ignore=["row"])
def name_of(number, row):
    return row.name

assert not loaded()
from sqlalchemy import create_engine, orm

class Base(orm.DeclarativeBase):
    pass

class User(Base):
    __tablename__ = "users"
    id: orm.Mapped[int] = orm.mapped_column(primary_key=True)
    name: orm.Mapped[str]

engine = create_engine("sqlite://")
Base.metadata.create_all(engine)
session = orm.Session(engine)
session.add(User(id=1, name="old"))
session.commit()
row = session.get(User, 1)
editor = threading.Thread(target=name_of.invalidate, args=(1, None))
editor.start()
editor.join()
assert name_of(1, row) == "old"
assert name_of(1, User(id=1, name="new")) == "new"
"""


@pytest.mark.parametrize("has_peers", ["true", "false"])
def test_plain_calls_load_no_code_for_databases(peer_env, has_peers):
    subprocess.run([sys.executable, "-c", START + PLAIN], env=peer_env(ENABLE_PEERS=has_peers), check=True)


def test_an_invalidation_outdates_a_row_of_an_orm_that_was_imported_late(peer_env):
    subprocess.run([sys.executable, "-c", START + LATE_ORM], env=peer_env(), check=True)
