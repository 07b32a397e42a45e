#!/usr/bin/env python3
"""Checks the promises about writes on real processes. Six workers on two or three hosts read and write, while one
fault follows another. After each, all workers must read the same values, and two hosts must hold each, if two run.
In the end, the simulator's checker judges the history of every key.

    scripts/faults.py writes --seconds 1200
    scripts/faults.py writes --seconds 1200 --redis --hosts 2
    scripts/faults.py writes --seconds 600 --redis --redis-full volatile-lru
    scripts/faults.py writes --seconds 60 --fault split --longest 3
    scripts/faults.py writes --seconds 300 --fault torn-write --old-workers 3
    scripts/faults.py writes --seconds 300 --disks --hosts 2

With `--disks`, each host keeps a journal, and `kill-hosts` kills all workers at once.
`torn-write` kills a worker in the middle of a write, and needs a C compiler. `--old-workers` runs some workers on
the last release. In such a mixed fleet they write and are killed, but only new workers read.
The hosts are network namespaces, so it needs root, ip and nft. Several runs can run concurrently. All hosts share one
clock, and no fault reaches the horizon: `peerage-sim --writes` covers skew and long absences.
The server is the first redis-server or valkey-server in PATH.
Exit status: 0 if every promise held, 1 if not.
"""

from __future__ import annotations

import argparse
import contextlib
import secrets
import signal
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from rig import new_fleet
from rig.cluster import Cluster, fatal_sends
from rig.hosts import HUB, why_not
from rig.redis_server import PROGRAM, RedisServer
from writing.clients import KEYS, CheckedKey, Clients
from writing.faults import KINDS, NODES, Faults
from writing.history import History, Level, Period, build_checker, now_ms
from writing.neighbour import MEMORY_KIB, POLICIES, Neighbour


def audit(faults: Faults, key: CheckedKey) -> Iterator[str]:
    """Read the key in every worker, and yield what is wrong with its values or its replicas.

    Loaded values may differ, and values with a ttl may expire meanwhile.
    """
    clients = faults.clients
    reads = [clients.call(node, key, "get") for node in faults.running if node not in clients.blind]
    clients.wait()
    values = {max(read.value, 0) for read in reads}
    if key.use == "expiring" or (key.use == "loaded" and values == {0}):
        return
    if len(values) > 1:
        yield f"key {key.name}: workers read different values: {[read.value for read in reads]}"
        return
    clients.history.note(key.name, "agreed", reads[0].value)
    if reads[0].value >= faults.first_value:
        (replicas,) = faults.running[reads[0].node]("replicas", key.cache, [key.name])
        hosts = {address.rpartition(":")[0] for address in replicas}
        if len(replicas) < 2 or len(hosts) < min(2, faults.count_running_hosts()):
            yield f"key {key.name}: its replicas are not on two hosts: {replicas}"


