"""A web server with several workers, under load from wrk."""

from __future__ import annotations

import json
import os
import re
import subprocess
import tempfile
from pathlib import Path

from rig import Server

from . import rivals
from .measure import private_dirty

HERE = Path(__file__).resolve().parent
PAGES, CONNECTIONS = 400, 32


class WebServer(Server):
    """`redis` counts toward the server's memory."""

    def __init__(self, command: str, environment: dict[str, str], redis: rivals.Redis | None) -> None:
        self.redis, self.folder = redis, tempfile.TemporaryDirectory(prefix="peerage-bench-")
        self.loads = Path(self.folder.name) / "loads"
        self.loads.touch()  # the application appends a byte for each load
        super().__init__(
            command,
            rivals.free_port(),
            os.environ | environment | {"LOADS": str(self.loads)},
            Path(self.folder.name) / "log",
        )

    def await_start(self, workers: int) -> None:
        self.await_log("startup complete", workers, seconds=120)

    def page(self, path: str) -> bytes:
        answer = self.get(path)
        assert answer.status == 200, answer
        return answer.body

    def turn(self, seconds: int, cookie: str = "") -> dict[str, float]:
        """Ask as fast as the application answers. `cookie` is a format for the number of the page."""
        loads = self.loads.stat().st_size
        done = subprocess.run(
            [
                rivals.program("wrk"),
                "-t1",
                f"-c{CONNECTIONS}",
                f"-d{seconds}s",
                "-s",
                str(HERE / "zipf.lua"),
                self.url,
                "--",
                str(PAGES),
                cookie,
            ],
            capture_output=True,
            text=True,
            check=True,
        )
        said = json.loads(done.stdout.splitlines()[-1])
        if said["failed"]:
            raise RuntimeError(f"{said['failed']} requests failed:\n{self.log.read_text()[-4000:]}")
        workers = re.findall(r"(?:Started server process \[|Booting worker with pid: )(\d+)", self.log.read_text())
        processes = [*map(int, workers), *([self.redis.pid] if self.redis else [])]
        return {
            "requests": said["requests"] / said["us"] * 1e6,
            "p99": said["p99_us"] / 1000,
            "loads": self.loads.stat().st_size - loads,
            "memory": sum(map(private_dirty, processes)) / 1e6,
        }

    def close(self) -> None:
        self.shut_down()
        self.folder.cleanup()
