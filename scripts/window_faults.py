#!/usr/bin/env python3
"""Checks the promises about writes on real workers of one host, which read each other's memory. Six workers read and
write while they are stopped, killed and reloaded. The simulator's checker then judges the history of every key, as in
write_faults.py. During each stop and kill, twenty users also log out, and no worker may still find their sessions.
Others log in and out all through each fault, one call at a time, so that every miss and every `add` must be exact.

    scripts/faults.py windows --seconds 300
    scripts/faults.py windows --seconds 300 --redis
    scripts/faults.py windows --seconds 300 --journal               all workers are also killed at once, and recover
    scripts/faults.py windows --seconds 300 --beside 381aca17       one worker is of that release

It needs Linux. Exit status: 0 if every promise held, 1 if not or if windows have answered no hit, miss or `add`.
With Redis they answer no miss.
"""

from __future__ import annotations

import argparse
import contextlib
import itertools
import secrets
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path

from rig import Worker, new_fleet, until
from rig.cluster import Cluster, stalled
from rig.logins import Logins
from rig.ports import Ports
from rig.redis_server import RedisServer
from rig.releases import LAST, PRESENT, python
from rig.windows import PROGRAM
from write_faults import run
from writing.clients import KEYS, Clients
from writing.faults import KINDS, NODES, Faults, bits
from writing.history import History, Level, Period, build_checker, now_ms

LONGEST_STALL_S = 8
SESSIONS = [key for key in KEYS if key.cache == "sessions"]
ANSWERS = "hits", "misses", "adds"  # the statistics of windows
TURNS = 30
USERS = [f"user{number}" for number in range(20)]


class RereadingClients(Clients):
    """Clients that reread each session around a write, as a window (shared-memory mirror) has only requested keys."""

    def _work(self, over: threading.Event) -> None:
        while not over.wait(self.random.expovariate(20)):
            key = self.random.choice(SESSIONS)
            for verb in "get", "get", "get", self._verb(key), "get", "get":
                with self._lock:
                    if self._serving:
                        self.call(self.random.choice(list(self._serving)), key, verb)
                time.sleep(self.random.random() * 0.004)


class OneHostFaults(Faults):
    """The faults of write_faults.py that one host can have, and a reload of all workers."""

    def __init__(self, cluster: Cluster, clients: Clients, redis: RedisServer | None, first_release: str) -> None:
        super().__init__(cluster, clients, redis, LONGEST_STALL_S)
        self.first_value = sys.maxsize  # the audit then expects no value on two hosts
        self.first_release = first_release
        self.stats: dict[int, dict[str, int]] = {}  # by process id
        self.outlived = 0  # sessions that were found after their logout
        self.logins = Logins(self.random.random())
        self._logs = (cluster.folder / f"worker-{number}.log" for number in itertools.count())

    def _start(self, nodes: list[int]) -> dict[int, Worker]:
        workers = [
            Worker(self.cluster.env, next(self._logs), python(PRESENT if node else self.first_release, PROGRAM))
            for node in nodes
        ]
        self.cluster.workers += workers
        return dict(zip(nodes, self.cluster.start_nodes(workers), strict=True))

    def _admit(self, workers: dict[int, Worker]) -> None:
        self.running |= workers
        for node, worker in workers.items():
            self.clients.admit(node, worker)

    def start_missing(self) -> None:
        self._admit(self._start([node for node in NODES if node not in self.running]))

    def await_repair(self) -> None:
        super().await_repair()
        self._churn()
        self.stats |= {worker.pid: worker("stats") for worker in self.running.values()}

    def _churn(self) -> None:
        self.logins.churn(list(self.running.values()), TURNS)

    def answers(self) -> dict[str, int]:
        """Return how many calls of each kind the windows have answered."""
        return {kind: sum(stats.get(f"{kind}_window", 0) for stats in self.stats.values()) for kind in ANSWERS}

    def _log_in(self) -> None:
        """Set the sessions of all users, and read them often enough to get them into the windows."""
        self.running[0]("call", "logins", "set_many", dict.fromkeys(USERS, "in"))
        for worker in self.running.values():
            worker("call", "logins", "get_many", USERS)

    def _log_out(self, workers: list[Worker]) -> None:
        self.random.choice(workers)("call", "logins", "delete_many", USERS)
        self.outlived += sum(len(worker("call", "logins", "get_many", USERS)) for worker in workers)

    def stall_with_logouts(self, period: Period) -> None:
        node = self.random.choice(NODES)
        period.first_side = bits([node])
        self._log_in()
        self.clients.avoid(node)
        with stalled([self.running[node]]):
            others = [worker for other, worker in self.running.items() if other != node]
            self.logins.churn(others, 3, ("set", "delete"))  # an add would wait until the worker counts as dead
            self._log_out(others)
            time.sleep(self._length_s())
        self.clients.admit(node, self.running[node])

    def crash_with_logouts(self, period: Period) -> None:
        self._log_in()
        self.crash(period)
        self._churn()
        self._log_out(list(self.running.values()))

    def recovery(self, period: Period) -> None:
        """Kill all workers, and query their successors as soon as they have started, while they read the journal."""
        period.first_side = bits(NODES)
        workers = self._withdraw(NODES)
        self.clients.wait()
        self.cluster.kill(workers)
        period.loss_ms = now_ms()
        self.start_missing()
        self.logins.read_all(list(self.running.values()))
        self._churn()

    def reload(self, period: Period) -> None:
        """Start new workers, and then shut down all old ones at once, as gunicorn does at SIGHUP."""
        period.first_side = bits(NODES)
        fresh = self._start(list(NODES))
        until(lambda: all(worker("state") == "ready" for worker in fresh.values()))
        old = self._withdraw(NODES)
        self.clients.wait()
        self._admit(fresh)
        closing = [worker.ask("close") for worker in old]
        self._churn()
        for closed in closing:
            closed.result(60)
        self.cluster.kill(old)


