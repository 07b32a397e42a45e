"""Starts, reloads and stops a web server that runs `site.py`."""

from __future__ import annotations

import contextlib
import http.client
import json
import os
import secrets
import shlex
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple

from environment import clean_environment
from ports import Ports

PATIENCE_S = 60
GRACE_S = 10
BATCH = 2000        # keys in one request


class Kind(NamedTuple):
    command: str
    recycling: str = ""     # options that make it replace its workers; empty if it has none
    reloads: bool = True    # on SIGHUP


GUNICORN = "{python} -m gunicorn -b 127.0.0.1:{port} -w {workers} "
HOOKS = "-c python:peerage.integrations.gunicorn "
UWSGI = ("{bin}/uwsgi --master -H {prefix} --http-socket 127.0.0.1:{port} -p {workers} -L --need-app -w {site}:wsgi "
         "--hook-master-start 'unix_signal:15 gracefully_kill_them_all'")  # fmt: skip
KINDS = {
    "gunicorn": Kind(GUNICORN + "{site}:wsgi", "--max-requests 100"),
    "gunicorn --preload, hooks": Kind(GUNICORN + HOOKS + "--preload {site}:wsgi", "--max-requests 100"),
    "gunicorn -k gevent": Kind(GUNICORN + "-k gevent {site}:wsgi", "--max-requests 100"),
    "gunicorn -k uvicorn": Kind(GUNICORN + "-k uvicorn_worker.UvicornWorker {site}:asgi", "--max-requests 100"),
    "uvicorn": Kind("{python} -m uvicorn --port {port} --workers {workers} --no-access-log {site}:asgi",
                    "--workers 2 --limit-max-requests 100"),
    "uWSGI": Kind(UWSGI, "--max-requests 100 --min-worker-lifetime 1"),
    "uWSGI --lazy-apps": Kind(UWSGI + " --lazy-apps", "--max-requests 100 --min-worker-lifetime 1"),
    "uWSGI --gevent": Kind(UWSGI + " --gevent 10", "--max-requests 100 --min-worker-lifetime 1"),
    "granian": Kind("{python} -m granian --port {port} --workers {workers} --interface wsgi --blocking-threads 4 "
                    "{site}:wsgi", "--workers-max-rss 1 --rss-sample-interval 3"),
    "hypercorn": Kind("{python} -m hypercorn -b 127.0.0.1:{port} -w {workers} {site}:asgi", "--max-requests 100"),
    "daphne": Kind("{python} -m daphne -b 127.0.0.1 -p {port} -v 0 {site}:asgi", reloads=False),
}  # fmt: skip


