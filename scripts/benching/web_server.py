"""A web server with several workers, under load from wrk."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

from . import rivals
from .measure import private_dirty

HERE = Path(__file__).resolve().parent
PAGES, CONNECTIONS = 400, 32


class WebServer:
    """`command` is what follows `python -m`, with {port} in it. `redis` counts toward the server's memory."""

    def __init__(self, command: str, environment: dict[str, str], redis: rivals.Redis | None) -> None:
        self.redis, port = redis, rivals.free_port()
        self.url = f"http://127.0.0.1:{port}"
        self.folder = tempfile.TemporaryDirectory(prefix="peerage-bench-")
        self.log, self.loads = Path(self.folder.name) / "log", Path(self.folder.name) / "loads"
        self.loads.touch()      # the application appends a byte for each load
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                [sys.executable, "-m", *command.format(port=port).split()], stdout=log, stderr=log,
                env={**os.environ, **environment, "LOADS": str(self.loads),
                     "PYTHONPATH": os.pathsep.join([str(HERE.parent), *sys.path])})

    def await_start(self, workers: int) -> None:
        until = time.monotonic() + 120
        while self.log.read_text().count("startup complete") < workers:
            if self.process.poll() is not None or time.monotonic() > until:
                raise RuntimeError(f"the application did not start:\n{self.log.read_text()[-4000:]}")
            time.sleep(0.05)

    def get(self, path: str) -> bytes:
        with urllib.request.urlopen(self.url + path) as answer:
            return answer.read()

    def turn(self, seconds: int, cookie: str = "") -> dict[str, float]:
        """Ask as fast as the application answers. `cookie` is a format for the number of the page."""
        loads = self.loads.stat().st_size
        done = subprocess.run(
            [rivals.program("wrk"), "-t1", f"-c{CONNECTIONS}", f"-d{seconds}s", "-s", str(HERE / "zipf.lua"),
             self.url, "--", str(PAGES), cookie], capture_output=True, text=True, check=True)
        said = json.loads(done.stdout.splitlines()[-1])
        if said["failed"]:
            raise RuntimeError(f"{said['failed']} requests failed:\n{self.log.read_text()[-4000:]}")
        workers = re.findall(r"(?:Started server process \[|Booting worker with pid: )(\d+)", self.log.read_text())
        processes = [*map(int, workers), *([self.redis.pid] if self.redis else [])]
        return {
            "requests": said["requests"] / said["us"] * 1e6, "p99": said["p99_us"] / 1000,
            "loads": self.loads.stat().st_size - loads, "memory": sum(map(private_dirty, processes)) / 1e6,
        }

    def close(self) -> None:
        self.process.terminate()
        self.process.wait(60)
        self.folder.cleanup()
