"""One server of scripts/crashes.py. In each round clients write, processes are killed, and all is read back."""

from __future__ import annotations

import contextlib
import json
import os
import random
import signal
import threading
import time
from collections import Counter
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from .ledger import UNCONFIRMED, Call, Ledger
from .web_servers import KINDS, PATIENCE_S, WebServer, serving

CLIENTS = 4
AUDIT_BATCH = 500
REQUESTS = 25           # of each client, before the kill
WRITING_S = 1.0         # at most, between those and the kill
RECOVERING_S = 1.5      # at most, before a second kill
SECOND_KILLS = 0.25     # the share of the rounds that have one


class Series(NamedTuple):
    """Rounds on one server. Each finds the files and values that the earlier ones left."""

    kind: str
    kills_master: bool
    has_state_dir: bool
    rounds: int
    seed: str

    def __str__(self) -> str:
        return (f"{self.kind}, {'master and workers' if self.kills_master else 'workers'} killed, "
                f"{'with' if self.has_state_dir else 'no'} PEER_STATE_DIR")


class Outcome(NamedTuple):
    counts: Counter[str]
    violations: list[str]
    log: str


def send(server: WebServer, ledger: Ledger, calls: list[Call]) -> bool:
    """Did all of them get an answer?"""
    body = server.post_once(json.dumps(calls).encode())
    results = [UNCONFIRMED] * len(calls) if body is None else json.loads(body)
    for call, result in zip(calls, results, strict=True):
        ledger.note(call, result)
    return UNCONFIRMED not in results


def warm_up(server: WebServer, ledger: Ledger) -> None:
    for _ in range(REQUESTS):
        send(server, ledger, ledger.next_calls())


def write_until(done: threading.Event, server: WebServer, ledger: Ledger) -> None:
    while not done.is_set():
        send(server, ledger, ledger.next_calls())


def audit(server: WebServer, ledger: Ledger, is_last: bool) -> None:
    calls, until = ledger.audit_calls(is_last), time.monotonic() + PATIENCE_S
    for first in range(0, len(calls), AUDIT_BATCH):
        while not send(server, ledger, calls[first:first + AUDIT_BATCH]):
            if time.monotonic() > until:
                raise TimeoutError("reads get no answer after the crash")


def crash(server: WebServer, share: float, kills_master: bool, chance: random.Random) -> str:
    """Kills this share of the workers, at least one. Those who outlive their master get SIGTERM, as from systemd."""
    workers = server.workers()
    victims = chance.sample(workers, max(1, round(share * len(workers))))
    for pid in [server.process.pid] * kills_master + victims:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    if kills_master:
        server.end_orphans(workers)
        server.start()
    return f"{len(victims)} of {len(workers)} workers"


def play_round(server: WebServer, ledgers: list[Ledger], kills_master: bool, chance: random.Random) -> list[str]:
    """Returns what each kill hit. A second one falls into the start and recovery of the successors."""
    pauses = [chance.uniform(0, WRITING_S)] + [chance.uniform(0, RECOVERING_S)] * (chance.random() < SECOND_KILLS)
    shares = [chance.choice((1.0, chance.random())) for _ in pauses]
    kills, done, victims = [], threading.Event(), random.Random(chance.random())
    with ThreadPoolExecutor(len(ledgers)) as pool:
        writers = [pool.submit(write_until, done, server, ledger) for ledger in ledgers]
        try:
            for pause, share in zip(pauses, shares, strict=True):
                time.sleep(pause)
                kills.append(crash(server, share, kills_master, victims))
            time.sleep(0.1)     # each client sends a request that waits for the recovery
        finally:
            done.set()
        for writer in writers:
            writer.result()
    return kills


def play(series: Series, workers: int, settings: Mapping[str, str]) -> Outcome:
    chance, counts, violations = random.Random(series.seed), Counter[str](), []
    ledgers = [Ledger(f"client{n}", random.Random(chance.random())) for n in range(CLIENTS)]
    command = KINDS[series.kind].command.replace("{site}", "restarting.crash_site")
    state_dir = {"PEER_STATE_DIR": "state"} if series.has_state_dir else {}
    with serving(command, workers, **state_dir, **settings) as server, ThreadPoolExecutor(CLIENTS) as pool:
        try:
            for number in range(1, series.rounds + 1):
                list(pool.map(warm_up, [server] * CLIENTS, ledgers))
                kills = play_round(server, ledgers, series.kills_master, chance)
                list(pool.map(audit, [server] * CLIENTS, ledgers, [number == series.rounds] * CLIENTS))
                counts.update(rounds=1, kills=len(kills))
                for ledger in ledgers:
                    violations += [f"round {number}, after {' and '.join(kills)}: {line}" for line in ledger.violations]
                    ledger.violations.clear()
        except (TimeoutError, RuntimeError) as error:
            violations.append(f"round {counts['rounds'] + 1}: {error}")
        return Outcome(sum((ledger.counts for ledger in ledgers), counts), violations, server.log.read_text())
