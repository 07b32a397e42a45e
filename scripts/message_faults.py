#!/usr/bin/env python3
"""Checks that no message is lost without a word. Workers on several hosts publish and subscribe. Meanwhile they are
killed, stopped for 3 or 30 s, asked to leave, and cut off in one or both directions. Then every reader's log is
compared with what was published.

    scripts/message_faults.py --minutes 3 --json
    scripts/message_faults.py --minutes 0.2 --longest 4     only short faults

The hosts are network namespaces, so it needs root, ip and nft.
Exit status: 0 if each reader got everything or was told, 1 if not.
"""

from __future__ import annotations

import argparse
import collections
import itertools
import json
import random
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from rig import Process, new_fleet
from rig.hosts import Hosts, why_not
from messaging.checker import Result, check

SCRIPTS = Path(__file__).resolve().parent
REST_S = 8.0        # after a fault, until a worker has its next one


class Worker:
    """One for each host. After its end, the next one starts there."""

    numbers = itertools.count(1)

    def __init__(self, hosts: Hosts, host: int, folder: Path, env: dict[str, str], longest: float) -> None:
        self.hosts, self.host, self.folder, self.env, self.longest = hosts, host, folder, env, longest
        self.start()

    def start(self) -> None:
        self.number = next(self.numbers)
        command = self.hosts.command(self.host, sys.executable, SCRIPTS / "messaging/worker.py", self.folder, self.number)
        self.process = Process(command, self.env, self.folder / "errors", stdin=subprocess.PIPE)
        self.rest(0)

    def rest(self, seconds: float) -> None:
        self.rests_until = time.monotonic() + seconds + REST_S

    def end(self) -> None:
        self.process.kill()
        self.process.communicate()

    # -- faults -----------------------------------------------------------------------------------

    def kill(self) -> None:
        self.end()
        self.start()

    def leave(self) -> None:
        self.process.communicate(timeout=30)
        self.start()

    def stop(self) -> None:
        self.process.send_signal(signal.SIGSTOP)
        self.later(random.choice([3, self.longest]), lambda: self.process.send_signal(signal.SIGCONT))

    def cut_off(self) -> None:
        self.hosts.cut(self.host, random.choice([["input"], ["output"], ["input", "output"]]))
        self.later(random.choice([2, self.longest / 2]), lambda: self.hosts.mend(self.host))

    def later(self, seconds: float, call: Callable[[], Any]) -> None:
        self.rest(seconds)
        threading.Timer(seconds, call).start()


FAULTS = [Worker.kill, Worker.leave, Worker.stop, Worker.cut_off]


def run(hosts: Hosts, folder: Path, minutes: float, longest: float, role: str) -> tuple[Result, dict[str, int]]:
    env = new_fleet(PEERS=hosts.peers, PEER_ROLE=role)
    workers = [Worker(hosts, i, folder, env, longest) for i in range(len(hosts.names))]
    faults: collections.Counter[str] = collections.Counter()
    try:
        until = time.monotonic() + minutes * 60
        while time.monotonic() < until:
            time.sleep(random.uniform(0.5, 3))
            if rested := [worker for worker in workers if worker.rests_until < time.monotonic()]:
                fault = random.choice(FAULTS)
                fault(random.choice(rested))
                faults[fault.__name__] += 1
        time.sleep(max(0, *(worker.rests_until - time.monotonic() for worker in workers)) + REST_S)
        for worker in workers:
            assert worker.process.stdin
            worker.process.stdin.write(b"quiet\n")
            worker.process.stdin.flush()
        time.sleep(REST_S)
    finally:
        for worker in workers:
            worker.end()
    logs = {int(log.stem): [json.loads(line) for line in log.read_text().splitlines()] for log in folder.glob("*.log")}
    return check(logs, [worker.number for worker in workers]), dict(faults)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=float, default=1.0, help="(%(default)s)")
    parser.add_argument("--longest", type=float, default=30.0, metavar="S", help="the longest fault (%(default)s)")
    parser.add_argument("--hosts", type=int, default=4, help="(%(default)s)")
    parser.add_argument("--role", choices=["worker", "guest"], default="worker", help="every node's role (%(default)s)")
    parser.add_argument("--seed", type=int, help="for the order of faults")
    parser.add_argument("--json", action="store_true", help="print one JSON object")
    args = parser.parse_args()
    random.seed(args.seed)
    if reason := why_not():
        sys.exit(reason)
    hosts = Hosts(args.hosts)
    try:
        with tempfile.TemporaryDirectory(prefix="messages-") as folder:
            result, faults = run(hosts, Path(folder), args.minutes, args.longest, args.role)
    finally:
        hosts.close()
    report = result._asdict() | {"wrong": len(result.wrong), "faults": faults}
    print(json.dumps(report) if args.json else "\n".join(f"{name}: {value}" for name, value in report.items()))
    print(*result.wrong[:10], sep="\n", end="", file=sys.stderr)
    sys.exit(bool(result.wrong) or not result.received)


if __name__ == "__main__":
    main()
