#!/usr/bin/env python3
"""Restarts three hosts under load, and counts the lost sessions. Hosts are network namespaces, so it needs root.

    scripts/faults.py host-restarts restarts gunicorn     ten reloads of all hosts, a rolling deploy, and a stop in turn
    scripts/faults.py host-restarts restarts uvicorn
    scripts/faults.py host-restarts upgrade gunicorn      a rolling upgrade from the last release, and its rollback

Sessions take about 42% of the caches, and pages fill the rest. A session counts as lost if any request has missed it.

Exit status: 0 if no session was lost or came back after its logout, 1 if not. An upgrade or a rollback may lose as
many as a rolling deploy of the last release alone.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import random
import signal
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from rig import DEADLINE_S, Process, new_fleet, try_fetch, until
from rig.hosts import Hosts, why_not
from rig.releases import LAST, PRESENT, built

HOSTS, WORKERS, PORT = range(3), 2, 8000
SESSIONS, PAGES, BATCH = 2400, 800, 100
LEAVING = range(100)  # these visitors log out, and the others visit pages
COMMANDS = {
    "gunicorn": f"gunicorn -w {WORKERS} -b 0.0.0.0:{PORT} restarting.hosts_site:wsgi",
    "uvicorn": f"uvicorn --workers {WORKERS} --host 0.0.0.0 --port {PORT} --no-access-log restarting.hosts_site:asgi",
}


class Site:
    """Runs a server on each host, and visitors who use them."""

    def __init__(self, hosts: Hosts, folder: Path, server: str) -> None:
        self._hosts, self._folder, self._command = hosts, folder, COMMANDS[server].split()
        self._env = new_fleet(PEERS=hosts.peers, PEER_CACHE_BYTES="4MiB")
        self._servers: dict[int, Process] = {}
        self._missed: set[int] = set()
        self._logged_out: set[int] = set()

    def start(self, host: int, release: str = PRESENT) -> None:
        env = self._env | {
            "PEER_LISTEN": self._hosts.address(host),
            "PEER_STATE_DIR": f"{self._folder}/state{host}",
            "PYTHONPATH": str(built(release) / "python"),
            "IMPORT_S": str(host),
        }
        self._servers[host] = Process(
            self._hosts.container(host, sys.executable, "-m", *self._command),
            env,
            self._folder / f"{host}.log",
            cwd=self._folder,
            start_new_session=True,
        )

    def close(self) -> None:
        for server in self._servers.values():
            server.close()

    def _request(self, host: int, path: str) -> list[Any] | None:
        """Return the worker's process id and its answer, or None if the host is down."""
        answer = try_fetch(PORT, path, host=self._hosts.address(host))
        assert not answer or answer.status == 200, self._servers[host].log.read_text()[-4000:]
        return json.loads(answer.body) if answer else None

    def _ask(self, path: str) -> Any:
        return until(lambda: self._request(0, path))[1]

    def await_rest(self) -> set[int]:
        """Wait until each worker has answered that it sees all others, and return their process ids."""
        resting: set[int] = set()

        def are_all_resting() -> bool:
            answers = [self._request(host, "/rest") for host in HOSTS]
            resting.update(answer[0] for answer in answers if answer and answer[1] == len(HOSTS) * WORKERS)
            return len(resting) >= len(HOSTS) * WORKERS

        until(are_all_resting, 2 * DEADLINE_S, "the workers did not find each other")
        return resting

    def reload_all(self) -> None:
        old = self.await_rest()
        for host in random.sample(HOSTS, len(HOSTS)):
            self._servers[host].send_signal(signal.SIGHUP)
            time.sleep(random.uniform(0, 1.5))  # often longer than an old worker needs to leave
        until(lambda: not any(Path(f"/proc/{pid}").exists() for pid in old))

    def roll(self, release: str = PRESENT) -> None:
        for host in HOSTS:
            self._servers[host].shut_down()
            self.start(host, release)
            self.await_rest()

    def stop_in_turn(self) -> None:
        for host in random.sample(HOSTS, len(HOSTS)):
            self._servers[host].shut_down()
            time.sleep(random.uniform(0, 3))
        for host in random.sample(HOSTS, len(HOSTS)):
            self.start(host)
            time.sleep(random.uniform(0, 3))

    def _visit(self, host: int, is_over: threading.Event) -> int:
        """Send requests to one host, and return how many were answered."""
        answered = 0
        while not is_over.wait(0.02):
            number = random.randrange(SESSIONS)
            path = f"/log_out/{number}" if number in LEAVING else f"/visit/{number}/{random.randrange(10 * PAGES)}"
            if answer := self._request(host, path):
                answered += 1
                if not answer[1]:
                    (self._logged_out if number in LEAVING else self._missed).add(number)
        return answered

    def count_wrong(self, name: str, event: Callable[[], None]) -> int:
        """Log everybody in, run an event under load, and return how many sessions were lost or came back."""
        batches = [f"{first}/{first + BATCH}" for first in range(0, SESSIONS, BATCH)]
        for batch in batches:
            self._ask(f"/log_in/{batch}")
        self._ask(f"/browse/{PAGES}")
        self._missed, self._logged_out, is_over = set(), set(), threading.Event()
        with ThreadPoolExecutor() as threads:
            visitors = [threads.submit(self._visit, host, is_over) for host in HOSTS]
            try:
                event()
                self.await_rest()
            finally:
                is_over.set()
        found = {number for batch in batches for number in self._ask(f"/find/{batch}")}
        gone, back = set(range(LEAVING.stop, SESSIONS)) - found, found & self._logged_out
        print(
            f"{name}: {sum(each.result() for each in visitors)} requests missed {len(self._missed)} sessions; "
            f"afterwards {len(gone)} are gone, and {len(back)} are back after their logout",
            flush=True,
        )
        return len(self._missed | gone | back)


@contextlib.contextmanager
def site_of(server: str, release: str) -> Iterator[Site]:
    with (
        tempfile.TemporaryDirectory() as folder,
        contextlib.closing(Hosts(len(HOSTS))) as hosts,
        contextlib.closing(Site(hosts, Path(folder), server)) as site,
    ):
        hosts.enter_hub()
        for host in HOSTS:
            site.start(host, release)
        site.await_rest()
        yield site


def restart(server: str, reloads: int) -> bool:
    with site_of(server, PRESENT) as site:
        wrong = sum(site.count_wrong(f"reload {number + 1}", site.reload_all) for number in range(reloads))
        wrong += site.count_wrong("rolling deploy", site.roll)
        return wrong + site.count_wrong("stop in turn", site.stop_in_turn) == 0


def upgrade(server: str) -> bool:
    with site_of(server, LAST) as site:
        alone = site.count_wrong("the last release alone", lambda: site.roll(LAST))
        upgraded = site.count_wrong("upgrade", site.roll)
        return max(upgraded, site.count_wrong("rollback", lambda: site.roll(LAST))) <= alone


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("events", choices=["restarts", "upgrade"])
    parser.add_argument("server", choices=COMMANDS)
    parser.add_argument("--reloads", type=int, default=10)
    options = parser.parse_args()
    if reason := why_not():
        parser.error(reason)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the servers end too
    is_right = restart(options.server, options.reloads) if options.events == "restarts" else upgrade(options.server)
    return 0 if is_right else 1


if __name__ == "__main__":
    sys.exit(main())
