"""The processes of the demo. Each imports its code when it starts, so a deploy brings the present version."""
from __future__ import annotations

import contextlib
import importlib
import multiprocessing
import os
import socket
import subprocess
import sys
import tempfile
import time
from multiprocessing.connection import wait
from multiprocessing.process import BaseProcess

REPLACE_S = 2       # in this time, the dashboard shows that one is missing
LOOK_S = 0.5

spawn = multiprocessing.get_context("spawn")


def check_free(host: str, ports: list[int]) -> None:
    for port in ports:
        try:
            socket.create_server((host, port)).close()
        except OSError as error:
            sys.exit(f"port {port} of {host}: {error.strerror}")


def run(module: str, host: str, port: int) -> None:
    with contextlib.suppress(KeyboardInterrupt):
        importlib.import_module(f"{__package__}.{module}").main(host, port)


def start(module: str, host: str, port: int) -> BaseProcess:
    process = spawn.Process(target=run, args=(module, host, port), daemon=True)
    process.start()
    return process


class Holder:
    """`peerage hold`, for the workers that start after it."""

    def __init__(self) -> None:
        self._folder = tempfile.TemporaryDirectory()
        self._path = os.environ["PEER_HOLDER"] = f"{self._folder.name}/socket"
        self._start()
        while not os.path.exists(self._path) and self._process.poll() is None:
            time.sleep(0.05)

    def _start(self) -> None:
        self._process = subprocess.Popen([sys.executable, "-m", "peerage", "hold", "--socket", self._path])

    def watch(self) -> None:
        if self._process.poll() is not None:
            self._start()

    def close(self) -> None:
        self._process.kill()
        self._process.wait()
        self._folder.cleanup()


class Workers:
    """One for each port."""

    def __init__(self, host: str, ports: range) -> None:
        self._host = host
        self._processes = {port: start("worker", host, port) for port in ports}

    def watch(self) -> None:
        """Replace those that have died. It takes half a second if none has."""
        if wait([process.sentinel for process in self._processes.values()], LOOK_S):
            time.sleep(REPLACE_S)
            for port, process in self._processes.items():
                if not process.is_alive():
                    self._processes[port] = start("worker", self._host, port)

    def deploy(self) -> None:
        """Replace all, each when the new one before it is there. The others have its users meanwhile."""
        for port, process in self._processes.items():
            process.terminate()
            process.join()
            self._processes[port] = start("worker", self._host, port)
            wait_until_open(self._host, port)

    def stop(self) -> None:
        """All at once, gracefully."""
        for process in self._processes.values():
            process.terminate()
        for process in self._processes.values():
            process.join()

    def kill(self) -> None:
        """Nobody is left to whom they could hand over."""
        for process in self._processes.values():
            process.kill()


def wait_until_open(host: str, port: int) -> None:
    while True:
        with contextlib.suppress(OSError):
            socket.create_connection((host, port), 1).close()
            return
        time.sleep(0.05)
