"""Starts, reloads and stops a web server that runs `site.py`."""

from __future__ import annotations

import contextlib
import http.client
import importlib.metadata
import json
import os
import shlex
import signal
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple

from rig import Ports, Process, fetch, new_fleet, try_fetch, until
from rig.web import listens

PATIENCE_S = 60
GRACE_S = 10
BATCH = 2000  # keys in one request


class ServerKind(NamedTuple):
    """The command line of one kind of web server, and what that server can do."""

    command: str
    recycling: str = ""  # options that make it replace its workers; empty if it has none
    reloads: bool = True  # whether it replaces its workers on SIGHUP


GUNICORN = "{python} -m gunicorn -b 127.0.0.1:{port} -w {workers} "
HOOKS = "-c python:peerage.integrations.gunicorn "
UWSGI = (
    "{bin}/uwsgi --master -H {prefix} --http-socket 127.0.0.1:{port} -p {workers} -L --need-app -w {site}:wsgi "
    "--hook-master-start 'unix_signal:15 gracefully_kill_them_all'"
)
KINDS = {
    "gunicorn": ServerKind(GUNICORN + "{site}:wsgi", "--max-requests 100"),
    "gunicorn --preload, hooks": ServerKind(GUNICORN + HOOKS + "--preload {site}:wsgi", "--max-requests 100"),
    "gunicorn -k gevent": ServerKind(GUNICORN + "-k gevent {site}:wsgi", "--max-requests 100"),
    "gunicorn -k uvicorn": ServerKind(GUNICORN + "-k uvicorn_worker.UvicornWorker {site}:asgi", "--max-requests 100"),
    "uvicorn": ServerKind(
        "{python} -m uvicorn --port {port} --workers {workers} --no-access-log {site}:asgi",
        "--workers 2 --limit-max-requests 100",
    ),
    "uWSGI": ServerKind(UWSGI, "--max-requests 100 --min-worker-lifetime 1"),
    "uWSGI --lazy-apps": ServerKind(UWSGI + " --lazy-apps", "--max-requests 100 --min-worker-lifetime 1"),
    "uWSGI --gevent": ServerKind(UWSGI + " --gevent 10", "--max-requests 100 --min-worker-lifetime 1"),
    "granian": ServerKind(
        "{python} -m granian --port {port} --workers {workers} --interface wsgi --blocking-threads 4 {site}:wsgi",
        "--workers-max-rss 1 --rss-sample-interval 3",
    ),
    "hypercorn": ServerKind("{python} -m hypercorn -b 127.0.0.1:{port} -w {workers} {site}:asgi", "--max-requests 100"),
    "daphne": ServerKind("{python} -m daphne -b 127.0.0.1 -p {port} -v 0 {site}:asgi", reloads=False),
}


def is_granian_2() -> bool:
    """Return whether the installed granian is older than 3, which has other classes and a worker for gevent."""
    return any(found.version.startswith("2.") for found in list(importlib.metadata.distributions(name="granian"))[:1])


