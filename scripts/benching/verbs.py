"""Rows about every verb of Django's cache, beside the backends for Redis, and about writing for a long time."""

from __future__ import annotations

import contextlib
import json
import statistics
import tempfile
import time
from collections.abc import Iterator
from typing import Any

from . import django_backends, rivals
from .measure import Row, Size, private_dirty
from .nodes import SETTLED_S, Process, close_all, defaults, join
from .owner import _native

WORKERS = 4, 16, 40
# The highest ratio with so many workers: to django-vcache with 4, and else to django-redis.
LIMITS = {
    "get": (0.4, 0.75, 0.75),
    "get_miss": (None, None, None),
    "set": (1.1, 1.2, 1.2),
    "add": (1.1, 2.5, 2.5),
    "incr": (1.1, 1.7, 1.7),
    "touch": (None, None, None),
    "delete": (1.1, 3.0, 3.0),
    "delete_miss": (1.1, 3.0, 3.0),
    "get_many": (None, None, None),
    "get_many_miss": (None, None, None),
    "set_many": (1.6, 1.4, 1.4),
    "delete_many": (None, None, None),
    "delete_many_miss": (2.6, 6.0, 6.0),
}
# Reads come from a neighbour's memory, so they must beat the rival that is fastest at each, with any number of workers.
# None stands for the rival that turns out to be fastest.
READ_LIMITS = {
    "get": ("diskcache", (0.5, 0.6, 0.6)),
    "get_many": ("django-vcache", (0.7, 0.7, 0.7)),
    "get_miss": (None, (0.6, 0.6, 0.6)),
    "get_many_miss": (None, (0.5, 0.7, 0.7)),
    "add_existing": (None, (0.3, 0.3, 0.3)),
}
WINDOW_STATS = "hits_window", "misses_window", "adds_window"
SOAK_STEPS = 30
DISK = "/var/tmp"  # /tmp may be memory


def state_dir() -> tempfile.TemporaryDirectory[str]:
    return tempfile.TemporaryDirectory(prefix="peerage-bench-", dir=DISK)


@contextlib.contextmanager
def fleet(size: Size, callers: list[str], workers: int, **settings: str) -> Iterator[list[Process]]:
    """Yields the callers of a settled fleet, each running the named module. The other workers only answer. Unless the
    `settings` say otherwise, the fleet has a journal, and Django has only our backend."""
    with state_dir() as folder:
        environment = {**defaults(workers), "PEER_STATE_DIR": folder, "CACHES": caches({}), **settings}
        processes = join([Process(environment, module) for module in callers + ["nodes"] * (workers - len(callers))])
        try:
            time.sleep(size.calls(SETTLED_S, 0))
            await_journal_state(processes, int(settings.get("PEER_JOURNAL") != "false"))
            yield processes[: len(callers)]
        finally:
            close_all(processes)


def caches(others: dict[str, dict[str, Any]]) -> str:
    return json.dumps({"ours": django_backends.setting("ours"), **others})


def await_journal_state(processes: list[Process], wanted: int) -> None:
    until = time.monotonic() + 60
    while (states := {process("stats")["journal_state"] for process in processes}) != {wanted}:
        if time.monotonic() > until:
            raise RuntimeError(f"journal_state is {states}, not {wanted}")
        time.sleep(0.1)


def floor_command(workers: int) -> list[str]:
    return [_native("bench_hops"), str(workers), DISK]


def verbs(size: Size, workers: int) -> Iterator[Row]:
    names, note = django_backends.installed_rivals(), django_backends.versions()
    floor = floor_command(workers)
    rival = "django-vcache" if workers == WORKERS[0] else "django-redis"
    with (
        contextlib.closing(rivals.Redis()) as redis,
        fleet(
            size, ["verbs_node"], workers, CACHES=caches({who: django_backends.setting(who, redis) for who in names})
        ) as (caller,),
    ):
        for prefix in "", "a":
            for verb, limits in LIMITS.items():
                timed = caller("time_verb", verb, prefix == "a", size.calls(31, 1), None if prefix else floor)
                medians = {who: statistics.median(means) for who, means in timed.items()}
                against, goal = (rival, limits[WORKERS.index(workers)]) if rival in names else ("django-redis", None)
                ours = medians.pop("ours")
                yield Row(f"verbs_{workers}_{prefix}{verb}", "us", ours, medians, against, goal, note=note)
                note = ""


def neighbour_reads(size: Size, workers: int) -> Iterator[Row]:
    """Compare the calls that windows answer with their fastest rivals. The note says how many keys they answered."""
    names = django_backends.installed_rivals()
    with (
        contextlib.closing(rivals.Redis()) as redis,
        fleet(
            size, ["verbs_node"], workers, CACHES=caches({who: django_backends.setting(who, redis) for who in names})
        ) as (caller,),
    ):
        for verb, (named, limits) in READ_LIMITS.items():
            before = caller("stats")
            timed = caller("time_verb", verb, False, size.calls(31, 1))
            after = caller("stats")
            in_windows, requests = (
                sum(after[name] - before[name] for name in stats) for stats in (WINDOW_STATS, ["requests_sent"])
            )
            medians = {who: statistics.median(means) for who, means in timed.items()}
            rival = named or min(names, key=medians.__getitem__)
            against, goal = (rival, limits[WORKERS.index(workers)]) if rival in names else ("django-redis", None)
            yield Row(
                f"neighbour_reads_{workers}_{verb}",
                "us",
                medians.pop("ours"),
                medians,
                against,
                goal,
                note=f"windows answered {in_windows} keys, and lookups sent {requests} requests",
            )


def write_soak(size: Size) -> Iterator[Row]:
    """Four workers write new keys at full speed, far more than they have room for."""
    import django  # noqa: F401 (if it is missing, nothing starts)

    rates, grown = [], []
    with fleet(size, ["verbs_node"] * 4, 4) as writers:
        before = {writer.pid: private_dirty(writer.pid) for writer in writers}
        bound = writers[0]("stats")["cache_bytes_max"] / 2**20
        for _ in range(size.calls(SOAK_STEPS, 5)):
            for writer in writers:
                writer.begin("write_new_keys", size.calls(size.soak_s, 1) / SOAK_STEPS)
            rates.append(sum(writer.answer() for writer in writers))
            grown.append(max(private_dirty(pid) - was for pid, was in before.items()) / 2**20)
    fifth = len(rates) // 5
    first, *later = (statistics.median(rates[at : at + fifth]) for at in range(0, len(rates), fifth))
    yield Row(
        "write_soak_rate",
        "writes/s",
        min(later),
        {"the first minute": first},
        "the first minute",
        1.1,
        ratio_is=first / min(later),
        note="step by step: " + " ".join(f"{rate:.0f}" for rate in rates),
    )
    yield Row(
        "write_soak_memory",
        "MiB",
        max(grown),
        {"PEER_CACHE_BYTES": bound},
        "PEER_CACHE_BYTES",
        1.25,
        note="step by step: " + " ".join(f"{mib:.0f}" for mib in grown),
    )
