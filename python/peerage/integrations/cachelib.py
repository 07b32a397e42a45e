"""For Flask-Caching, and everything else that takes a cache of cachelib:

    from flask import Flask
    from flask_caching import Cache

    app = Flask(__name__)
    cache = Cache(app, config={"CACHE_TYPE": "peerage.integrations.cachelib.PeerageCache"})

All workers then share what `cache` holds.
"""

from __future__ import annotations

from datetime import timedelta
from typing import Any

from cachelib import BaseCache

from ..default import cache
from ..errors import log_too_big
from . import _sets

# Seconds, and 0 for ever; None: the default_timeout.
Timeout = int | timedelta | None


class PeerageCache(BaseCache):
    """A cache of cachelib that all workers share. `name` keeps two caches apart. Values may be of any class, as in
    cachelib's own caches, so they travel as pickles: all workers must trust each other.

    Only two workers keep a value, and the others ask them. So everybody sees a `set` at once."""

    def __init__(
        self, default_timeout: int | timedelta = 300, ignore_delete_many_errors: bool = True, name: str = "cachelib"
    ) -> None:
        super().__init__(default_timeout, ignore_delete_many_errors)
        self._cache = cache(name, copies=False, pickle=True)

    def _ttl(self, timeout: Timeout) -> int | None:
        return self._normalize_timeout(timeout) or None

    def get(self, key: str) -> Any:
        return self._cache.get(key)

    def get_many(self, *keys: str) -> list[Any]:
        found = self._cache.get_many(keys)
        return [found.get(key) for key in keys]

    def has(self, key: str) -> bool:
        return self._cache.lookup(key) is not None

    def set(self, key: str, value: Any, timeout: Timeout = None) -> bool:
        return _sets.set_one(self._cache, key, value, self._ttl(timeout))

    def set_many(self, mapping: dict[str, Any], timeout: Timeout = None) -> list[Any]:
        too_big = _sets.set_many(self._cache, mapping, self._ttl(timeout))
        return [key for key in mapping if key not in too_big]

    def add(self, key: str, value: Any, timeout: Timeout = None) -> bool:
        with log_too_big(key):
            return self._cache.add(key, value, ttl=self._ttl(timeout))
        return False

    def delete(self, key: str) -> bool:
        return self._cache.delete(key).existed

    def delete_many(self, *keys: str) -> list[Any]:
        self._cache.delete_many(keys)
        return list(keys)

    def clear(self) -> bool:
        self._cache.clear()
        return True

    def inc(self, key: str, delta: int = 1) -> int:
        return self._cache.incr(key, delta, initial=0, ttl=self._ttl(None))

    def dec(self, key: str, delta: int = 1) -> int:
        return self.inc(key, -delta)