class SiteServer:
    """A web server process that can be reloaded, stopped and queried. It runs in the folder of its log."""

    def __init__(self, command: str, port: int, env: Mapping[str, str], log: Path, workers: int) -> None:
        names = {
            "python": sys.executable,
            "bin": Path(sys.executable).parent,
            "prefix": sys.prefix,
            "port": port,
            "workers": workers,
            "site": "restarting.site",
        }
        self._command = [word.format_map(names) for word in shlex.split(command)]
        self._port, self.env, self.log = port, {**env, "HOME": str(log.parent)}, log
        self.pids: set[int] = set()  # the workers that have answered

    def start(self) -> None:
        self.process = Process(self._command, self.env, self.log, cwd=self.log.parent, start_new_session=True)

    def kill(self) -> None:
        self.process.close()

    def stop(self) -> None:
        self.process.shut_down()

    def workers(self) -> list[int]:
        """Wait until the master has workers, and return their pids. The helper of `multiprocessing` is no worker."""
        end = time.monotonic() + PATIENCE_S
        while time.monotonic() < end and self.process.poll() is None:
            found = []
            for stat in Path("/proc").glob("[0-9]*/stat"):
                with contextlib.suppress(OSError):
                    if int(stat.read_text().rpartition(")")[2].split()[1]) == self.process.pid:
                        command = stat.with_name("cmdline").read_bytes()
                        if command and b"resource_tracker" not in command:
                            found.append(int(stat.parent.name))
            if found:
                return sorted(found)
            time.sleep(0.05)
        raise RuntimeError("the server has no workers")

    def end_orphans(self, workers: list[int]) -> None:
        """End the workers of a killed master by SIGTERM and then SIGKILL, and wait until the port is free."""
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGTERM)
        end = time.monotonic() + GRACE_S
        while any(map(_is_running, workers)) and time.monotonic() < end:
            time.sleep(0.01)
        self.kill()
        until(lambda: not listens(self._port), what="the port stays in use", pause_s=0.01)

    def reload(self) -> None:
        old = set(self.pids)
        self.process.send_signal(signal.SIGHUP)
        self.await_successors(old)

    def await_successors(self, old: set[int]) -> None:
        """Wait until these workers have ended, and another one answers."""
        until(lambda: not any(map(_is_running, old)), what=lambda: self._with_log("the old workers stay"), pause_s=0.01)
        self.get("/role")

    def get(self, path: str) -> Any:
        """Return the result of a GET, and retry while nobody listens, as a proxy would. An error page raises."""
        answer = until(lambda: try_fetch(self._port, path), what=lambda: self._with_log("no answer"), pause_s=0.01)
        if answer.status != http.client.OK:
            raise RuntimeError(self._with_log(f"no page at {path}"))
        pid, result = json.loads(answer.body)
        self.pids.add(pid)
        return result

    def _with_log(self, problem: str) -> str:
        return f"{problem}:\n{self.log.read_text()[-3000:]}"

    def post_once(self, body: bytes) -> bytes | None:
        """POST the body as soon as somebody listens, but never twice.

        Return the answer's body, or None if the connection ended without an answer.
        """
        end = time.monotonic() + PATIENCE_S
        while time.monotonic() < end:
            try:
                answer = fetch(self._port, body=body)
            except ConnectionRefusedError:
                time.sleep(0.02)
                continue
            except (ConnectionError, http.client.HTTPException):
                return None
            if answer.status != http.client.OK:
                raise RuntimeError(f"the server answered {answer.status}")
            return answer.body or None
        raise TimeoutError("nobody listens")

    def fill(self, keys: int) -> None:
        self._in_batches("fill", keys)

    def check(self, keys: int) -> tuple[int, int]:
        """Return how many of the first `keys` values are missing, and how many deleted ones are present."""
        found = self._in_batches("check", keys)
        return sum(missing for missing, _ in found), sum(back for _, back in found)

    def _in_batches(self, action: str, keys: int) -> list[Any]:
        return [self.get(f"/{action}/{first}/{min(first + BATCH, keys)}") for first in range(0, keys, BATCH)]


def _is_running(pid: int) -> bool:
    """Return whether the process is running. A zombie is not."""
    return os.path.exists(f"/proc/{pid}/cwd")


@contextlib.contextmanager
def serving(command: str, workers: int = 2, **settings: str) -> Iterator[SiteServer]:
    """Run a server for the `with` block, with a fleet, ports and a folder of its own."""
    with contextlib.closing(Ports()) as ports, tempfile.TemporaryDirectory() as folder:
        env = new_fleet(ports.base, PEER_ADVERTISE_ADDR=None) | settings
        server = SiteServer(command, ports.base + 30, env, Path(folder, "log"), workers)
        server.start()
        try:
            yield server
        finally:
            server.kill()
