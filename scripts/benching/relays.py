"""Rows about front doors: two uvicorn workers, and a client of the first that wants something of the second."""

from __future__ import annotations

import contextlib
import http.client
import json
import os
import statistics
import time
from collections.abc import Iterator

from rig import Server, await_port

from . import rivals
from .measure import Row, Size, row_of, time_calls
from .nodes import settings

ADDED_MS = 0.3


class Client:
    """One connection, which it keeps."""

    def __init__(self, port: int) -> None:
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)

    def get(self, path: str) -> bytes:
        self.connection.request("GET", path)
        return self.connection.getresponse().read()

    def here(self) -> list[str]:
        found: list[str] = json.loads(self.get("/"))
        return found


@contextlib.contextmanager
def doors() -> Iterator[tuple[int, int, str]]:
    """The ports of two workers, and a name that the second one has."""
    command = "uvicorn benching.relay_app:app --port {port} --log-level error --timeout-keep-alive 60"
    environment, ports = os.environ | settings(), [rivals.free_port(), rivals.free_port()]
    with contextlib.ExitStack() as stack:
        for port, other in (ports, reversed(ports)):
            stack.callback(Server(command, port, environment | {"OTHER": f"http://127.0.0.1:{other}"}).shut_down)
        for port in ports:
            await_port(port)
        yield *ports, name_of(Client(ports[0]), Client(ports[1]))


def name_of(first: Client, second: Client) -> str:
    """Wait until the workers have shared the names, and stay so for a second."""
    until, since, before = time.monotonic() + 30, time.monotonic(), None
    while before is None or time.monotonic() - since < 1:
        now = first.here(), second.here()
        if now != before or not all(now) or sum(map(len, now)) != 16:
            before, since = now, time.monotonic()
        if time.monotonic() > until:
            raise RuntimeError("the workers did not share the names")
        time.sleep(0.05)
    return before[1][0]


def relay_request(size: Size) -> Iterator[Row]:
    """A page of 1 KB, as the client sees it. `direct` asks the second worker itself."""
    import httpx, uvicorn  # noqa: E401, F401 (what is missing is said before anything starts)

    with doors() as (first, second, name):
        front, direct = Client(first), Client(second)
        paths = {"ours": (front, f"/{name}/page"), "httpx": (front, "/httpx/page"), "direct": (direct, "/page")}
        asked = size.calls(200, 5)
        timed = time_calls({who: (client.get, lambda path=path: [path] * asked) for who, (client, path) in paths.items()},
                           size)  # fmt: skip
    yield row_of("relay_request", "us", timed, "httpx", 0.5)


def relay_websocket(size: Size) -> Iterator[Row]:
    """There and back, through the front door and without it."""
    from websockets.sync.client import connect

    with doors() as (first, second, name), connect(f"ws://127.0.0.1:{first}/{name}") as through, connect(
            f"ws://127.0.0.1:{second}/{name}") as direct:  # fmt: skip
        def echo(client, text: str) -> None:
            client.send(text)
            assert client.recv() == text

        asked = size.calls(500, 5)
        timed = time_calls({"ours": (lambda text: echo(through, text), lambda: ["x" * 100] * asked),
                            "direct": (lambda text: echo(direct, text), lambda: ["x" * 100] * asked)}, size)  # fmt: skip
    there, without = (statistics.median(timed[who]) / 1000 for who in ("ours", "direct"))
    yield Row("relay_websocket", "ms more", there - without, {"allowed": ADDED_MS, "direct": without}, "allowed", 1)
