"""A row about the load that workers put on their Redis."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator

from . import rivals
from .measure import Row, Size, cpu_us
from .nodes import close_all, settings, start_fleet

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
    yield Row("idle_redis", "% of a core", large, {"1,000 keys": small}, "1,000 keys", 1.25,
              note=f"Redis with {many:,} keys and {WORKERS} idle workers, its own timers included")  # fmt: skip