class WebServer:
    """It runs in the folder of its log."""

    def __init__(self, command: str, port: int, env: Mapping[str, str], log: Path, workers: int) -> None:
        names = {"python": sys.executable, "bin": Path(sys.executable).parent, "prefix": sys.prefix, "port": port,
                 "workers": workers, "site": "restarting.site"}  # fmt: skip
        self._command = [word.format_map(names) for word in shlex.split(command)]
        path = os.pathsep.join([str(Path(__file__).parents[1]), os.environ.get("PYTHONPATH", "")])
        self._port, self.env, self.log = port, {**env, "PYTHONPATH": path, "HOME": str(log.parent)}, log
        self.pids: set[int] = set()     # of the workers that have answered

    def start(self) -> None:
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(self._command, env=self.env, cwd=self.log.parent, stdin=subprocess.DEVNULL,
                                            stdout=log, stderr=log, start_new_session=True)  # fmt: skip

    def kill(self) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait(PATIENCE_S)

    def workers(self) -> list[int]:
        """The master's living children, once it has any. The helper of `multiprocessing` is no worker."""
        until = time.monotonic() + PATIENCE_S
        while time.monotonic() < until and self.process.poll() is None:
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
        """After the master was killed: SIGTERM, a grace period and SIGKILL, until the port is free."""
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGTERM)
        until = time.monotonic() + GRACE_S
        while any(map(_is_running, workers)) and time.monotonic() < until:
            time.sleep(0.01)
        self.kill()
        while time.monotonic() < until + PATIENCE_S:
            with socket.socket() as probe:
                if probe.connect_ex(("127.0.0.1", self._port)):
                    return
            time.sleep(0.01)
        raise TimeoutError("the port stays in use")

    def reload(self) -> None:
        old = set(self.pids)
        self.process.send_signal(signal.SIGHUP)
        self.await_successors(old)

    def await_successors(self, old: set[int]) -> None:
        """Until these workers have ended, and another one answers."""
        until = time.monotonic() + PATIENCE_S
        while any(map(_is_running, old)):
            if time.monotonic() > until:
                raise TimeoutError(f"the old workers stay:\n{self.log.read_text()[-3000:]}")
            time.sleep(0.01)
        self.get("/role")

    def get(self, path: str) -> Any:
        """Tries again while nobody listens, as a proxy would. An error page is an error."""
        until = time.monotonic() + PATIENCE_S
        while time.monotonic() < until:
            connection = http.client.HTTPConnection("127.0.0.1", self._port, timeout=PATIENCE_S)
            with contextlib.closing(connection):
                try:
                    connection.request("GET", path, headers={"Connection": "close"})
                    response = connection.getresponse()
                    body = response.read()
                except (OSError, http.client.HTTPException):
                    time.sleep(0.01)
                    continue
            if response.status != http.client.OK:
                break
            pid, result = json.loads(body)
            self.pids.add(pid)
            return result
        raise RuntimeError(f"no page at {path}:\n{self.log.read_text()[-3000:]}")

    def post_once(self, body: bytes) -> bytes | None:
        """Waits until somebody listens, but never sends twice. None: the connection ended without an answer."""
        until = time.monotonic() + PATIENCE_S
        while time.monotonic() < until:
            connection = http.client.HTTPConnection("127.0.0.1", self._port, timeout=PATIENCE_S)
            with contextlib.closing(connection):
                try:
                    connection.request("POST", "/", body, headers={"Connection": "close"})
                    response = connection.getresponse()
                    answer = response.read()
                except ConnectionRefusedError:
                    time.sleep(0.02)
                    continue
                except (ConnectionError, http.client.HTTPException):
                    return None
            if response.status != http.client.OK:
                raise RuntimeError(f"the server answered {response.status}")
            return answer or None
        raise TimeoutError("nobody listens")

    def fill(self, keys: int) -> None:
        self._in_batches("fill", keys)

    def check(self, keys: int) -> tuple[int, int]:
        """How many values are missing, and how many deleted ones are there."""
        found = self._in_batches("check", keys)
        return sum(missing for missing, _ in found), sum(back for _, back in found)

    def _in_batches(self, action: str, keys: int) -> list[Any]:
        return [self.get(f"/{action}/{first}/{min(first + BATCH, keys)}") for first in range(0, keys, BATCH)]


def _is_running(pid: int) -> bool:
    """A zombie is not."""
    return os.path.exists(f"/proc/{pid}/cwd")


def fleet_settings(port: int) -> dict[str, str]:
    """The environment of a new fleet on loopback."""
    return clean_environment() | {
        "ENABLE_PEERS": "true", "PEER_SECRET": secrets.token_hex(32), "PEER_LABEL": secrets.token_hex(8),
        "PEER_LISTEN": "127.0.0.1", "PEER_PORT": str(port),
    }  # fmt: skip


@contextlib.contextmanager
def serving(command: str, workers: int = 2, **settings: str) -> Iterator[WebServer]:
    """A server with a fleet, ports and a folder of its own."""
    with contextlib.closing(Ports()) as ports, tempfile.TemporaryDirectory() as folder:
        env = fleet_settings(ports.base) | settings
        server = WebServer(command, ports.base + 30, env, Path(folder, "log"), workers)
        server.start()
        try:
            yield server
        finally:
            server.kill()
