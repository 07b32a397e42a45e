"""A database has one polling connection, however its URL is written, and none after its last engine."""

import pytest
from rig import output_of

PROGRAM = """
import gc, os, threading, psycopg, sqlalchemy as sa, peerage
from peerage.integrations.sqlalchemy import watch_tables
from rig import until

direct, figures = psycopg.connect(autocommit=True), peerage.get_peers()._node.figures
PLACE = "{PGPORT}/{PGDATABASE}".format_map(os.environ)

def ask(query):
    return direct.execute(query).fetchone()[0]

def connections():
    return ask("SELECT count(*) - 1 FROM pg_stat_activity WHERE datname = current_database() "
               "AND backend_type = 'client backend'")

def watched(url="", **options):
    engine = sa.create_engine(f"postgresql+psycopg://{url}", poolclass=sa.NullPool, **options)
    watch_tables(engine.execution_options(), other_writes=True)
    return engine

class Tenant:
    def __init__(self):
        self.engine = watched(creator=lambda: self and psycopg.connect())

@peerage.cache().cached(ttl="1h", tables=True)
def total():
    if not engines:
        return "no longer cached"
    with engines[-1].connect() as connection:
        return connection.scalar(sa.text("SELECT sum(n) FROM stock"))

def check_polls(count):
    until(lambda: [bool(each["succeeded_at"]) for each in figures.polls()] == [True] * count and connections() == 1)
    before = total()
    direct.execute("UPDATE stock SET n = n + 1; SELECT pg_stat_force_next_flush()")
    until(lambda: total() == before + 2)

engines = [watched()]
total(), check_polls(1)
engines += Tenant().engine, watched(f"localhost:{PLACE}"), watched(f"127.0.0.1:{PLACE}")
check_polls(4)
del engines[:2]
gc.collect(), check_polls(2)
engines.clear(), gc.collect()
until(lambda: not (connections() or figures.polls() or [each for each in threading.enumerate() if "poll" in each.name]))
until(lambda: total() == "no longer cached")
print("done")
"""


@pytest.mark.parametrize("has_peers", ["true", "false"])
def test_the_engines_of_a_database_share_a_poller_that_ends_with_the_last(stock_env, has_peers):
    assert output_of("-c", PROGRAM, env=stock_env | {"ENABLE_PEERS": has_peers}) == "done\n"
