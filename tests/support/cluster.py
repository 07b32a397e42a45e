"""Starts workers of write_worker.py, on loopback or on several hosts, and injects faults into them."""

import contextlib
import itertools
import os
import signal
import subprocess
from pathlib import Path

from rig import Worker
from rig.hosts import Hosts, run
from rig.releases import PRESENT, python
from rig.workers import stop

PROGRAM = "import write_worker; write_worker.main()"
MARKS = "\0marks"  # the owner of this channel tells the other workers of each `clear` and `invalidate_tag`


class Cluster:
    def __init__(self, env, folder, hosts=1, has_disks=False):
        self.env, self.folder, self.has_disks = env, folder, has_disks
        self.hosts = Hosts(hosts) if hosts > 1 else None
        self.workers = []
        self._numbers = itertools.count()

    def start(self, places):
        """Start a worker on each of these hosts, and return them."""
        return self.start_nodes(self.spawn(places))

    def spawn(self, places, release=PRESENT):
        """Start a process on each of these hosts, without starting its node, and return them."""
        return [self._spawn(host, release) for host in places]

    @staticmethod
    def start_nodes(workers):
        for worker, started in [(worker, worker.ask("start")) for worker in workers]:
            worker.address = started.result(60)
        return workers

    def _spawn(self, host, release):
        env, command = self.env, python(release, PROGRAM)
        if self.hosts:
            address = self.hosts.address(host)
            env = {"PEERS": self.hosts.peers} | env | {"PEER_LISTEN": address, "PEER_ADVERTISE_ADDR": address}
            command = self.hosts.command(host, *command)
        if self.has_disks:
            env = env | {"PEER_STATE_DIR": str(self.folder / f"state{host}")}
        self.workers.append(Worker(env, self.folder / f"worker-{next(self._numbers)}.log", command))
        return self.workers[-1]

    def kill(self, workers):
        for worker in workers:
            worker.process.kill()
        for worker in workers:
            worker.end()
            self.workers.remove(worker)

    @contextlib.contextmanager
    def dropping(self, ways):
        """Drop the packets from host a to host b, for each (a, b). A host's own workers still reach each other."""
        ways = list(ways)
        chain = "add table inet split; add chain inet split input { type filter hook input priority 0; }"
        for source, target in ways:
            rule = f"add rule inet split input ip saddr {self.hosts.address(source)} drop"
            run(*self.hosts.command(target, "nft", f"{chain}; {rule}"))
        try:
            yield
        finally:
            for target in {target for _, target in ways}:
                run(*self.hosts.command(target, "nft", "delete table inet split"))

    def isolated(self, *hosts):
        """Return a context manager that partitions each of these hosts from all other hosts."""
        ways = itertools.permutations(range(len(self.hosts.names)), 2)
        return self.dropping(way for way in ways if set(way) & set(hosts))

    def close(self):
        self.kill(list(self.workers))
        if self.hosts:
            self.hosts.close()


def fatal_sends(folder):
    """Build fatal_send.c in the folder, and return the environment for workers that can die at a chosen send."""
    return preloading("fatal_send", folder)


def preloading(name, folder):
    """Build a C file of this package in the folder, and return the environment that preloads it."""
    library = folder / f"{name}.so"
    subprocess.run(
        ["cc", "-shared", "-fPIC", "-o", library, Path(__file__).with_name(f"{name}.c")],
        check=True,
        env={name: value for name, value in os.environ.items() if name != "LD_PRELOAD"},
    )
    return {"LD_PRELOAD": f"{os.environ.get('LD_PRELOAD', '')} {library}".strip()}


@contextlib.contextmanager
def stalled(workers):
    for worker in workers:
        stop(worker)
    try:
        yield
    finally:
        for worker in workers:
            worker.process.send_signal(signal.SIGCONT)


def agree(workers):
    """Return whether each of these workers lists exactly these workers, all as owners."""
    wanted = {(worker.address, True) for worker in workers}
    return all({(m["address"], m["owns"] and not m["joining"]) for m in w("members")} == wanted for w in workers)
