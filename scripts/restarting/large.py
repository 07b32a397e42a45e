"""Kills or reloads the four workers of a web server that holds many sessions, while clients read them."""

from __future__ import annotations

import contextlib
import os
import random
import signal
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from rig import until

from .web_servers import SiteServer, serving

WORKERS, READERS = 4, 4
EVENTS = "kill", "reload"
SESSION_BYTES = 420  # of a worker's cache, for each session of the site
IDLE_S, IDLE_SHARE = 2.0, 0.1  # workers are idle if together they use less than this share of a core for so long
PATIENCE_S = 300.0


class Outcome(NamedTuple):
    """Says what an event has cost, from its signal until the new workers are idle."""

    cpu_s: float  # of the master and all workers
    longest_read_s: float  # as a client saw it, so with the boot of the workers
    reads: int
    missed: int  # reads that did not find their session
    lost: int  # sessions that are missing afterwards
    peak_bytes: int  # the sum of the new workers' greatest resident sizes


def _cpu_s_of(pid: int) -> float:
    """Return the CPU time of a process and of the children that it has reaped, or 0 if it is gone."""
    with contextlib.suppress(OSError):
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        return sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")
    return 0.0


def _peak_bytes_of(pid: int) -> int:
    return int(Path(f"/proc/{pid}/status").read_text().partition("VmHWM:")[2].split()[0]) * 1024


def _cpu_s(server: SiteServer) -> float:
    return sum(map(_cpu_s_of, [server.process.pid, *server.workers()]))


def _await_rest(server: SiteServer, old: frozenset[int] = frozenset()) -> float:
    """Wait until the old workers have ended and the others are idle. Return the CPU time at which they became so."""

    def rest() -> list[float]:
        workers, before = server.workers(), _cpu_s(server)
        if len(workers) != WORKERS or old.intersection(workers):
            return []
        time.sleep(IDLE_S)
        is_idle = _cpu_s(server) < before + IDLE_SHARE * IDLE_S and server.workers() == workers
        return [before] if is_idle and all(server.get("/rest") == WORKERS for _ in range(2 * WORKERS)) else []

    return until(rest, PATIENCE_S, "the workers do not come to rest", pause_s=0.2)[0]


def _read_until(done: threading.Event, server: SiteServer, sessions: int) -> list[tuple[bool, float]]:
    reads = []
    while not done.wait(random.uniform(0.05, 0.25)):
        began = time.monotonic()
        reads.append((server.get(f"/session/{random.randrange(sessions)}"), time.monotonic() - began))
    return reads


def play(server: SiteServer, sessions: int, event: str) -> Outcome:
    """Send SIGKILL to all workers, or SIGHUP to their master, and measure what follows."""
    _await_rest(server)
    old, used_s, done = frozenset(server.workers()), _cpu_s(server), threading.Event()
    for pid in old if event == "kill" else [server.process.pid]:
        os.kill(pid, signal.SIGKILL if event == "kill" else signal.SIGHUP)
    with ThreadPoolExecutor(READERS) as pool:
        readers = [pool.submit(_read_until, done, server, sessions) for _ in range(READERS)]
        try:
            cpu_s = _await_rest(server, old) - used_s
        finally:
            done.set()
        found, seconds = zip(*(read for reader in readers for read in reader.result()), strict=True)
    peak_bytes = sum(map(_peak_bytes_of, server.workers()))
    return Outcome(cpu_s, max(seconds), len(found), found.count(False), server.check(sessions)[0], peak_bytes)


@contextlib.contextmanager
def filled(command: str, sessions: int, age_s: float = 11.0) -> Iterator[SiteServer]:
    """Run a server with so many sessions. As on a real site, they are older than PEER_LOAD_TIMEOUT by default."""
    settings = {"PEER_STATE_DIR": "state", "PEER_CACHE_BYTES": str(max(64 << 20, SESSION_BYTES * sessions))}
    with serving(command.replace("{site}", "restarting.session_site"), WORKERS, **settings) as server:
        _await_rest(server)
        server.fill(sessions)
        time.sleep(age_s)
        yield server
