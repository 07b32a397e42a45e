#!/usr/bin/env python3
"""Starts workers on this machine, kills one after the other, and measures how long it takes until all others
know.

    scripts/kills.py [--nodes 64] [--kills 50] [--json]

It needs .venv, which `scripts/test.sh` makes.
Exit status: 0 if the p99 is at most 0.5 s and no other worker was declared dead, 1 if not.
"""

import argparse
import json
import os
import pathlib
import sys
import time

from rig import new_fleet, until
from rig.membership import Witness, agree

PYTHON = [pathlib.Path(__file__).resolve().parent.parent / ".venv/bin/python"]
LIMIT_S = 0.5
AGREE_S = 120


def kill(workers, victim):
    """Kill a worker. Returns the seconds until all others knew."""
    others = [w for w in workers if w is not victim]
    began = time.monotonic()
    victim.close()
    until(lambda: all(w.lost_since(began, victim.address) for w in others), what="a death went unnoticed")
    return max(w.lost_since(began, victim.address) for w in others) - began


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--nodes", type=int, default=64, help="how many workers to start (%(default)s)")
    parser.add_argument("--kills", type=int, default=50, help="how many of them to kill (%(default)s)")
    parser.add_argument("--port", type=int, default=21000, help="their first port (%(default)s)")
    parser.add_argument("--json", action="store_true", help="print one JSON object")
    args = parser.parse_args()
    env = os.environ | new_fleet(args.port, PEERS="", PEER_PORT_RANGE=2 * args.nodes)
    workers, times, false = [], [], 0
    try:
        for _ in range(args.nodes):
            workers.append(Witness(env, PYTHON))
        agree(workers, AGREE_S)
        for _ in range(args.kills):
            times.append(kill(workers, workers[0]))
            workers.pop(0)
            time.sleep(0.5)
            false += sum(len(w.members()) < len(workers) for w in workers)
            workers.append(Witness(env, PYTHON))
            agree(workers, AGREE_S)
    finally:
        for worker in workers:
            worker.close()
    times.sort()
    p50, p99 = (times[min(len(times) - 1, int(q * len(times)))] for q in (0.5, 0.99))
    if args.json:
        print(json.dumps({"nodes": args.nodes, "kills": args.kills, "p50_s": round(p50, 4),
                          "p99_s": round(p99, 4), "max_s": round(times[-1], 4), "false": false}))
    else:
        print(f"{args.nodes} nodes, {args.kills} killed: known to all after {p50:.3f} s (p50), "
              f"{p99:.3f} s (p99), {times[-1]:.3f} s (max); {false} false deaths")
    sys.exit(p99 > LIMIT_S or false > 0)


if __name__ == "__main__":
    main()
