#!/usr/bin/env python3
"""Kills some or all workers of gunicorn and uvicorn at random moments, while clients set, delete, count, and put and
take one-time codes. Half of the rounds kill the master too. No confirmed write may be lost, and nothing deleted,
overwritten or spent may return. A call without an answer may have taken effect or not.

    scripts/crashes.py [--rounds 200] [--seed 1] [--only uvicorn] [--workers 3] [--parallel 2]
    scripts/crashes.py --rounds 8 --set PEER_JOURNAL=false      shows that the check can fail

The seed fixes the pauses and the share of workers in each kill; the scheduler decides which call a kill hits.
It needs Linux and: pip install -e '.[test]'. Exit status: 0, or 1 after a violation.
"""

from __future__ import annotations

import argparse
import sys
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

SCRIPTS = Path(__file__).resolve().parent
sys.path[:0] = [str(SCRIPTS), str(SCRIPTS.parent / "tests/support")]

from restarting.crash_rounds import Outcome, Series, play  # noqa: E402

SERVERS = "gunicorn", "uvicorn"
SETUPS = (True, True), (False, False), (True, True), (False, True)      # kills the master, has PEER_STATE_DIR
SERIES_ROUNDS = 13      # at most
COUNTED = "set", "delete", "incr", "put", "take", "get", "unconfirmed"
SHOWN_VIOLATIONS, SHOWN_LOG_LINES = 10, 60


def plan(rounds: int, servers: list[str], seed: int) -> Iterator[Series]:
    """Deals the rounds out evenly."""
    setups = [(server, *setup) for setup in SETUPS for server in servers]
    count = min(rounds, len(setups) * -(-rounds // (len(setups) * SERIES_ROUNDS)))
    for number in range(count):
        server, kills_master, has_state_dir = setups[number % len(setups)]
        yield Series(server, kills_master, has_state_dir, len(range(number, rounds, count)), f"{seed}-{number}")


def report(series: Series, outcome: Outcome) -> None:
    print(f"{series}: {outcome.counts['rounds']} rounds, {len(outcome.violations)} violations", flush=True)
    if outcome.violations:
        log = outcome.log.splitlines()[-SHOWN_LOG_LINES:]
        print("", *outcome.violations[:SHOWN_VIOLATIONS], "the end of its log:", *log, sep="\n    ", file=sys.stderr)


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("must be at least 1")
    return int(text)


def setting(text: str) -> tuple[str, str]:
    name, value = text.split("=", 1)
    return name, value


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=positive, default=200, help="of all servers together")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--only", action="append", choices=SERVERS)
    parser.add_argument("--workers", type=positive, default=3)
    parser.add_argument("--parallel", type=positive, default=2, help="servers that run side by side")
    parser.add_argument("--set", type=setting, action="append", default=[], metavar="NAME=VALUE", dest="settings",
                        help="a setting for the servers")
    options = parser.parse_args()
    planned = list(plan(options.rounds, options.only or list(SERVERS), options.seed))
    counts: Counter[str] = Counter()
    with ThreadPoolExecutor(options.parallel) as pool:
        outcomes = pool.map(lambda series: play(series, options.workers, dict(options.settings)), planned)
        for series, outcome in zip(planned, outcomes, strict=True):
            report(series, outcome)
            counts.update(outcome.counts, violations=len(outcome.violations))
    print("calls:", ", ".join(f"{counts[verb]} {verb}" for verb in COUNTED))
    print(f"seed {options.seed}: {counts['rounds']} rounds, {counts['kills']} kills, {counts['violations']} violations")
    return int(counts["violations"] > 0)


if __name__ == "__main__":
    sys.exit(main())
