"""Fixtures for the tests of database locks."""

import contextlib
import sqlite3
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from rig import DEADLINE_S, until
from rig.servers import make_server, server_ports, servers  # noqa: F401
from rig.workers import started

OFFICE = [sys.executable, "-c", "import box_office; box_office.orm.run(box_office.serve)"]
CELERY = [sys.executable, "-m", "celery", "-A", "office_tasks", "worker", "-c1", "--without-mingle", "--without-gossip"]
FAKETIME = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)
SPARE_TABLES = 32  # an announcement lasts ten seconds, so each check takes tables of its own


def connect(kind, where):
    if kind == "sqlite":
        return sqlite3.connect(where, isolation_level=None, timeout=60)
    if kind == "mariadb":
        import pymysql

        return pymysql.connect(host="127.0.0.1", port=where, user="root", database="shop", autocommit=True)
    import psycopg

    return psycopg.connect(host="127.0.0.1", port=where, user="postgres", autocommit=True)


def schema(kind):
    yield from {
        "postgresql": ["DROP SCHEMA public CASCADE", "CREATE SCHEMA public"],
        "mariadb": ["DROP DATABASE shop", "CREATE DATABASE shop", "USE shop"],
        "sqlite": ["PRAGMA journal_mode = WAL", "PRAGMA synchronous = OFF"],
    }[kind]
    for table in "concert", "skipped", *(f"spare{number}" for number in range(SPARE_TABLES)):
        yield f"CREATE TABLE {table} (id integer PRIMARY KEY, n integer)"
        yield f"INSERT INTO {table} VALUES (1, 0)"
    yield "INSERT INTO concert VALUES " + ", ".join(f"({number}, 0)" for number in range(2, 20))
    yield f"CREATE TABLE seat (id {'integer' if kind == 'sqlite' else 'serial'} PRIMARY KEY, concert_id int, n int)"
    if kind == "postgresql":
        yield "ALTER TABLE seat ADD FOREIGN KEY (concert_id) REFERENCES concert"
        yield "CREATE FUNCTION reserve(int) RETURNS int LANGUAGE sql AS 'SELECT n FROM concert WHERE id=$1 FOR UPDATE'"
        yield "CREATE VIEW locked_concert AS SELECT * FROM concert FOR UPDATE"
        yield "CREATE FUNCTION reserve_name(int) RETURNS void BEGIN ATOMIC SELECT pg_advisory_xact_lock($1); END"


class TaskWorker:
    """Sends the commands of box_office.py to a Celery worker."""

    def __init__(self, app, pool):
        self._app = app
        self._pool = pool

    def __call__(self, *command):
        return self._app.send_task("evaluate", command).get(DEADLINE_S, interval=0.01)

    def ask(self, *command):
        return self._pool.submit(self, *command)


class Venue:
    """A database with the schema, and the workers of box_office.py that use it."""

    def __init__(self, cursor, launch, launch_guest):
        self._cursor = cursor
        self._launch = launch
        self.guest = launch_guest

    def rows(self, text):
        self._cursor.execute(text)
        return [tuple(row) for row in self._cursor.fetchall()]

    def worker(self, clock_ahead_s=0, **changes):
        """Return a worker whose node has not started. Without libfaketime, its clock is right."""
        if clock_ahead_s and FAKETIME:
            changes |= {
                "LD_PRELOAD": FAKETIME,
                "FAKETIME": f"{clock_ahead_s:+}",
                "FAKETIME_DONT_FAKE_MONOTONIC": 1,
                "FAKETIME_FORCE_MONOTONIC_FIX": 0,
                "FAKETIME_DISABLE_SHM": 1,
                "NO_FAKE_STAT": 1,
            }
        return self._launch(changes)

    def fleet(self, count):
        workers = started([self.worker() for _ in range(count)], "peers.start")
        until(lambda: all(worker("is_settled", count) for worker in workers))
        return workers


@pytest.fixture
def venue(servers, tmp_path, stack, peer_env, launch, spawn):  # noqa: F811
    """venue(library, kind, options) -> a Venue with new tables. A caller who waits for a blocked run hangs."""

    def make(library, kind, options=""):
        where = tmp_path / "seats.db" if kind == "sqlite" else servers(kind).port
        cursor = stack.enter_context(contextlib.closing(connect(kind, where))).cursor()
        for statement in schema(kind):
            cursor.execute(statement)
        variables = {
            "PEER_ROLE": "worker",
            "PEER_LOAD_TIMEOUT": 3600,
            "TEST_LIBRARY": library,
            "TEST_DATABASE": kind,
            "TEST_WHERE": where,
            "TEST_OPTIONS": options,
        }

        def launch_guest(**changes):
            env = peer_env(**variables | changes | {"PEER_ROLE": "guest", "TEST_QUEUE": tmp_path})
            if "celery" not in options:
                return launch(env, OFFICE)
            from rig.queues import application

            app = application(tmp_path)
            del env["PEER_ROLE"]  # Celery's processes are guests by themselves
            spawn(CELERY, env=env, cwd=Path(__file__).parent)
            return TaskWorker(app, stack.enter_context(ThreadPoolExecutor(1)))

        return Venue(cursor, lambda changes: launch(peer_env(**variables | changes), OFFICE), launch_guest)

    return make
