#!/usr/bin/env python3
"""Runs real web servers through reloads, recycling and restarts, with a filled cache and readers all the while.
Prints a table of what each has lost (docs/dev/CHECKS.md), in about five minutes.

    scripts/faults.py restarts [--only uWSGI] [--keys 22224]
    scripts/faults.py restarts --sessions 200000     instead: kill all four workers, then reload, with so many sessions
    scripts/faults.py restarts --sessions 1000000 --only gunicorn --busy 8     the same beside eight processes that spin
    scripts/faults.py restarts --uwsgi-starts 100    instead: start uWSGI so often on one core, with a lease at import

It needs: pip install -e '.[test]'. Exit status: 0, or 1 if a value was lost or missed, or a deleted one came back.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import random
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

from restarting import large
from restarting.web_servers import KINDS, ServerKind, SiteServer, serving
from rig import Process

READERS = 2
READ_KEYS = 20  # the keys that one request reads
CLEAN, ABSENT = "0 / 0 / 0", "n/a"
WITH_SESSIONS = "gunicorn", "uvicorn", "granian", "uWSGI"
AT_IMPORT = "CACHES[0].get('at import')\nwith peerage.lease('migrate').hold(): pass"

Event = Callable[[SiteServer], tuple[int, int] | None]


def read_until(done: threading.Event, server: SiteServer, keys: int) -> list[list[int]]:
    found = []
    while not done.wait(0.01):
        first = random.randrange(keys - READ_KEYS)
        found.append(server.get(f"/check/{first}/{first + READ_KEYS}"))
    return found


def observe(server: SiteServer, keys: int, event: Event) -> str:
    """Play an event while clients read, and return the table's cell for it.

    The cell has the values lost afterwards, the reads that missed meanwhile, and the deleted values that were seen. An
    event may return its own counts of the first and the last.
    """
    done = threading.Event()
    with ThreadPoolExecutor(READERS) as pool:
        readers = [pool.submit(read_until, done, server, keys) for _ in range(READERS)]
        try:
            time.sleep(0.5)
            checks = [event(server) or (0, 0)]
            time.sleep(2)  # the new workers take over their keys
        finally:
            done.set()
        reads = [read for reader in readers for read in reader.result()]
    checks.append(server.check(keys))
    back = sum(back for _, back in checks) + sum(back for _, back in reads)
    return f"{sum(lost for lost, _ in checks)} / {sum(missed for missed, _ in reads)} / {back}"


def reload_beside_guests(server: SiteServer) -> tuple[int, int]:
    with Process(
        [sys.executable, "-m", "restarting.jobs"], server.env, stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as jobs:
        time.sleep(1)
        server.reload()
        time.sleep(1)
        lost, back = map(int, jobs.communicate()[0].split())
    return lost, back


def recycle(server: SiteServer) -> None:
    for _ in range(2):
        server.await_successors(set(server.pids))


def restart(server: SiteServer) -> None:
    server.stop()
    server.start()
    server.get("/role")


def cells(kind: ServerKind, keys: int) -> Iterator[str]:
    with serving(kind.command, workers=3) as server:
        server.fill(keys)
        yield observe(server, keys, lambda server: None)
        for event in (SiteServer.reload, reload_beside_guests):
            yield observe(server, keys, event) if kind.reloads else ABSENT
    if kind.recycling:
        with serving(f"{kind.command} {kind.recycling}", workers=1) as server:
            server.fill(keys)
            yield observe(server, keys, recycle)
    else:
        yield ABSENT
    with serving(kind.command, workers=3, PEER_STATE_DIR="state") as server:
        server.fill(keys)
        yield observe(server, keys, restart)


def restart_with_sessions(name: str, sessions: int, busy: int) -> bool:
    """Print the server's rows of the table for `--sessions`. Return whether every read has found its session."""
    command = KINDS[name].command + " --respawn-failed-workers" * (name == "granian")
    is_clean = True
    with large.filled(command, sessions) as server, contextlib.ExitStack() as spinning:
        for _ in range(busy):
            spinning.enter_context(Process([sys.executable, "-c", "while True: pass"]))
        for event in large.EVENTS:
            found = large.play(server, sessions, event)
            print(
                f"| {name} | {event} | {found.missed} of {found.reads} | {found.lost} | {found.cpu_s:.1f} s "
                f"| {found.longest_read_s:.1f} s |",
                flush=True,
            )
            is_clean &= not (found.missed or found.lost)
    return is_clean


def start_uwsgi(times: int) -> None:
    os.sched_setaffinity(0, {min(os.sched_getaffinity(0))})
    for _ in range(times):
        with serving(KINDS["uWSGI"].command, workers=1, AT_IMPORT=AT_IMPORT, PEER_ARBITER="host") as server:
            server.get("/role")
    print(f"all {times} starts answered")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", action="append", choices=KINDS)
    parser.add_argument("--keys", type=int, default=22_224, help="a tenth of them is deleted, so 20,000 values stay")
    parser.add_argument("--sessions", type=int)
    parser.add_argument("--busy", type=int, default=0)
    parser.add_argument("--uwsgi-starts", type=int)
    options = parser.parse_args()
    if options.keys <= READ_KEYS:
        parser.error(f"--keys takes more than {READ_KEYS}")
    if options.sessions is not None:
        names = options.only or WITH_SESSIONS
        if options.sessions < 1 or not all(KINDS[name].reloads for name in names):
            parser.error("--sessions takes at least 1, and only servers that can reload")
        print("| server | event | reads that missed | lost | CPU time | longest read |\n|---|---|---|---|---|---|")
        return int(False in [restart_with_sessions(name, options.sessions, options.busy) for name in names])
    if options.uwsgi_starts:
        start_uwsgi(options.uwsgi_starts)
        return 0
    print("| server | start | reload | reload beside guests | recycling | stop and start |\n|---|---|---|---|---|---|")
    seen: set[str] = set()
    for name in options.only or KINDS:
        row = list(cells(KINDS[name], options.keys))
        print("|", " | ".join([name, *row]), "|", flush=True)
        seen.update(row)
    return int(not seen <= {CLEAN, ABSENT})


if __name__ == "__main__":
    sys.exit(main())
