"""The row about the first requests after a web server has started: gunicorn with three workers.

`ours` has the hooks of peerage.integrations.gunicorn, so the workers look for others before they take requests. Without
them, idle workers join by themselves. Without peers, there is nothing to wait for."""

from __future__ import annotations

import os
import statistics
import time
from collections.abc import Iterator

from rig import Server, await_port

from . import rivals
from .measure import Row, Size
from .nodes import settings

HOOKS = "--config", "python:peerage.integrations.gunicorn"
START_S = 2                     # then all workers are ready
REQUESTS = 30                   # so many that each worker gets some


def slowest_ms(arguments: tuple[str, ...], environment: dict[str, str]) -> float:
    command = ["gunicorn", "--workers", 3, "--log-level", "error", "--bind", "127.0.0.1:{port}", *arguments,
               "benching.first_request_app:app"]
    with Server(command, rivals.free_port(), os.environ | environment, start_new_session=True) as server:
        await_port(server.port)
        time.sleep(START_S)
        took = []
        for _ in range(REQUESTS):
            began = time.perf_counter()
            assert server.get().status == 200
            took.append(time.perf_counter() - began)
        server.shut_down()
    return 1000 * max(took)


def first_request(size: Size) -> Iterator[Row]:
    import gunicorn  # noqa: F401 (if it is missing, nothing starts)

    slowest: dict[str, list[float]] = {"ours": [], "no hooks": [], "no peers": []}
    for _ in range(size.calls(3, 1)):
        slowest["ours"].append(slowest_ms(HOOKS, settings()))
        slowest["no hooks"].append(slowest_ms((), settings()))
        slowest["no peers"].append(slowest_ms((), {"ENABLE_PEERS": "0"}))
    others = {who: statistics.median(found) for who, found in slowest.items()}
    yield Row("first_request", "ms", others.pop("ours"), others, "no peers", 3.0)
