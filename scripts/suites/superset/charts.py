"""Tests Superset on peerage: a login, a chart, a large query, and a crash of all workers.

superset.sh makes the settings, and runs this file with pytest in their folder.
"""

from __future__ import annotations

import contextlib
import os
import random
import re
import signal
import sqlite3
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
import requests
from rig import Ports

WORKERS, ROWS, PATIENCE_S = 3, 100_000, 900
SUPERSET = str(Path(sys.executable).with_name("superset"))
ACCESS_LOG = Path("access.log")


def until(is_done: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE_S
    while not is_done():
        assert time.monotonic() < deadline
        time.sleep(0.5)


class SupersetSite:
    """A running Superset server, and one user's HTTP session with it."""

    def __init__(self, server: subprocess.Popen[bytes], port: int) -> None:
        self._server, self._url, self._browser = server, f"http://127.0.0.1:{port}", requests.Session()
        self._browser.trust_env = False
        self.database = self.dataset = 0

    def workers(self) -> set[int]:
        listed = subprocess.run(["pgrep", "-P", str(self._server.pid)], capture_output=True, check=False)
        return set(map(int, listed.stdout.split()))

    def _served(self, path: str) -> list[int]:
        """Return the pid of the worker that served each request for this path, from the access log."""
        lines = ACCESS_LOG.read_text().splitlines() if ACCESS_LOG.exists() else []
        return [int(line.split()[0].strip("<>")) for line in lines if line.endswith(f" {path}")]

    def settle(self, ended: set[int]) -> None:
        """Wait until these workers are gone, and three others have answered."""

        def is_settled() -> bool:
            assert self._server.poll() is None, "gunicorn has ended"
            workers = self.workers() - ended
            with contextlib.suppress(requests.ConnectionError), ThreadPoolExecutor(2 * WORKERS) as pool:
                list(pool.map(self.request, ["/health"] * 2 * WORKERS))
            return len(workers) == WORKERS and workers <= set(self._served("/health"))

        until(is_settled)

    def request(self, path: str, **arguments: Any) -> requests.Response:
        method = "POST" if arguments.keys() & {"json", "data"} else "GET"
        response = self._browser.request(method, self._url + path, timeout=PATIENCE_S, **arguments)
        assert response.ok, f"{path}: {response.status_code} {response.text[:1000]}"
        return response

    def api(self, path: str, **arguments: Any) -> Any:
        return self.request(f"/api/v1/{path}", **arguments).json()

    def log_in(self) -> None:
        token = re.search(r'name="csrf_token"[^>]*value="([^"]+)"', self.request("/login/").text)
        assert token
        self.request("/login/", data={"username": "ann", "password": "right", "csrf_token": token[1]})
        self._browser.headers["X-CSRFToken"] = self.api("security/csrf_token/")["result"]

    def user(self) -> Any:
        return self.api("me/")["result"]["username"]

    def chart(self, **query: Any) -> Any:
        context = {"datasource": {"id": self.dataset, "type": "table"}, "queries": [query]}
        return self.api("chart/data", json=context)["result"][0]

    def at_each_worker(self, path: str, call: Callable[[], Any]) -> list[Any]:
        """Repeat a request of the API, several at a time, until each worker has answered it."""
        before = len(self._served(f"/api/v1/{path}"))
        results: list[Any] = []

        def is_done() -> bool:
            with ThreadPoolExecutor(WORKERS) as pool:
                results.extend(pool.map(lambda _: call(), range(WORKERS)))
            return self.workers() <= set(self._served(f"/api/v1/{path}")[before:])

        until(is_done)
        return results


def make_sales() -> str:
    numbers = random.Random(1)  # text that does not compress, as Superset compresses results
    with contextlib.closing(sqlite3.connect("sales.db")) as database, database:
        database.execute("create table sales (id integer, shop integer, note text)")
        rows = ((number, number % 10, numbers.randbytes(130).hex()) for number in range(ROWS))
        database.executemany("insert into sales values (?, ?, ?)", rows)
    return f"sqlite:///{Path('sales.db').absolute()}"


@pytest.fixture(scope="module")
def site() -> Iterator[SupersetSite]:
    os.environ.update(
        ENABLE_PEERS="true", HOME=str(Path.cwd()), SUPERSET_CONFIG_PATH=str(Path("superset_config.py").absolute())
    )
    admin = "fab create-admin --username ann --firstname A --lastname N --email ann@example.com --password right"
    for command in ("db upgrade", admin, "init"):
        subprocess.run([SUPERSET, *command.split()], check=True)
    with contextlib.ExitStack() as stack:
        port = stack.enter_context(contextlib.closing(Ports())).base
        server = stack.enter_context(
            subprocess.Popen(
                [
                    sys.executable,
                    "-m",
                    "gunicorn",
                    "-c",
                    "python:peerage.integrations.gunicorn",
                    f"-w{WORKERS}",
                    f"--timeout={PATIENCE_S}",
                    f"--bind=127.0.0.1:{port}",
                    f"--access-logfile={ACCESS_LOG}",
                    "--access-logformat=%(p)s %(U)s",
                    "--preload",
                    "superset.app:create_app()",
                ]
            )
        )
        stack.callback(server.terminate)
        made = SupersetSite(server, port)
        made.settle(set())
        made.log_in()
        made.database = made.api("database/", json={"database_name": "sales", "sqlalchemy_uri": make_sales()})["id"]
        made.dataset = made.api("dataset/", json={"database": made.database, "table_name": "sales"})["id"]
        yield made


def test_each_worker_knows_the_user(site: SupersetSite) -> None:
    assert set(site.at_each_worker("me/", site.user)) == {"ann"}


def test_a_chart_is_cached_for_all_workers(site: SupersetSite) -> None:
    def chart() -> Any:
        return site.chart(columns=["shop"], metrics=["count"])

    first = chart()
    assert not first["is_cached"] and [row["count"] for row in first["data"]] == [ROWS // 10] * 10
    answers = site.at_each_worker("chart/data", chart)
    assert all(answer["is_cached"] and answer["data"] == first["data"] for answer in answers)


def test_a_chart_of_100000_rows_is_cached(site: SupersetSite) -> None:
    first, second = (site.chart(columns=["id", "note"], row_limit=ROWS) for _ in range(2))
    assert not first["is_cached"] and second["is_cached"]
    assert len(first["data"]) == ROWS and second["data"] == first["data"]


def test_each_worker_has_a_result_of_100000_rows(site: SupersetSite) -> None:
    query = {"database_id": site.database, "sql": "select * from sales order by id", "queryLimit": ROWS}
    key = site.api("sqllab/execute/", json=query)["query"]["resultsKey"]

    def ends() -> tuple[int, int]:
        rows = site.api("sqllab/results/", params={"q": f"(key:'{key}')"})["data"]
        return len(rows), rows[-1]["id"]

    assert set(site.at_each_worker("sqllab/results/", ends)) == {(ROWS, ROWS - 1)}


def test_the_user_is_still_logged_in_after_all_workers_are_killed(site: SupersetSite) -> None:
    killed = site.workers()
    for pid in killed:
        os.kill(pid, signal.SIGKILL)
    site.settle(killed)
    assert set(site.at_each_worker("me/", site.user)) == {"ann"}
