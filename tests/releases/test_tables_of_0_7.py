"""Programs with `tables=True` that 0.7.0 served rightly give the same answers, and run their functions as often."""

import os

import pytest
from rig.releases import PRESENT, V0_7

START = """
import logging, os, sys, warnings
import sqlalchemy as sa
from sqlalchemy.orm import Session
import peerage
from peerage.integrations.sqlalchemy import watch_tables

warnings.simplefilter("error")
logging.basicConfig(stream=sys.stdout)
cache, runs = peerage.cache(transactions=True, ttl="1h"), []
admin = sa.create_engine(os.environ["TEST_URL"])

def send(engine, *statements):
    with engine.begin() as db:
        for statement in statements:
            db.execute(sa.text(statement))

def follow(engine, query, *writes, **options):
    watch_tables(engine)

    @cache.cached(tables=True, **options)
    def read():
        runs.append(1)
        with engine.connect() as db:
            return db.scalar(query)

    for write in "SELECT 1", *writes:
        send(engine, write)
        print(read(), read(), len(runs))
"""
DEFAULT_AND_INFO = """
send(admin, "CREATE TABLE IF NOT EXISTS item (n integer)", "DELETE FROM item")
follow(admin, sa.ColumnDefault(sa.text("(SELECT count(*) FROM item)")), "INSERT INTO item VALUES (1)")
with Session(admin, info={"peerage": cache}) as session:
    session.execute(sa.text("DELETE FROM item"))
    assert session.info["peerage"] is cache
"""
VALUE_IN_A_VIEW = """
send(admin, "DROP SCHEMA IF EXISTS feeds CASCADE", "CREATE SCHEMA feeds", "CREATE TABLE feeds.remark ()",
     "CREATE TABLE feeds.deed (kind text)", "CREATE VIEW feeds.feed AS SELECT * FROM feeds.deed WHERE kind = 'remark'")
follow(admin, sa.text("SELECT count(*) FROM feeds.feed"), "INSERT INTO feeds.remark DEFAULT VALUES",
       "INSERT INTO feeds.deed VALUES ('remark')")
send(admin, "DROP SCHEMA feeds CASCADE")
"""
SKIPPED_BESIDE_A_HIDDEN_VIEW = """
send(admin, "DROP DATABASE IF EXISTS feeds", "CREATE DATABASE feeds", "CREATE TABLE feeds.visit (n integer)",
     "CREATE TABLE feeds.deed (n integer)", "CREATE VIEW feeds.feed AS SELECT * FROM feeds.deed",
     "CREATE USER IF NOT EXISTS feeder@'127.0.0.1'", "GRANT SELECT, INSERT, TRIGGER ON feeds.* TO feeder@'127.0.0.1'")
follow(sa.create_engine(admin.url.set(username="feeder", database="feeds")), sa.text("SELECT count(*) FROM feed"),
       "INSERT INTO visit VALUES (1)", "INSERT INTO deed VALUES (1)", skip_tables=["visit"])
send(admin, "DROP DATABASE feeds")
"""
URLS = {"postgresql": "postgresql+psycopg://postgres@127.0.0.1:{}/postgres",
        "mariadb with users": "mysql+pymysql://root@127.0.0.1:{}"}


@pytest.mark.timeout(600)
@pytest.mark.parametrize(("kind", "program", "expected"), [
    pytest.param("sqlite", DEFAULT_AND_INFO, ["0 0 1", "1 1 2"], id="default and info"),
    pytest.param("postgresql", VALUE_IN_A_VIEW, ["0 0 1", "0 0 1", "1 1 2"], id="value in a view"),
    pytest.param("mariadb with users", SKIPPED_BESIDE_A_HIDDEN_VIEW, ["0 0 1", "0 0 1", "1 1 2"], id="hidden view")])
def test_a_program_prints_what_it_did_on_0_7(run, servers, tmp_path, kind, program, expected):
    url = f"sqlite:///{tmp_path}/shop.db" if kind == "sqlite" else URLS[kind].format(servers(kind).port)
    for release in V0_7, PRESENT:
        printed = run(release, START + program, {**os.environ, "ENABLE_PEERS": "false", "TEST_URL": url})
        assert printed.splitlines() == expected, release
