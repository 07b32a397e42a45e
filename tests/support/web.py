"""Starts web servers, and sends requests to them."""

from __future__ import annotations

import contextlib
import http.client
import socket
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from rig.processes import DEADLINE_S, Process, until


class HttpAnswer(NamedTuple):
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    @property
    def text(self) -> str:
        return self.body.decode()


def fetch(
    port: int,
    path: str = "/",
    headers: Mapping[str, str] | None = None,
    body: bytes | None = None,
    host: str = "127.0.0.1",
    attempts: int = 1,
    timeout: float = DEADLINE_S,
) -> HttpAnswer:
    """GET, or POST if there is a body. Each request has a connection of its own, so any worker may answer.

    When a worker ends, gunicorn resets connections that it has accepted but not read. A load balancer would ask
    again, and so do further `attempts`."""
    for _ in range(attempts - 1):
        with contextlib.suppress(OSError):
            return fetch(port, path, headers, body, host, timeout=timeout)
    with contextlib.closing(http.client.HTTPConnection(host, port, timeout=timeout)) as connection:
        connection.request("GET" if body is None else "POST", path, body, {"Connection": "close", **(headers or {})})
        response = connection.getresponse()
        return HttpAnswer(response.status, response.headers, response.read())


def try_fetch(port: int, path: str = "/", **options: Any) -> HttpAnswer | None:
    """Call `fetch`, and return None if nobody listens or the connection broke."""
    with contextlib.suppress(OSError, http.client.HTTPException):
        return fetch(port, path, **options)
    return None


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def await_port(port: int) -> None:
    until(lambda: listens(port), what=f"nobody listens on port {port}", pause_s=0.02)


class Server(Process):
    """A web server process on a port of loopback.

    `command` is what follows `python -m`, with {port} in it. The other arguments are those of Process.
    """

    def __init__(
        self,
        command: str | Sequence[object],
        port: int,
        env: Mapping[str, str] | None = None,
        log: Path | None = None,
        **options: Any,
    ) -> None:
        self.port, self.url = port, f"http://127.0.0.1:{port}"
        words = command.split() if isinstance(command, str) else map(str, command)
        super().__init__(
            [sys.executable, "-m", *(word.replace("{port}", str(port)) for word in words)], env, log, **options
        )

    def get(self, path: str = "/", **options: Any) -> HttpAnswer:
        return fetch(self.port, path, **options)

    def await_page(self, path: str = "/") -> None:
        def is_there() -> bool:
            assert self.poll() is None, f"it ended with {self.returncode}:\n{self.log.read_text()[-4000:]}"
            answer = try_fetch(self.port, path)
            return answer is not None and answer.status < 400

        until(is_there, what=f"the server has no page at {path}")
