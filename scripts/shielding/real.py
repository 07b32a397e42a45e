"""Plays a seed's plan on real workers, and gathers their history."""

from __future__ import annotations

import contextlib
import math
import tempfile
import time
from pathlib import Path
from typing import Any

from rig import DEADLINE_S, Ports, Worker, new_fleet, releases, settled, started
from rig.redis_server import RedisServer

from shielding.history import Call, History, Key, LogLine, Period, Run
from shielding.plan import FLEETS, SECONDS, THREADS, Plan, uses_gevent

SLACK = 0.25
PEER_TIMEOUT = 1
SILENCE = 0.6  # after a stall of this length, the others may take a worker for unreachable
SHORT_SILENCE = 0.15  # or after this, if it is about to answer that it is busy
AVOIDED = 3  # and then they don't ask it for so long


def start_workers(stack: contextlib.ExitStack, seed: int, name: str, release: str) -> list[Worker]:
    fleet = FLEETS[name]
    folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    ports = stack.enter_context(contextlib.closing(Ports()))
    env = new_fleet(ports.base, PEER_PORT_RANGE=16, PEER_TIMEOUT=PEER_TIMEOUT, PEER_LOAD_THREADS=THREADS)
    if fleet.workers == 1:
        env["ENABLE_PEERS"] = "false"
    if fleet.has_redis:
        redis = stack.enter_context(contextlib.closing(RedisServer(ports.base + ports.count - 1, folder)))
        env["PEER_REDIS_URL"] = redis.url
    workers = []
    for number in range(fleet.workers):
        is_older = fleet.has_older_worker and number == fleet.workers - 1
        code = f"from shielding.worker import main; main({seed}, {name!r}, {number})"
        command = releases.python(releases.LAST if is_older else release, code)
        if uses_gevent(seed):
            command[-1] = f"from gevent import monkey; monkey.patch_all()\n{command[-1]}"
        workers.append(Worker(env, folder / f"worker-{number}.log", command))
        stack.callback(workers[-1].end)
    started(workers, "start")
    if fleet.workers > 1:
        settled(workers)
    started(workers, "warm_up")
    if count_silences(workers):
        time.sleep(AVOIDED)
    return workers


def count_silences(workers: list[Worker]) -> int:
    """Return how often a worker has taken another for unreachable."""
    return sum(worker("stats")["asks_silent"] for worker in workers)


def read_events(records: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Return the fields of runs or calls as they were when the plan ended. Each worker reports at another time."""
    for record in records:
        record["keys"] = [Key(*key) for key in record["keys"]]
        if record["ended"] > SECONDS:
            record.update(ended=math.inf, outcome="open")
            record.pop("run", None)
    return [record for record in records if record["began"] <= SECONDS and record["keys"][0].item >= 0]


def merged(stalls: list[Period]) -> list[Period]:
    found: list[Period] = []
    for stall in sorted(stalls, key=lambda stall: stall.began):
        if found and stall.began <= found[-1].ended:
            found[-1].ended = max(found[-1].ended, stall.ended)
        else:
            found.append(Period(stall.began, stall.ended))
    return found


def history_of(seed: int, name: str, release: str = releases.PRESENT) -> History:
    """Play a seed on the fleet with this name, whose workers run this release."""
    fleet = FLEETS[name]
    with contextlib.ExitStack() as stack:
        workers = start_workers(stack, seed, name, release)
        owners = {Key(*key): number for number, worker in enumerate(workers) for key in worker("owned_keys")}
        began = time.monotonic() + 0.1
        for playing in [worker.ask("play", began) for worker in workers]:
            playing.result(DEADLINE_S)
        reports = [worker("report") for worker in workers]
        silence = SHORT_SILENCE if count_silences(workers) else SILENCE
    stalls = [Period(*stall) for report in reports for stall in report["stalls"]]
    history = History(
        setting=f"fleet {name}, with {'greenlets' if uses_gevent(seed) else 'threads and tasks'}",
        functions=Plan(seed, fleet).functions,
        ended=SECONDS,
        slack=SLACK,
        is_alone=fleet.workers == 1 and not fleet.has_redis,
        runs=[Run(**run) for report in reports for run in read_events(report["runs"])],
        calls=[Call(**call) for report in reports for call in read_events(report["calls"])],
        log=[LogLine(number, text) for number, report in enumerate(reports) for text in report["log"]],
        threads=THREADS,
        stalls=merged(stalls),
        changes=[Period(stall.began, stall.ended + AVOIDED) for stall in stalls if stall.ended - stall.began > silence],
        owners=owners,
    )
    if fleet.has_older_worker:
        older = fleet.workers - 1
        history.older_keys.update(key for key, owner in owners.items() if owner == older)
        for event in (*history.runs, *history.calls):
            if event.worker == older:
                history.older_keys.update(event.keys)
    return history
