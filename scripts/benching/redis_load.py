"""Rows about what idle workers cost their Redis, and what an unusable one costs them."""

from __future__ import annotations

import contextlib
import ctypes
import time
from collections.abc import Iterator

from . import rivals
from .measure import Row, Size, cpu_us
from .nodes import Process, close_all, join, settings, start_fleet

WORKERS = 4
FILL = "for i = ARGV[1], ARGV[1] + 999 do redis.call('SET', 'key ' .. i, '') end"


def idle_redis(size: Size) -> Iterator[Row]:
    """The CPU time of two servers, side by side, each with its own idle fleet."""
    many, seconds = (10_000, 1) if size.quick else (1_000_000, 40)
    with contextlib.ExitStack() as stack:
        servers = [stack.enter_context(contextlib.closing(rivals.Redis())) for _ in range(2)]
        for server, keys in zip(servers, (many, 1000), strict=True):
            with server.client() as client:
                for first in range(0, keys, 1000):
                    client.eval(FILL, 0, first)
            environment = settings() | {"REDIS_URL": f"redis://127.0.0.1:{server.port}"}
            stack.callback(close_all, start_fleet(WORKERS, environment))
        time.sleep(seconds / 4)
        before = [cpu_us(server.pid) for server in servers]
        time.sleep(seconds)
        spent_us = [cpu_us(server.pid) - earlier for server, earlier in zip(servers, before, strict=True)]
    large, small = (100 * us / (seconds * 1e6) for us in spent_us)
    yield Row(
        "idle_redis",
        "% of a core",
        large,
        {"1,000 keys": small},
        "1,000 keys",
        1.25,
        note=f"Redis with {many:,} keys and {WORKERS} idle workers, its own timers included",
    )


def unusable_redis(size: Size) -> Iterator[Row]:
    """The CPU time of three idle workers, side by side, whose Redis is down or not trusted."""
    seconds = 1 if size.quick else 30
    with contextlib.ExitStack() as stack:
        untrusted, down = stack.enter_context(contextlib.closing(rivals.Redis())).tls_port, rivals.free_port()
        clocks = []
        for url in f"redis://127.0.0.1:{down}", f"rediss://127.0.0.1:{down}", f"rediss://127.0.0.1:{untrusted}":
            environment = settings()  # a worker without Redis and without a peer would not start
            pair = join([Process(environment), Process(environment | {"REDIS_URL": url})])
            stack.callback(close_all, pair)
            clocks.append(_cpu_clock(pair[1].pid))
        time.sleep(seconds / 4)
        before = [time.clock_gettime(clock) for clock in clocks]
        time.sleep(seconds)
        plain, *shares = (
            100 * (time.clock_gettime(clock) - earlier) / seconds for clock, earlier in zip(clocks, before, strict=True)
        )
    for case, share in zip(("down", "untrusted"), shares, strict=True):
        yield Row(
            f"unusable_redis_{case}",
            "% of a core",
            share,
            {"redis:// down": plain},
            "redis:// down",
            2,
            note=f"an idle worker whose rediss:// server is {case}",
        )


def _cpu_clock(pid: int) -> int:
    """Unlike `cpu_us`, it also counts threads that have ended."""
    clock = ctypes.c_int()
    if error := ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)):
        raise OSError(error, "clock_getcpuclockid")
    return clock.value
