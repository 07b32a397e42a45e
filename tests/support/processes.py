"""Starts a process, waits for what it does, and ends it."""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any, TypeVar

from rig.environment import clean_environment

ROOT = Path(__file__).resolve().parents[2]
DEADLINE_S = 60  # only a hang reaches it, however busy the machine is

T = TypeVar("T")


def until(
    condition: Callable[[], T | None],
    seconds: float = DEADLINE_S,
    what: str | Callable[[], str] = "it did not come true",
    pause_s: float = 0.05,
) -> T:
    """Wait until the condition is true. Returns its value."""
    end = time.monotonic() + seconds
    while not (found := condition()):
        assert time.monotonic() < end, what() if callable(what) else what
        time.sleep(pause_s)
    return found


async def auntil(condition: Callable[[], object], seconds: float = DEADLINE_S) -> None:
    end = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < end, "it did not come true"
        await asyncio.sleep(0.001)


def with_import_path(env: Mapping[str, str], path: Path | str = "") -> dict[str, str]:
    folders = env.get("PYTHONPATH"), os.environ.get("PYTHONPATH"), path, ROOT / "tests/support", ROOT / "scripts"
    return {**env, "PYTHONPATH": os.pathsep.join(dict.fromkeys(str(folder) for folder in folders if folder))}


def descriptors_of(pid: int | str, name: str) -> list[Path]:
    """Return the paths of a process's descriptors of the files that have this in their names."""
    found = []
    for path in Path(f"/proc/{pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):  # the process has just closed it
            if name in os.readlink(path):
                found.append(path)
    return found


class Process(subprocess.Popen[Any]):
    """A child process whose output is appended to `log`.

    It can import from `path`, tests/support and scripts. `options` go to Popen.
    """

    def __init__(
        self,
        command: Iterable[object],
        env: Mapping[str, str] | None = None,
        log: Path | None = None,
        path: Path | str = "",
        **options: Any,
    ) -> None:
        env = with_import_path(os.environ if env is None else env, path)
        self.log, self._leads_group = log or Path(os.devnull), options.get("start_new_session")
        with self.log.open("ab") as output:
            streams: dict[str, Any] = {"stdout": output, "stderr": output} if log else {}
            streams["stdin"] = subprocess.DEVNULL
            super().__init__([str(word) for word in command], env=env, **(streams | options))

    def logged(self, text: str) -> int:
        """Return how often the log contains this text."""
        return self.log.read_text().count(text)

    def await_log(self, text: str, times: int = 1, seconds: float = DEADLINE_S) -> None:
        until(lambda: self.logged(text) == times or self.poll() is not None, seconds, self.log.read_text)
        assert self.logged(text) >= times, f"it ended with {self.returncode}:\n{self.log.read_text()[-4000:]}"

    def children(self) -> list[int]:
        return [int(pid) for pid in Path(f"/proc/{self.pid}/task/{self.pid}/children").read_text().split()]

    def shut_down(self) -> None:
        self.terminate()
        self.wait(DEADLINE_S)

    def close(self) -> None:
        """Kill the process, as the end of a `with` block does. With `start_new_session`, its children die too."""
        if self._leads_group:
            self._leads_group = False  # later, the number may be that of another group
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.pid, signal.SIGKILL)
        self.kill()
        self.wait()

    def __exit__(self, *exception: Any) -> None:
        self.close()
        super().__exit__(*exception)


def run_python(
    *arguments: object, env: Mapping[str, str] | None = None, timeout: float = 2 * DEADLINE_S, **options: Any
) -> subprocess.CompletedProcess[str]:
    """Run Python to its end, by default without settings of peerage, and capture its output."""
    return subprocess.run(
        [sys.executable, *map(str, arguments)],
        env=env or clean_environment(),
        text=True,
        capture_output=True,
        timeout=timeout,
        **options,
    )


def output_of(*arguments: object, **options: Any) -> str:
    """Run Python as `run_python` does, assert that it succeeds, and return its standard output."""
    done = run_python(*arguments, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout
