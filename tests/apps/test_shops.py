"""Three shops, each with four workers that are replaced while a thousand requests come. No visitor gets an error
that the shop itself does not make, or anything that belongs to another user, language or tenant."""

import concurrent.futures
import contextlib
import http.client
import json
import os
import random
import subprocess
import sys
import time
from pathlib import Path

import pytest
from postgres import PROGRAM, Postgres
from workers import until

sys.path.append(str(Path(__file__).parent))
from shop import DAYS, TENANTS, USERS, expected  # noqa: E402

REQUESTS = 1000


class Shop:
    def __init__(self, port, log, runs):
        self.port, self.log, self.runs = port, log, runs
        until(lambda: log.read_text().count("Peer layer on") == 4, what="the shop did not open")
        self.answered = 0
        self.unknown = []           # visits whose page is an error, which is not stored
        self.wrong = []             # when each began and ended, and what came

    def serve(self):
        """A thousand visits, sixteen at a time."""
        begun = time.monotonic()
        with concurrent.futures.ThreadPoolExecutor(16) as threads:
            list(threads.map(self.visit, range(REQUESTS)))
        # A page lives for a second, so a slow machine makes it more often.
        needed = len(self.unknown) + len(TENANTS) * USERS * len(DAYS) * (time.monotonic() - begun + 1)
        until(lambda: self.log.read_text().count("Booting worker") > 5, what="too few workers were replaced")
        assert 0 < self.runs.stat().st_size < max(REQUESTS / 2, needed), "the workers did not share their pages"

    def visit(self, seed):
        dice = random.Random(seed)
        visitor = dice.choice(TENANTS), dice.randint(1, USERS + 1), dice.choice(list(DAYS))
        begun = time.monotonic()
        status, body = self.get(*visitor)
        right_status, right_body = expected(*visitor)
        if right_status == 404:
            self.unknown.append(seed)
        if status != right_status or json.loads(body) != right_body:
            self.wrong.append((begun, time.monotonic(), visitor, status, body[:300]))
        self.answered += 1

    def get(self, tenant, number, language):
        """When a worker ends, gunicorn resets connections that it has accepted but not read. A load balancer
        would ask again, and so does this test."""
        headers = {"tenant": tenant, "accept-language": language}
        for attempt in range(4):
            connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=20)
            with contextlib.closing(connection):
                try:
                    connection.request("GET", f"/user/{number}", headers=headers)
                    answer = connection.getresponse()
                    return answer.status, answer.read()
                except OSError:
                    if attempt == 3:
                        raise


@pytest.fixture
def open_shop(spawn, peer_env, ports, root, tmp_path):
    """open_shop(name, database, worker class) -> Shop"""

    def start(name, database="", kind="gthread"):
        port, runs = ports.base + 30, tmp_path / "runs"
        env = peer_env(
            APPLICATION=f"{name}:app", WORKER_CLASS=kind, WEB_LISTEN=f"127.0.0.1:{port}", WEB_CONCURRENCY="4",
            GUNICORN_CMD_ARGS="--threads=4", MAX_REQUESTS="150", TEST_DATABASE=database, TEST_RUNS=runs,
            PYTHONPATH=os.pathsep.join([str(Path(__file__).parent), *filter(None, sys.path)]))
        if database:
            subprocess.run([sys.executable, "-c", f"import {name}; {name}.fill()"], env=env, check=True)
        server = spawn([sys.executable, "-m", "gunicorn", "-c", root / "deploy/gunicorn.conf.py"],
                       env=env, cwd=tmp_path)
        return Shop(port, server.log, runs)

    return start


def test_flask_with_sqlalchemy(open_shop, tmp_path):
    shop = open_shop("flask_shop", tmp_path / "users.sqlite")
    shop.serve()
    assert not shop.wrong, shop.wrong[:5]


def test_fastapi(open_shop):
    shop = open_shop("fastapi_shop", kind="uvicorn_worker.UvicornWorker")
    shop.serve()
    assert not shop.wrong, shop.wrong[:5]


@pytest.mark.skipif(PROGRAM is None, reason="no PostgreSQL")
def test_django_while_its_database_restarts(open_shop, ports):
    with contextlib.closing(Postgres(ports.base + 29)) as database, \
            concurrent.futures.ThreadPoolExecutor(1) as thread:
        shop = open_shop("django_shop", database.port)
        serving = thread.submit(shop.serve)
        until(lambda: shop.answered > REQUESTS // 3)
        down = time.monotonic()
        database.restart()
        up = time.monotonic()
        serving.result()
    # While there is no database, Django has no page without peerage either.
    wrong = [w for w in shop.wrong if w[3] != 500 or w[0] > up or w[1] < down]
    assert not wrong, wrong[:5]
