#!/usr/bin/env python3
"""Checks that a fleet keeps its entries while all of its processes are replaced. It starts nodes on loopback,
sets and loads keys, replaces one node after the other, and asks each new one for every key.

    scripts/rolling.py --nodes 3 --keys 200 --every 5 --json
    scripts/rolling.py --every 5 --overlap     start each new node before the old one closes
    scripts/rolling.py --every 10 --kill       kill the old nodes, so that they can't hand off anything

Exit status: 0 if every new node finds every key, 1 if not.
"""

from __future__ import annotations

import argparse
import json
import sys
import time
from typing import Any

from benching.nodes import Process, close_all, settings, start_fleet

KINDS = ("set", "loaded")
BYTES = 100


def start(env: dict[str, str]) -> Process:
    node = Process(env)
    node("start")
    return node


def end(node: Process, kill: bool) -> None:
    if kill:
        node.process.kill()
    else:
        node("leave")
    node.close()


def replace_all(args: argparse.Namespace, nodes: list[Process], env: dict[str, str]) -> dict[str, Any]:
    keys = {kind: [f"{kind}-{i}" for i in range(args.keys)] for kind in KINDS}
    nodes[0]("fill", keys["set"], BYTES)
    nodes[0]("load", keys["loaded"], BYTES)
    closing_s = []
    for old in nodes[:]:
        time.sleep(args.every)
        if args.overlap:
            nodes.append(start(env))
        begun = time.monotonic()
        end(old, args.kill)
        closing_s.append(round(time.monotonic() - begun, 2))
        nodes.remove(old)
        if not args.overlap:
            nodes.append(start(env))
    time.sleep(args.every)
    return {"keys": args.keys, "closing_s": closing_s,
            **{kind: [node("find", keys[kind]) for node in nodes] for kind in KINDS}}  # fmt: skip


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--nodes", type=int, default=3, help="how many nodes (%(default)s)")
    parser.add_argument("--keys", type=int, default=200,
                        help="how many keys to set, and how many to load (%(default)s)")
    parser.add_argument("--every", type=float, default=5.0, metavar="S",
                        help="seconds before each replacement, and at the end (%(default)s)")
    parser.add_argument("--overlap", action="store_true", help="start each new node before the old one closes")
    parser.add_argument("--kill", action="store_true", help="kill the old nodes with SIGKILL")
    parser.add_argument("--json", action="store_true", help="print one JSON object")
    args = parser.parse_args()
    env = settings() | {"PEER_BACKUP": "1"}
    nodes = start_fleet(args.nodes, env)
    try:
        result = replace_all(args, nodes, env)
    finally:
        close_all(nodes)
    if args.json:
        print(json.dumps(result))
    else:
        for kind in KINDS:
            print(f"{kind}: of {args.keys} keys the new nodes find", *result[kind])
    return 0 if all(n == args.keys for kind in KINDS for n in result[kind]) else 1


if __name__ == "__main__":
    sys.exit(main())
