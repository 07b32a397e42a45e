#!/usr/bin/env python3
"""Measures a fleet on two hosts that are far from each other, with two workers on each.

    scripts/distance.py [--round-trips 20,90,200] [--losses 0,1] [--seconds 120] [--json]

It makes a run for each round trip and each loss, so six by default. The hosts are network namespaces, so it
needs root. `scripts/test.sh --prepare` installs everything else.
Exit status: 0 if every figure is within its limit, 1 if not.
"""

import argparse
import json
import pathlib
import statistics
import sys
import tempfile
import time

from rig import Worker, joined, new_fleet
from rig.hosts import Hosts, why_not

ROOT = pathlib.Path(__file__).resolve().parent.parent
COMMAND = [str(ROOT / ".venv/bin/python"), "-c", "import peer_worker; peer_worker.main()"]
JOIN_S = 15
KEYS = 100
DELETES = 30

# Each figure with its limit and its unit.
LIMITS = {
    "false_deaths": (0, "false deaths"),
    "loads_per_key": (1.05, "loads for each key"),
    "deletes_lost": (0, f"of {DELETES} deletes not acknowledged by all"),
    "question": (1.2, "round trips for the median question"),
}


def start(hosts, folder):
    env = new_fleet(PEERS=hosts.peers)
    workers = [Worker(env, folder / f"{n}.log", hosts.command(n % 2, *COMMAND)) for n in range(4)]
    for begun in [worker.ask("astart") for worker in workers]:
        begun.result(JOIN_S)
    return workers


def loads_per_key(workers):
    """How often a key is loaded if every worker asks for all keys, each in another order."""
    keys = [f"shared-{n}" for n in range(KEYS)]
    asked = [w.ask("many", "avalue", keys[n * 25:] + keys[:n * 25]) for n, w in enumerate(workers)]
    for answers in asked:
        answers.result(60)
    return sum(w("loaded").get(key, 0) for w in workers for key in keys) / len(keys)


def question_s(near, far):
    """The median time of questions that the far host answers from its memory."""
    keys = far("owned", 40, "far")
    far("many", "avalue", keys)
    answers = [near("many", "avalue", [key])[0] for key in keys]
    return statistics.median(a["seconds"] for a in answers if a.get("tier") in ("owner", "backup"))


def deletes_lost(workers):
    lost = 0
    for n in range(DELETES):
        workers[n % 4]("put", f"deleted-{n}", "value")
        report = workers[(n + 1) % 4]("delete", f"deleted-{n}")
        lost += bool(report["unreached"]) or any(w("get", f"deleted-{n}") for w in workers)
    return lost


def false_deaths(workers, until):
    """How often a worker missed another one, and how often a worker heard that it had been declared dead."""
    missed = 0
    while time.monotonic() < until:
        missed += sum(len(w("members")) < len(workers) for w in workers)
        time.sleep(0.1)
    return missed + sum(w.log.read_text().count("declared this node dead") for w in workers)


def measure(round_trip_ms, loss, seconds):
    found = {"round_trip_ms": round_trip_ms, "loss_percent": loss}
    hosts, workers = Hosts(2), []
    with tempfile.TemporaryDirectory() as folder:
        try:
            hosts.move_away(1, round_trip_ms, loss)
            began = time.monotonic()
            workers = start(hosts, pathlib.Path(folder))
            try:
                joined(workers, JOIN_S)
            except AssertionError:
                return found | {"joined_s": None}
            found["joined_s"] = round(time.monotonic() - began, 1)
            until = time.monotonic() + seconds
            found["loads_per_key"] = loads_per_key(workers)
            found["question"] = round(question_s(*workers[:2]) * 1000 / round_trip_ms, 2)
            found["deletes_lost"] = deletes_lost(workers)
            found["false_deaths"] = false_deaths(workers, until)
            return found
        finally:
            for worker in workers:
                worker.end()
            hosts.close()


def holds(found):
    return found["joined_s"] is not None and all(found[n] <= most for n, (most, _) in LIMITS.items())


def say(found):
    print(f"{'ok    ' if holds(found) else 'MISSED'} {found['round_trip_ms']} ms, "
          f"{found['loss_percent']}% loss: ", end="")
    if found["joined_s"] is None:
        print(f"no fleet after {JOIN_S} s", flush=True)
        return
    parts = [f"{found[n]:g} {unit}{'' if found[n] <= most else f' (at most {most})'}"
             for n, (most, unit) in LIMITS.items()]
    print(f"joined after {found['joined_s']} s; " + "; ".join(parts), flush=True)


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--round-trips", default="20,90,200", metavar="LIST",
                        help="round trips between the hosts, in ms (%(default)s)")
    parser.add_argument("--losses", default="0,1", metavar="LIST",
                        help="percent of packets that are lost each way (%(default)s)")
    parser.add_argument("--seconds", type=int, default=120, help="length of a run (%(default)s)")
    parser.add_argument("--json", action="store_true", help="print one JSON object per run")
    args = parser.parse_args()
    if reason := why_not():
        sys.exit(reason)
    good = True
    for round_trip_ms in map(int, args.round_trips.split(",")):
        for loss in map(float, args.losses.split(",")):
            found = measure(round_trip_ms, loss, args.seconds)
            good = good and holds(found)
            print(json.dumps(found), flush=True) if args.json else say(found)
    sys.exit(not good)


if __name__ == "__main__":
    main()
