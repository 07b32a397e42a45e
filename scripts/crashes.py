#!/usr/bin/env python3
"""Kills, reloads and restarts real web servers while clients set, add, delete, count, and put and take one-time codes.
No confirmed write may be lost, and nothing deleted, overwritten or spent may return. A call without an answer may have
taken effect or not.

    scripts/faults.py crashes [--rounds 200] [--seed 1] [--parallel 4]
    scripts/faults.py crashes --seed 17 --rounds 5                       replays one site
    scripts/faults.py crashes --workers 8 --event restart                only such sites and events
    scripts/faults.py crashes --event kill --set PEER_JOURNAL=false      shows that the check can fail

Each seed, counting up from the first, draws a site and its five events (restarting/crash_events.py). A site has a
server, 1 to 8 workers that may boot slowly, and a fill level. It may have Redis, the journal and PEER_STATE_DIR. The
scheduler decides which call an event hits.

It needs Linux, redis-server and: pip install -e '.[test]'. Exit status: 0, or 1 after a violation.
"""

from __future__ import annotations

import argparse
import random
import signal
import sys
import threading
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, as_completed

from restarting.crash_events import EVENTS, SERVERS, CrashSite
from restarting.crash_rounds import Series, SeriesOutcome, play

SERIES_ROUNDS = 5
COUNTED = "set", "add", "delete", "incr", "put", "take", "get", "unconfirmed"
SHOWN_VIOLATIONS, SHOWN_LOG_LINES = 10, 60
SEEDS_PER_ROUND_MAX = 1000


def plan(options: argparse.Namespace) -> Iterator[Series]:
    """Yield one series of rounds for each seed, and skip the seeds whose sites the options rule out."""
    rounds = options.rounds
    for seed in range(options.seed, options.seed + rounds * SEEDS_PER_ROUND_MAX):
        chance = random.Random(seed)
        site = CrashSite.drawn(chance)
        site = site._replace(workers=options.workers or site.workers)
        events = [name for name in options.event or EVENTS if EVENTS[name].suits(site)]
        if events and site.kind in (options.only or SERVERS) and (site.kind, site.workers) != ("uvicorn", 1):
            weights = [EVENTS[name].weight for name in events]
            yield Series(site, chance.choices(events, weights, k=min(rounds, SERIES_ROUNDS)), seed)
            if (rounds := rounds - SERIES_ROUNDS) <= 0:
                return
    raise SystemExit("no site fits these options")


def report(series: Series, outcome: SeriesOutcome) -> None:
    played = ", ".join(series.events[: outcome.counts["rounds"]])
    print(f"seed {series.seed} ({series.site}): {played}: {len(outcome.violations)} violations", flush=True)
    if outcome.violations:
        log = outcome.log.splitlines()[-SHOWN_LOG_LINES:]
        print("", *outcome.violations[:SHOWN_VIOLATIONS], "the end of its log:", *log, sep="\n    ", file=sys.stderr)


def play_all(planned: list[Series], parallel: int, settings: dict[str, str]) -> Counter[str]:
    """Play the series concurrently, and return the sums of their counts.

    After an interrupt, each site finishes its round and stops its servers.
    """
    counts, interrupted, pool = Counter[str](), threading.Event(), ThreadPoolExecutor(parallel)
    try:
        running = {pool.submit(play, series, settings, interrupted): series for series in planned}
        for done in as_completed(running):
            outcome = done.result()
            report(running[done], outcome)
            counts.update(outcome.counts, violations=len(outcome.violations))
    finally:
        interrupted.set()
        pool.shutdown(cancel_futures=True)
    return counts


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError(f"{text} is too small; it must be at least 1")
    return int(text)


def setting(text: str) -> tuple[str, str]:
    name, value = text.split("=", 1)
    return name, value


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=positive, default=200, help="of all sites together")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--only", action="append", choices=SERVERS)
    parser.add_argument("--workers", type=positive)
    parser.add_argument("--event", action="append", choices=EVENTS)
    parser.add_argument("--parallel", type=positive, default=4, help="sites that run concurrently")
    parser.add_argument(
        "--set",
        type=setting,
        action="append",
        default=[],
        metavar="NAME=VALUE",
        dest="settings",
        help="a setting for the servers",
    )
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    counts = play_all(list(plan(options)), options.parallel, dict(options.settings))
    print("calls:", ", ".join(f"{counts[verb]} {verb}" for verb in COUNTED))
    print("events:", ", ".join(f"{counts[name]} {name}" for name in EVENTS))
    print(f"from seed {options.seed}: {counts['rounds']} rounds, {counts['violations']} violations")
    return int(counts["violations"] > 0)


if __name__ == "__main__":
    sys.exit(main())
