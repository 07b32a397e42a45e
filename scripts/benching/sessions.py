"""The rows about a crash and a reload of gunicorn with a million sessions, beside a restart of Redis with the same."""

from __future__ import annotations

import contextlib
import pickle
import statistics
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from restarting import large
from restarting.web_servers import BATCH, GUNICORN, HOOKS
from rig import until
from rig.redis_server import RedisServer

from .measure import Row, Size
from .rivals import free_port, program

CPU_GOALS = {"kill": 4.5, "reload": 6.0}
READ_GOALS = {"kill": 2.0, "reload": 0.3}
GROWTH_GOAL = 1.5


def _outcomes(sessions: int, size: Size) -> dict[str, large.Outcome]:
    with large.filled(GUNICORN + HOOKS + "{site}:wsgi", sessions, size.calls(11, 0)) as server:
        found = {event: large.play(server, sessions, event) for event in large.EVENTS}
    for event, outcome in found.items():
        if outcome.missed or outcome.lost:
            raise RuntimeError(f"{event}: {outcome.missed} reads missed, and {outcome.lost} sessions are lost")
    return found


def _fill_redis(client: Any, sessions: int) -> None:
    """Put half of the sessions into Redis's base file and half into its log, as is usual between two rewrites."""
    from restarting.session_site import TTL_S, key_of, value_of

    for first in range(0, sessions, BATCH):
        with client.pipeline(transaction=False) as pipeline:
            for number in range(first, min(first + BATCH, sessions)):
                pipeline.set(key_of(number), pickle.dumps(value_of(number)), ex=TTL_S)
            pipeline.execute()
        if first <= sessions // 2 < first + BATCH:
            client.bgrewriteaof()
            until(lambda: not client.info("persistence")["aof_rewrite_in_progress"])
    until(lambda: not client.info("persistence")["aof_buffer_length"])  # during an fsync, Redis puts off its writes


def _restart_redis(sessions: int) -> tuple[float, float]:
    """Return the CPU time and the time from SIGKILL until Redis answers, as medians of three restarts."""
    import redis
    from redis.backoff import NoBackoff
    from redis.retry import Retry

    def is_loaded() -> bool:
        with contextlib.suppress(redis.RedisError):
            return bool(client.dbsize() == sessions)
        return False

    runs, port, options = [], free_port(), ("--appendonly", "yes", "--auto-aof-rewrite-percentage", "0")
    with (
        tempfile.TemporaryDirectory() as folder,
        contextlib.closing(RedisServer(port, Path(folder), *options, program=program("redis-server"))) as server,
        redis.Redis("127.0.0.1", port, retry=Retry(NoBackoff(), 0)) as client,
    ):
        _fill_redis(client, sessions)
        for _ in range(3):
            server.kill()
            began = time.monotonic()
            server.start()
            until(is_loaded, pause_s=0.02)
            used: Any = client.info("cpu")
            runs.append((used["used_cpu_user"] + used["used_cpu_sys"], time.monotonic() - began))
    cpu_s, restart_s = map(statistics.median, zip(*runs, strict=True))
    return cpu_s, restart_s


def sessions(size: Size) -> Iterator[Row]:
    """A false miss or a lost session fails the run."""
    few, many = size.calls(100_000, 100), size.calls(1_000_000, 1000)
    redis_cpu_s, redis_s = _restart_redis(many)
    small, big = _outcomes(few, size), _outcomes(many, size)
    for event in large.EVENTS:
        ours, tenth, name = big[event], small[event], f"sessions_{event}"
        yield Row(f"{name}_cpu", "s", ours.cpu_s, {"Redis": redis_cpu_s}, "Redis", CPU_GOALS[event])
        yield Row(
            f"{name}_read",
            "s",
            ours.longest_read_s,
            {"Redis": redis_s},
            "Redis",
            READ_GOALS[event],
            note=f"{ours.reads} reads, of which none missed",
        )
        yield Row(
            f"{name}_cpu_growth",
            "us",
            ours.cpu_s / many * 1e6,
            {"a tenth": tenth.cpu_s / few * 1e6},
            "a tenth",
            GROWTH_GOAL,
        )
        yield Row(
            f"{name}_memory_growth",
            "bytes",
            ours.peak_bytes / many,
            {"a tenth": tenth.peak_bytes / few},
            "a tenth",
            GROWTH_GOAL,
        )
