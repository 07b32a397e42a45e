"""For dogpile.cache. The backend `peerage` is known as soon as both are installed:

    from dogpile.cache import make_region

    region = make_region().configure("peerage", expiration_time=60)

    @region.cache_on_arguments()
    def report(user_id): ...

All workers share the region, and one of them makes a value while the others wait.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from dogpile.cache.api import NO_VALUE, BytesBackend, CacheMutex, SerializedReturnType

from .._native import UnreachableError
from .._cache.cache import Cache
from .._peers.default import cache
from .._cache import integration_api as _integration_api
from .._base.suggestions import warn_of_misspelt
from .._values import old_pickles

PAUSE_S, PAUSE_MAX_S = 0.002, 0.1
ARGUMENTS = "name", "ttl", "lock_timeout"


class PeerageBackend(BytesBackend):
    """A backend whose regions all workers share. Its `arguments`:

    - `name` keeps two regions apart. The default is "dogpile".
    - `ttl`: after this time a value is removed. It should be longer than the region's `expiration_time`, after
      which dogpile still returns the old value while a new one is made. By default values stay while there is room.
    - `lock_timeout`: how long others wait for a worker that makes a value. The default is 10 s."""

    deserializer = staticmethod(old_pickles.load_any)

    def __init__(self, arguments: Mapping[str, Any]) -> None:
        warn_of_misspelt("PeerageBackend", arguments, ARGUMENTS)
        name = arguments.get("name", "dogpile")
        # Values are read much more often than written, so each worker may keep copies. A lock lives for one write.
        self._cache = cache(name, transactions=False, ttl=arguments.get("ttl"))
        locks = cache(f"{name} locks", copies=False, transactions=False, ttl=arguments.get("lock_timeout", "10s"))
        self._locks = _integration_api.never_with_copies(locks)

    def has_lock_timeout(self) -> bool:
        return True

    def get_mutex(self, key: str) -> Mutex:
        return Mutex(self._locks, key)

    def get_serialized(self, key: str) -> SerializedReturnType:
        found: SerializedReturnType = self._cache.get(key, NO_VALUE)
        return found

    def get_serialized_multi(self, keys: Iterable[str]) -> Sequence[SerializedReturnType]:
        keys = list(keys)
        found = self._cache.get_many(keys)
        return [found.get(key, NO_VALUE) for key in keys]

    def set_serialized(self, key: str, value: bytes) -> None:
        _integration_api.set_one(self._cache, key, value)

    def set_serialized_multi(self, mapping: Mapping[str, bytes]) -> None:
        _integration_api.set_many(self._cache, mapping)

    def delete(self, key: str) -> None:
        self._cache.delete(key)

    def delete_multi(self, keys: Iterable[str]) -> None:
        self._cache.delete_many(keys)


class Mutex(CacheMutex):
    """Lets one worker make a value. An entry of the cache may end early, so it is no lock for anything else: here
    the worst case is that a value is made twice."""

    def __init__(self, locks: Cache, key: str) -> None:
        self._locks, self._key = locks, key

    def acquire(self, wait: bool = True) -> bool:
        pause = PAUSE_S
        while not self._add():
            if not wait:
                return False
            time.sleep(pause)
            pause = min(2 * pause, PAUSE_MAX_S)
        return True

    def _add(self) -> bool:
        try:
            return self._locks.add(self._key, True)
        except UnreachableError:
            return True         # rather make a value twice than fail a request

    def release(self) -> None:
        self._locks.delete(self._key)

    def locked(self) -> bool:
        return self._locks.lookup(self._key) is not None
