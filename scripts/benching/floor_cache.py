"""The floor of the Django application: a cache that only makes the round trips which two replicas need.

Each worker keeps all values for itself. A call that another worker would answer exchanges a few bytes with one of the
servers in LOCATION (native/bench/bench_bare.c). There is no shared store, no journal and no expiry."""

from __future__ import annotations

import itertools
import pickle
import random
import socket
from typing import Any

from django.core.cache.backends.base import BaseCache

HERE = 0


class FloorCache(BaseCache):
    def __init__(self, ports: list[int], params: dict[str, Any]) -> None:
        super().__init__(params)
        self._values: dict[str, bytes] = {}
        self._replicas = itertools.cycle(itertools.permutations(range(len(ports)), 2))  # owner and backup
        self._workers = [socket.socket(socket.AF_UNIX) for _ in ports]
        for worker, port in zip(self._workers, random.sample(ports, len(ports)), strict=True):
            worker.connect(f"\0peerage bare {port}")

    def _ask(self, *workers: int) -> None:
        for worker in workers:
            if worker != HERE:
                self._workers[worker].send(b"*")
                if not self._workers[worker].recv(256):
                    raise EOFError("the bare server has gone")

    def get(self, key: Any, default: Any = None, version: int | None = None) -> Any:
        owner, backup = next(self._replicas)
        if HERE not in (owner, backup):
            self._ask(owner)
        found = self._values.get(self.make_key(key, version))
        return default if found is None else pickle.loads(found)

    def set(self, key: Any, value: Any, timeout: Any = None, version: int | None = None) -> None:
        self._values[self.make_key(key, version)] = pickle.dumps(value)
        self._ask(*next(self._replicas))

    def add(self, key: Any, value: Any, timeout: Any = None, version: int | None = None) -> bool:
        """Only the owner may say that there is a value."""
        self._ask(next(self._replicas)[0])
        new = pickle.dumps(value)
        return self._values.setdefault(self.make_key(key, version), new) is new

    def incr(self, key: Any, delta: int = 1, version: int | None = None) -> int:
        name = self.make_key(key, version)
        total: int = pickle.loads(self._values[name]) + delta
        self._values[name] = pickle.dumps(total)
        self._ask(*next(self._replicas))
        return total
