"""Measures what polling costs the database's server, and how soon the writes of each kind of program are noticed.

The site is the same as in scripts/poll_faults.py: three workers of gunicorn.
"""

from __future__ import annotations

import contextlib
import random
import statistics
import time
from collections.abc import Iterator
from typing import TYPE_CHECKING

from rig import pgbouncer, postgres

from .measure import Row, Size, cpu_us
from .rivals import Missing

if TYPE_CHECKING:
    from rig.polled_site import PolledSite

WRITERS = {
    "psql": "psql",
    "copied": "`COPY`",
    "refreshed": "`REFRESH MATERIALIZED VIEW`",
    "prepared": "a prepared transaction",
    "busy": "a busy service",
    "idle": "a service that falls idle",
    "pooled": "psql through PgBouncer",
}
TABLES = 100, 5000
LIMIT_PERCENT = 10


def _site(stack: contextlib.ExitStack) -> PolledSite:
    if postgres.PROGRAM is None or pgbouncer.PROGRAM is None:
        raise Missing("PostgreSQL or PgBouncer is not installed")
    from rig.polled_site import PolledSite

    return PolledSite(stack, is_pooled=False)


def _delays(site: PolledSite) -> dict[str, float]:
    """Let each writer write once, and return the seconds from its commit to the first new answer."""
    before, committed = site.await_hits(), {}
    delays: dict[str, float] = {}
    time.sleep(random.random())  # the writes fall anywhere between two polls
    for writer in WRITERS:
        site.write(writer)
        committed[writer] = time.monotonic()
    while waiting := [writer for writer in WRITERS if writer not in delays]:
        results, now = site.results(waiting), time.monotonic()
        delays |= {writer: now - committed[writer] for writer in waiting if results[writer][0] != before[writer][0]}
        if now - committed[waiting[0]] > 60:
            raise RuntimeError(f"not noticed: {waiting}")
        time.sleep(0.05)
    site.sessions.close()
    return delays


def other_writes_delay(size: Size) -> Iterator[Row]:
    with contextlib.ExitStack() as stack:
        site = _site(stack)
        rounds = [_delays(site) for _ in range(size.rounds)]
    for writer in WRITERS:
        delays = [each[writer] for each in rounds]
        yield Row(f"other_writes_delay_{writer}", "s", statistics.median(delays), {"worst": max(delays)}, "worst")


def _percent(site: PolledSite, seconds: int, statement: str) -> float:
    """Return the share of a core that the poller's session takes, while a statement runs twice a second."""
    site.await_poller(time.time())
    [pid] = site.backends()
    used, began = cpu_us(pid), time.monotonic()
    while time.monotonic() < began + seconds:
        site.postgres.execute(statement)
        time.sleep(0.5)
    return (cpu_us(pid) - used) / (time.monotonic() - began) / 1e4


def other_writes_cpu(size: Size) -> Iterator[Row]:
    """Measure the server's CPU time for polls, with more and more tables that each have a primary key and one row.

    TRUNCATE is measured separately, because it makes the next poll list all tables again.
    """
    with contextlib.ExitStack() as stack:
        site, made, seconds = _site(stack), 0, size.calls(20, 2)
        for count in TABLES:
            while made < size.calls(count, 100):
                site.postgres.execute(
                    "".join(
                        f"CREATE TABLE t{n} (id int PRIMARY KEY); INSERT INTO t{n} VALUES (1);"
                        for n in range(made, made + 100)
                    )
                )
                made += 100
            for name, statement in ("", "UPDATE t0 SET id = 1"), ("_truncate", "TRUNCATE t1"):
                yield Row(
                    f"other_writes_cpu_{count}{name}",
                    "% of a core",
                    _percent(site, seconds, statement),
                    {"limit": LIMIT_PERCENT},
                    "limit",
                    goal=1,
                )