OWN_KINDS = {
    "stall-logout": (Level.STALL, OneHostFaults.stall_with_logouts),
    "crash-logout": (Level.LOSS, OneHostFaults.crash_with_logouts),
    "reload": (Level.CALM, OneHostFaults.reload),
    "recovery": (Level.LOSS, OneHostFaults.recovery),
}


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=120, help="begin no further fault after this time")
    parser.add_argument("--redis", action="store_true", help="with a Redis server, which fails too")
    parser.add_argument("--journal", action="store_true", help="with a state directory, from which workers recover")
    parser.add_argument("--beside", choices=[LAST], default=PRESENT, help="the release of one worker")
    parser.add_argument("--timeout", default="0.25", metavar="SECONDS", help="PEER_TIMEOUT; raise it on a busy machine")
    parser.add_argument("--seed", type=int, default=secrets.randbelow(10**6), help="for the order of faults")
    return parser.parse_args()


@contextlib.contextmanager
def one_host(arguments: argparse.Namespace, clients: Clients) -> Iterator[OneHostFaults]:
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        ports = stack.enter_context(contextlib.closing(Ports()))
        env = new_fleet(ports.base, PEER_TIMEOUT=arguments.timeout, PEER_PORT_RANGE=16, PEER_ROLE="worker")
        if arguments.journal:
            env["PEER_STATE_DIR"] = str(folder / "state")
        redis = None
        if arguments.redis:
            redis = RedisServer(ports.base + ports.count - 1, folder, "--appendonly", "yes")
            stack.callback(redis.close)
            env["REDIS_URL"] = redis.url
        cluster = stack.enter_context(contextlib.closing(Cluster(env, folder)))
        yield OneHostFaults(cluster, clients, redis, arguments.beside)


def main() -> int:
    arguments, checker = parse_arguments(), build_checker()
    history = History(arguments.redis)
    clients, broken = RereadingClients(history, arguments.seed), 0
    KINDS.update(OWN_KINDS)  # type: ignore[arg-type]
    names = [
        "stall-logout",
        "crash-logout",
        "reload",
        "recycle",
        "stall-all",
        *["redis-outage"] * arguments.redis,
        *["recovery"] * arguments.journal,
    ]
    with one_host(arguments, clients) as faults:
        for wrong in run(faults, names, arguments.seconds):
            print("FAILED", wrong, flush=True)
            broken += 1
    violations = history.violations(checker) + "".join(f"FAILED {wrong}\n" for wrong in faults.logins.wrong)
    broken += violations.count("FAILED") + faults.outlived
    answers = faults.answers()
    has_used_windows = answers["hits"] and answers["adds"] and bool(answers["misses"]) != arguments.redis
    print(
        f"{violations}seed {arguments.seed}: {len(history.periods)} faults, {clients.made} calls, "
        f"from windows {answers}, {faults.outlived} sessions found after their logout, "
        f"{broken} broken promises"
    )
    return 1 if broken or violations or not has_used_windows else 0


if __name__ == "__main__":
    sys.exit(main())
