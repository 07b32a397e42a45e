#!/usr/bin/env python3
"""Checks that the writes of other programs are noticed, while the worker that polls comes and goes.

    scripts/faults.py polls                      20 rounds, and then ten minutes of recycling without writes
    scripts/faults.py polls --seed 7 --direct    other random choices, and the site connects without PgBouncer
    PATH=DIR:$PATH scripts/faults.py polls       with the PostgreSQL whose pg_ctl is in DIR

Three workers of gunicorn cache one sum for each table. They connect as an ordinary user of the database. Each round
picks an event, such as killing the worker that polls, and some other programs that write just before or just after it.
Each write must show in the cached sums, and between requests the whole fleet must have just one connection. If the
polling worker stays or is recycled, the results of the tables that nobody wrote must stay cached.

It needs PostgreSQL 15 or newer, PgBouncer and the extra `test`. Exit status: 0, or 1 if a check has failed.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import random
import signal
import time

from rig import until
from rig.polled_site import TABLES, WRITERS, PolledSite

EVENTS = "nothing", "recycle", "reload", "kill", "restart"
HARMLESS = "nothing", "recycle"  # the other events may invalidate all results
RECYCLE_S = 8


def happen(site: PolledSite, event: str, poller: int) -> list[int]:
    """Begin an event, and return the workers that it ends."""
    if event in ("recycle", "kill"):
        os.kill(poller, signal.SIGTERM if event == "recycle" else signal.SIGKILL)
        return [poller]
    if event == "reload":
        workers = site.server.children()
        site.server.send_signal(signal.SIGHUP)
        return workers
    if event == "restart":  # an immediate restart loses the counters, as a crash does
        site.postgres.control("restart", "-m", "immediate")
    return []


def check_connections(site: PolledSite) -> None:
    def has_one() -> bool:
        time.sleep(0.3)
        return site.connections() == 1

    until(lambda: all(has_one() for _ in range(4)), what=lambda: f"the fleet has {site.connections()} connections")


def run_round(site: PolledSite, event: str, early: list[str], late: list[str]) -> None:
    before = site.await_hits()
    poller = site.await_poller()
    for writer in early:
        site.write(writer)
    gone = happen(site, event, poller)
    # Fill the cache again, so that the later writes have results to invalidate even if the event has dropped all.
    site.results()
    for writer in late:
        site.write(writer)
    true = site.true_sums()
    assert all(true[writer] > before[writer][0] for writer in early + late), (true, before)

    def old_tables() -> list[str]:
        return [table for _ in range(3) for table, (total, _) in site.results().items() if total != true[table]]

    until(lambda: not old_tables(), what=lambda: f"after {event}, these stay old: {old_tables()}", pause_s=0.3)
    site.sessions.close()
    site.await_poller(time.time(), gone)
    check_connections(site)
    if event in HARMLESS:
        assert site.results()["steady"] == before["steady"], f"{event} has cost a result whose table nobody wrote"


def run_rounds(site: PolledSite, seed: int, rounds: int) -> None:
    """Run random rounds, in which each event comes once in every five."""
    draw = random.Random(seed)
    events: list[str] = []
    for number in range(rounds):
        events = events or draw.sample(EVENTS, len(EVENTS))
        event, writers = events.pop(), draw.sample(WRITERS, draw.randint(3, 6))
        split = draw.randrange(len(writers))
        print(f"round {number}: {writers[:split]}, {event}, {writers[split:]}", flush=True)
        run_round(site, event, writers[:split], writers[split:])


def recycle_quietly(site: PolledSite, seconds: float) -> None:
    """Recycle the poller again and again, while nobody writes."""
    time.sleep(11)  # let the pool's sessions report their earlier writes, which takes up to 10 s
    before, end, count = site.await_hits(), time.monotonic() + seconds, 0
    while time.monotonic() < end:
        gone = happen(site, "recycle", site.await_poller())
        site.await_poller(time.time(), gone)
        check_connections(site)
        time.sleep(RECYCLE_S)
        after, count = site.results(), count + 1
        assert after == before, f"recycling {count} has cost {[each for each in TABLES if after[each] != before[each]]}"
    print(f"{count} pollers were recycled in {seconds:g} s, and no result was invalidated")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=20)
    parser.add_argument("--quiet-seconds", type=float, default=600, metavar="S", help="of recycling without writes")
    parser.add_argument("--direct", action="store_true", help="the site connects past PgBouncer")
    arguments = parser.parse_args()
    with contextlib.ExitStack() as stack:
        site = PolledSite(stack, is_pooled=not arguments.direct)
        run_rounds(site, arguments.seed, arguments.rounds)
        if arguments.quiet_seconds:
            recycle_quietly(site, arguments.quiet_seconds)
    print("all is well")


if __name__ == "__main__":
    main()
