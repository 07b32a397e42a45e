#!/usr/bin/env python3
"""Checks what happens to sessions when whole hosts come and go. Hosts are network namespaces, so it needs root.

    scripts/faults.py hosts deploy --pods 1 --times 20     rolling deploys; each new pod's network is 0 to 10 s late
    scripts/faults.py hosts deploy --pods 3 --times 20     at first, all pods start together from nothing
    scripts/faults.py hosts loss 5,1 1,5 8,1,1             the first of these hosts is lost; the numbers count workers

Exit status: 0 if no read missed a session and `incr` worked again within 10 s, 1 if not.
"""

from __future__ import annotations

import argparse
import contextlib
import random
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from rig import Failed, Worker, new_fleet, until
from rig.cluster import Cluster, agree
from rig.hosts import why_not

KEYS = [f"k{i}" for i in range(200)]
WORKERS = 2  # the workers of one pod
LATE_S = 10.0
RECOVERY_S = 10.0


@contextlib.contextmanager
def cluster_of(hosts: int) -> Iterator[Cluster]:
    env = new_fleet()
    with tempfile.TemporaryDirectory() as folder, contextlib.closing(Cluster(env, Path(folder), hosts)) as cluster:
        yield cluster


def count_misses(worker: Worker) -> int:
    return len(KEYS) - int(worker("each", "sessions", "get", KEYS).count("in"))


def add_pod(cluster: Cluster, host: int, late_s: float, serving: list[Worker]) -> tuple[list[Worker], int]:
    """Start a pod whose network is `late_s` late, and wait until a probe finds one of its workers ready.

    Return the pod's workers, and the number of reads that missed meanwhile.
    """
    pod = cluster.spawn([host] * WORKERS)
    with cluster.isolated(host):
        starts = [worker.ask("start") for worker in pod]
        time.sleep(late_s)
    for worker, start in zip(pod, starts, strict=True):
        worker.address = start.result(60)
    misses = 0
    while not (ready := [worker for worker in pod if worker("health")["ready"]]):
        misses += count_misses(random.choice(serving))
        time.sleep(0.05)
    return pod, misses + count_misses(ready[0])


def deploy(pod_count: int, times: int) -> bool:
    """Replace all pods `times` times, one by one, and return whether no read missed a session.

    An old pod ends as soon as its successor is ready.
    """
    with cluster_of(pod_count + 1) as cluster:
        first = cluster.start([host for host in range(pod_count) for _ in range(WORKERS)])
        began = time.monotonic()
        until(lambda: all(worker("health")["ready"] for worker in first) and agree(first))
        print(f"{pod_count} pods from nothing: ready after {time.monotonic() - began:.1f} s", flush=True)
        first[0]("each", "sessions", "set", KEYS, "in")
        pods = [first[at : at + WORKERS] for at in range(0, len(first), WORKERS)]
        total = 0
        for number in range(times * pod_count):
            late_s = random.uniform(0, LATE_S)
            serving = [worker for pod in pods for worker in pod]
            pod, misses = add_pod(cluster, (pod_count + number) % (pod_count + 1), late_s, serving)
            old, pods = pods[0], [*pods[1:], pod]
            for closing in [worker.ask("close") for worker in old]:
                closing.result(60)
            cluster.kill(old)
            lost = count_misses(pod[-1])
            total += misses + lost
            print(f"pod {number + 1}: {late_s:.1f} s late, {misses} reads missed, {lost} sessions lost", flush=True)
    print(f"{times} deploys of {pod_count} pods: {total} misses")
    return total == 0


def lose(sizes: list[int]) -> bool:
    """Kill the first of these hosts, and return whether increments worked again in time. `sizes` counts workers."""
    with cluster_of(len(sizes)) as cluster:
        workers = cluster.start([host for host, size in enumerate(sizes) for _ in range(size)])
        until(lambda: agree(workers))
        time.sleep(2)
        with cluster.isolated(0):
            began = time.monotonic()
            cluster.kill(workers[: sizes[0]])
            for key in KEYS:
                with contextlib.suppress(Failed):  # a failure takes longer than RECOVERY_S
                    workers[-1]("call", "sessions", "incr", key, initial=0)
            seconds = time.monotonic() - began
    print(f"hosts of {sizes}, the first is lost: {len(KEYS)} increments are done after {seconds:.1f} s", flush=True)
    return seconds <= RECOVERY_S


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    commands = parser.add_subparsers(dest="command", required=True)
    deploys = commands.add_parser("deploy")
    deploys.add_argument("--pods", type=int, default=3)
    deploys.add_argument("--times", type=int, default=20)
    commands.add_parser("loss").add_argument("fleets", nargs="+", type=lambda text: list(map(int, text.split(","))))
    options = parser.parse_args()
    if reason := why_not():
        parser.error(reason)
    results = [deploy(options.pods, options.times)] if options.command == "deploy" else list(map(lose, options.fleets))
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
