"""Plays the rounds of one site of scripts/crashes.py.

In each round clients write, an event hits the site, and everything is read back.
"""

from __future__ import annotations

import contextlib
import random
import subprocess
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from rig import Ports
from rig.redis_server import RedisServer

from .crash_events import EVENTS, CrashSite, Stage, send
from .ledger import Ledger
from .web_servers import KINDS, PATIENCE_S, SiteServer, serving

CLIENTS = 3
AUDIT_BATCH = 500
REQUESTS = 15  # the requests of each client before the event
WRITING_S = 0.2  # the longest time for which clients go on writing before the event
RUSH_S = 0.3  # clients send without a pause at first, so that a kill hits calls
PAUSE_S = 0.1
HEALTHCHECK_S = 15  # uvicorn waits so long for a worker that boots, but also for one that died during its ping
CACHE_BYTES = 4 << 20


class Series(NamedTuple):
    """The plan for several rounds on one site. Each round finds the files and values that earlier ones left."""

    site: CrashSite
    events: list[str]
    seed: int


class SeriesOutcome(NamedTuple):
    counts: Counter[str]
    violations: list[str]
    log: str


def warm_up(server: SiteServer, ledger: Ledger) -> None:
    for _ in range(REQUESTS):
        send(server, ledger, ledger.next_calls())


def write_until(done: threading.Event, server: SiteServer, ledger: Ledger) -> None:
    rush_ends = time.monotonic() + RUSH_S
    while not done.wait(PAUSE_S if time.monotonic() > rush_ends else 0):
        send(server, ledger, ledger.next_calls())


def audit(server: SiteServer, ledger: Ledger, is_last: bool) -> None:
    calls, until = ledger.audit_calls(is_last), time.monotonic() + PATIENCE_S
    for first in range(0, len(calls), AUDIT_BATCH):
        while not send(server, ledger, calls[first : first + AUDIT_BATCH]):
            if time.monotonic() > until:
                raise TimeoutError("reads get no answer after the event")


def play_event(stage: Stage, clients: list[Ledger], event: str) -> str:
    """Play one event while the clients write, wait until the site has settled, and describe the event."""
    done = threading.Event()
    with ThreadPoolExecutor(len(clients)) as pool:
        writers = [pool.submit(write_until, done, stage.server, ledger) for ledger in clients]
        try:
            time.sleep(stage.chance.uniform(0, WRITING_S))
            happened = EVENTS[event].play(stage)
            audit(stage.server, stage.jobs, is_last=False)  # during the recovery
            stage.settle()
        finally:
            done.set()
        for writer in writers:
            writer.result()
    return happened


def play_round(stage: Stage, clients: list[Ledger], event: str, is_last: bool) -> list[str]:
    """Play one round, and return its violations.

    The ballast is sessions that nobody writes or reads during the event.
    """
    ledgers, violations = [*clients, stage.jobs], []
    ballast_bytes = int(stage.site.fullness * CACHE_BYTES * max(stage.site.workers / 2, 1))
    stage.ask("refill", ballast_bytes)
    for ledger in ledgers:
        warm_up(stage.server, ledger)
    happened = play_event(stage, clients, event)
    if (lost := stage.ask("refill", ballast_bytes)) != 0:
        violations.append(f"{lost} idle sessions are lost")
    for ledger in ledgers:
        audit(stage.server, ledger, is_last)
        violations += ledger.violations
        ledger.violations.clear()
    return [f"after {happened}: {line}" for line in violations]


@contextlib.contextmanager
def staged(site: CrashSite, chance: random.Random, settings: Mapping[str, str]) -> Iterator[Stage]:
    env = {
        "PEER_CACHE_BYTES": str(CACHE_BYTES),
        "PEER_JOURNAL": str(site.has_journal).lower(),
        "PEER_TIMEOUT": "1",
        "PEER_PORT_RANGE": "24",
        "BOOT_GAP_S": str(site.boot_gap_s),
    }
    if site.has_state_dir:
        env["PEER_STATE_DIR"] = "state"
    with contextlib.ExitStack() as stack:
        redis = None
        if site.has_redis:
            port = stack.enter_context(contextlib.closing(Ports())).base
            redis = RedisServer(port, Path(stack.enter_context(tempfile.TemporaryDirectory())))
            stack.callback(redis.close)
            env["PEER_REDIS_URL"] = redis.url
        command = KINDS[site.kind].command.replace("{site}", "restarting.crash_site")
        if site.kind == "uvicorn":
            command += f" --timeout-worker-healthcheck {HEALTHCHECK_S}"
        server = stack.enter_context(serving(command, site.workers, **{**env, **settings}))
        yield Stage(site, server, redis, Ledger("job", random.Random(chance.random())), chance)


def play(series: Series, settings: Mapping[str, str], interrupted: threading.Event) -> SeriesOutcome:
    """Start a site and play its rounds, up to the first one that has a violation."""
    chance, counts, violations = random.Random(f"rounds {series.seed}"), Counter[str](), []
    clients = [Ledger(f"client{n}", random.Random(chance.random())) for n in range(CLIENTS)]
    with staged(series.site, chance, settings) as stage:
        try:
            stage.settle()
            for number, event in enumerate(series.events, 1):
                counts.update(["rounds", event])
                violations = play_round(stage, clients, event, number == len(series.events))
                if violations or interrupted.is_set():
                    break
        except (AssertionError, TimeoutError, RuntimeError, subprocess.SubprocessError) as error:
            violations = [str(error)]
        counts = sum((ledger.counts for ledger in clients), counts)
        return SeriesOutcome(counts, violations, stage.server.log.read_text())
