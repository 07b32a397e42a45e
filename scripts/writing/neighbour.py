"""Simulates another user of the same Redis, which keeps that server's memory full."""

from __future__ import annotations

import contextlib
import random
import threading

from rig.redis_server import RedisServer

POLICIES = ("noeviction", "volatile-lru", "allkeys-lru")
MEMORY_KIB = 6 * 1024
# SETRANGE takes the memory without sending it, or writing it to the server's log.
FILL = "redis.call('SETRANGE', KEYS[1], ARGV[1] * 1024, 'x') redis.call('PEXPIRE', KEYS[1], ARGV[2])"


class Neighbour:
    """A thread that keeps writing large keys to Redis.

    Under noeviction these keys expire, so the server is full and has room by turns. Under the other policies they push
    out idle keys all the time, and now and then nearly all keys.
    """

    def __init__(self, redis: RedisServer, seed: int) -> None:
        self._redis, self._random, self._over = redis, random.Random(seed), threading.Event()
        self._thread = threading.Thread(target=self._work)
        self._thread.start()

    def _work(self) -> None:
        while not self._over.wait(0.1):
            kib = MEMORY_KIB if self._random.random() < 0.004 else self._random.randrange(16, 128)
            name, ttl_ms = f"neighbour:{self._random.random()}", self._random.randrange(1, 20_000)
            with contextlib.suppress(OSError, RuntimeError):  # the server is down, or full
                self._redis("EVAL", FILL, 1, name, kib, ttl_ms)

    def close(self) -> None:
        self._over.set()
        self._thread.join()
