#!/usr/bin/env python3
"""Deploys as Dokku and Kamal do: the new container starts on the same volume before the old one stops. There is no
PEERS. Clients write to both, and some deploys end by SIGKILL of one container or both. No confirmed write may be lost,
nothing deleted or spent may return, and no lease may have two holders.

    scripts/faults.py overlaps [--deploys 50] [--seed 1]

It needs root, for namespaces, and: pip install -e '.[test]'. Exit status: 0, or 1 after a violation.
"""

from __future__ import annotations

import argparse
import contextlib
import http.client
import itertools
import json
import random
import statistics
import sys
import tempfile
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from restarting.ledger import UNCONFIRMED, ClientCall, Ledger
from rig import Process, fetch, new_fleet, until
from rig.hosts import Hosts

ENDINGS = "stop the old", "kill both", "kill the old", "stop the old", "kill the new"
FAILURES = OSError, http.client.HTTPException, ValueError
HOSTS = 3
READY_S = 120


class Container(Process):
    """A gunicorn with two workers, which has a network and a /tmp of its own."""

    def __init__(self, hosts: Hosts, number: int, env: dict[str, str]) -> None:
        self.number, self._address = number, hosts.address(number)
        command = hosts.container(
            number,
            sys.executable,
            "-m",
            "gunicorn",
            "-w",
            "2",
            "-b",
            f"{self._address}:8000",
            "--log-level",
            "error",
            "-c",
            "python:peerage.integrations.gunicorn",
            "restarting.overlap_site:wsgi",
        )
        super().__init__(
            command, env | {"PEER_LISTEN": self._address}, cwd=Path(env["TURNS_FILE"]).parent, start_new_session=True
        )

    def ask(self, calls: list[ClientCall] | None = None) -> Any:
        """Send these calls, and return their results. Without calls, return the container's health."""
        body = None if calls is None else json.dumps(calls).encode()
        return json.loads(fetch(8000, body=body, host=self._address).body)

    def await_ready(self) -> float:
        """Wait until a worker is ready, and return how many seconds its node took to start."""

        def ready() -> Any:
            assert self.poll() is None, f"{self._address} has ended"
            with contextlib.suppress(*FAILURES):
                return (health := self.ask())["ready"] and health

        return float(until(ready, READY_S, f"{self._address} did not become ready")["start_s"])


class OverlapSite:
    """The containers of one site, which share a state directory, and the clients that write to them."""

    def __init__(self, hosts: Hosts, folder: Path, cleanup: contextlib.ExitStack) -> None:
        self._hosts, self._cleanup = hosts, cleanup
        self._env = new_fleet(
            PEER_STATE_DIR=folder / "state",
            PEER_ARBITER="host",
            PEER_TIMEOUT=2,
            TURNS_FILE=folder / "turns",
            BOOT_GAP_S=0,
        )
        self.serving: list[Container] = []
        self.starts_s: dict[str, list[float]] = {"alone": [], "beside another": []}
        self.ends = threading.Event()

    def start(self, number: int) -> Container:
        container = Container(self._hosts, number % HOSTS, self._env)
        self._cleanup.callback(container.close)
        self.starts_s["beside another" if self.serving else "alone"].append(container.await_ready())
        self.serving = [*self.serving, container]
        return container

    def deploy(self, ending: str, overlap_s: float) -> None:
        (old,) = self.serving
        new = self.start(old.number + 1)
        time.sleep(overlap_s)
        ended = {"kill both": [old, new], "kill the new": [new]}.get(ending, [old])
        self.serving = [container for container in self.serving if container not in ended]
        for container in ended:
            if ending == "stop the old":
                container.shut_down()
            container.close()
        if not self.serving:
            self.start(new.number + 1)

    def write(self, ledger: Ledger) -> None:
        while not self.ends.wait(0.02):
            if serving := self.serving:
                calls = ledger.next_calls()
                try:
                    results = random.choice(serving).ask(calls)
                except FAILURES:
                    results = [UNCONFIRMED] * len(calls)
                for call, result in zip(calls, results, strict=True):
                    ledger.note(call, result)

    def audit(self, ledger: Ledger, is_last: bool) -> None:
        calls = ledger.audit_calls(is_last)
        for call, result in zip(calls, self.serving[0].ask(calls), strict=True):
            ledger.note(call, result)


def play(site: OverlapSite, ledgers: list[Ledger], deploys: int, chance: random.Random) -> None:
    site.start(0)
    for number, ending in enumerate(itertools.islice(itertools.cycle(ENDINGS), deploys), 1):
        site.ends.clear()
        with ThreadPoolExecutor() as pool:
            writers = [pool.submit(site.write, ledger) for ledger in ledgers]
            try:
                site.deploy(ending, chance.uniform(0, 1.5))
            finally:
                site.ends.set()
        for writer, ledger in zip(writers, ledgers, strict=True):
            writer.result()
            site.audit(ledger, number == deploys)
        print(f"{number}: {ending}; {sum(len(ledger.violations) for ledger in ledgers)} violations", flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--deploys", type=int, default=50)
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()
    ledgers = [Ledger(name, random.Random(f"{options.seed} {name}")) for name in ("a", "b")]
    with contextlib.ExitStack() as cleanup:
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
        hosts = cleanup.enter_context(contextlib.closing(Hosts(HOSTS)))
        hosts.enter_hub()
        site = OverlapSite(hosts, folder, cleanup)
        play(site, ledgers, options.deploys, random.Random(options.seed))
        turns = Counter(token for token, _ in itertools.groupby((folder / "turns").read_text().split()))
    violations = [line for ledger in ledgers for line in ledger.violations]
    violations += [f"the lease had two holders during turn {token}" for token, parts in turns.items() if parts > 1]
    for kind, times_s in site.starts_s.items():
        print(f"start() {kind}: median {statistics.median(times_s):.2f} s, at most {max(times_s):.2f} s")
    print(dict(sum((ledger.counts for ledger in ledgers), Counter[str]())), f"and {len(turns)} turns of the lease")
    print(*violations, f"{len(violations)} violations", sep="\n")
    return 1 if violations else 0


if __name__ == "__main__":
    sys.exit(main())
