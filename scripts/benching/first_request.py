"""The row about the first requests after a web server has started: gunicorn with three workers.

`ours` has the hooks of peerage.integrations.gunicorn, so the workers look for others before they take requests. Without
them, idle workers join by themselves. Without peers, there is nothing to wait for."""

from __future__ import annotations

import os
import statistics
import subprocess
import sys
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path

from . import rivals
from .measure import Row, Size
from .nodes import settings

SCRIPTS = Path(__file__).resolve().parents[1]
HOOKS = "--config", "python:peerage.integrations.gunicorn"
START_S = 2                     # then all workers are ready
REQUESTS = 30                   # so many that each worker gets some


def slowest_ms(arguments: tuple[str, ...], environment: dict[str, str]) -> float:
    port = rivals.free_port()
    server = subprocess.Popen(
        [sys.executable, "-m", "gunicorn", "--workers", "3", "--log-level", "error", "--bind", f"127.0.0.1:{port}",
         *arguments, "benching.first_request_app:app"],
        env={**os.environ, "PYTHONPATH": os.pathsep.join([str(SCRIPTS), *sys.path]), **environment},
    )  # fmt: skip
    try:
        rivals.await_port(port, 30)
        time.sleep(START_S)
        took = []
        for _ in range(REQUESTS):
            began = time.perf_counter()
            urllib.request.urlopen(f"http://127.0.0.1:{port}/", timeout=30).read()
            took.append(time.perf_counter() - began)
        return 1000 * max(took)
    finally:
        server.terminate()
        server.wait(30)


def first_request(size: Size) -> Iterator[Row]:
    import gunicorn  # noqa: F401 (if it is missing, nothing starts)

    slowest: dict[str, list[float]] = {"ours": [], "no hooks": [], "no peers": []}
    for _ in range(size.calls(3, 1)):
        slowest["ours"].append(slowest_ms(HOOKS, settings()))
        slowest["no hooks"].append(slowest_ms((), settings()))
        slowest["no peers"].append(slowest_ms((), {"ENABLE_PEERS": "0"}))
    others = {who: statistics.median(found) for who, found in slowest.items()}
    yield Row("first_request", "ms", others.pop("ours"), others, "no peers", 3.0)