def play_fault(faults: Faults, name: str) -> Iterator[str]:
    """Inject one fault, wait for the repair, audit all keys, and yield what is wrong."""
    clients, (level, inject) = faults.clients, KINDS[name]
    clients.busy = set(KEYS)
    with clients.working():
        if len(faults.running) < len(NODES):
            faults.start_missing()
            faults.await_repair()
        time.sleep(3)
        period = Period(name, level, now_ms())
        clients.history.periods.append(period)
        clients.busy = set(faults.random.sample(KEYS, len(KEYS) * 3 // 4))
        inject(faults, period)
        period.healed_ms = period.healed_ms or now_ms()
        clients.busy = set(faults.random.sample(KEYS, len(KEYS) // 4 if clients.busy else 0))
        faults.await_repair()
    period.end_ms = now_ms()
    print(
        f"[{period.begin_ms}] {name} for {(period.healed_ms - period.begin_ms) / 1000:.1f} s; "
        f"{len(clients.errors)} calls raised",
        flush=True,
    )
    yield from (error for error in clients.errors if level == Level.CALM or "UnreachableError" not in error)
    clients.errors.clear()
    for key in KEYS:
        yield from audit(faults, key)


def run(faults: Faults, names: list[str], seconds: float) -> Iterator[str]:
    faults.start_missing()
    faults.await_repair()
    end = time.monotonic() + seconds
    while True:
        for name in faults.random.sample(names, len(names)):
            yield from play_fault(faults, name)
            if time.monotonic() > end:
                return


def start_redis(cluster: Cluster, policy: str | None) -> RedisServer:
    """Start Redis on the switch between the hosts, so that every side of a partition reaches it."""
    assert cluster.hosts
    cluster.hosts.enter_hub()
    cluster.env["REDIS_URL"] = f"redis://{HUB}:6379"
    limit = ["--maxmemory", f"{MEMORY_KIB}kb", "--maxmemory-policy", policy] if policy else []
    return RedisServer(
        6379,
        cluster.folder,
        "--bind",
        "127.0.0.1",
        HUB,
        "--protected-mode",
        "no",
        "--appendonly",
        "yes",
        "--appendfsync",
        "no",
        *limit,
    )


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=120, help="begin no further fault after this time")
    parser.add_argument("--longest", type=float, default=30, metavar="SECONDS", help="of a fault")
    parser.add_argument("--fault", action="append", choices=KINDS, help="only this kind; may be repeated")
    parser.add_argument(
        "--old-workers",
        type=int,
        choices=range(len(NODES) + 1),
        default=0,
        metavar="COUNT",
        help="how many of the six workers run the last release",
    )
    parser.add_argument("--hosts", type=int, choices=(2, 3), default=3, help="how many hosts share the six workers")
    parser.add_argument("--disks", action="store_true", help="with a state directory on each host")
    parser.add_argument("--redis", action="store_true", help="with a Redis server, which fails too")
    parser.add_argument("--redis-full", choices=POLICIES, help="another program keeps it full, under this policy")
    parser.add_argument("--timeout", default="0.25", metavar="SECONDS", help="PEER_TIMEOUT; raise it on a busy machine")
    parser.add_argument("--seed", type=int, default=secrets.randbelow(10**6), help="for the order of faults")
    parser.add_argument("--keep", type=Path, metavar="FOLDER", help="a new folder for the logs and the history")
    arguments = parser.parse_args()
    arguments.redis |= bool(arguments.redis_full)
    possible = [name for name in KINDS if arguments.redis or not name.startswith("redis")]
    if arguments.hosts == 2:
        possible.remove("three-way")
    if arguments.old_workers or not arguments.disks:
        possible.remove("kill-hosts")
    arguments.fault = arguments.fault or possible
    if not set(arguments.fault) <= set(possible):
        parser.error("a fault of Redis needs --redis, kill-hosts needs --disks, and three-way needs three hosts")
    if arguments.redis and not PROGRAM:
        parser.error("redis-server is not installed")
    if arguments.keep and arguments.keep.exists():
        parser.error(f"{arguments.keep} exists already")
    if reason := why_not():
        parser.error(reason)
    return arguments


def main() -> int:
    arguments, checker = parse_arguments(), build_checker()
    history = History(arguments.redis)
    clients, broken = Clients(history, arguments.seed), 0
    env = new_fleet(PEER_TIMEOUT=arguments.timeout)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the namespaces are removed
    with contextlib.ExitStack() as stack:
        folder = (arguments.keep or Path(stack.enter_context(tempfile.TemporaryDirectory()))).resolve()
        folder.mkdir(parents=True, exist_ok=True)
        stack.callback(lambda: (folder / "history").write_text(history.text()))
        env |= fatal_sends(folder) if "torn-write" in arguments.fault else {}
        cluster = stack.enter_context(contextlib.closing(Cluster(env, folder, arguments.hosts, arguments.disks)))
        policy = arguments.redis_full
        redis = stack.enter_context(contextlib.closing(start_redis(cluster, policy))) if arguments.redis else None
        if redis and policy:
            stack.enter_context(contextlib.closing(Neighbour(redis, arguments.seed)))
        faults = Faults(cluster, clients, redis, arguments.longest, arguments.old_workers, arguments.hosts)
        for wrong in run(faults, arguments.fault, arguments.seconds):
            print("FAILED", wrong, flush=True)
            broken += 1
    violations = history.violations(checker)
    print(
        f"{violations}seed {arguments.seed}: {len(history.periods)} faults, {clients.made} calls, "
        f"{broken + violations.count('FAILED')} broken promises"
    )
    return 1 if broken or violations else 0


if __name__ == "__main__":
    sys.exit(main())
