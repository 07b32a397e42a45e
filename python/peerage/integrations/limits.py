"""For `limits`, and so for slowapi and Flask-Limiter. Once it is imported, they know the storage `peerage://`:

    import peerage.integrations.limits
    from flask import Flask
    from flask_limiter import Limiter
    from flask_limiter.util import get_remote_address

    app = Flask(__name__)
    limiter = Limiter(get_remote_address, app=app, storage_uri="peerage://", default_limits=["100/minute"])

A limit then holds for all workers together. In a partition, each side counts alone.
"""

from __future__ import annotations

import math
import time
from typing import NoReturn

from limits.errors import ConfigurationError
from limits.storage import SlidingWindowCounterSupport, Storage
from limits.storage.base import TimestampedSlidingWindow

from .._cache.integration_api import never_with_copies
from .._native import Error
from .._peers.default import cache
from .._base.suggestions import with_suggestion


class PeerageStorage(Storage, SlidingWindowCounterSupport, TimestampedSlidingWindow):
    """Counts in a cache that all workers share. Each hit asks the worker that owns the key. It has the strategies
    `fixed-window` and `sliding-window-counter`."""

    STORAGE_SCHEME = ["peerage"]

    def __init__(self, uri: str | None = None, wrap_exceptions: bool = False, **options: float | str | bool) -> None:
        if uri not in (None, "peerage://") or options:
            # The address and the options' values may hold the password of a former storage, so neither is shown.
            wrong = [f"the option {with_suggestion(name, ['wrap_exceptions'])}" for name in options]
            wrong += [] if uri in (None, "peerage://") else ["another URI"]
            raise ConfigurationError(
                f"the storage is 'peerage://' without options, but got {', '.join(wrong)}. Remove that; the settings "
                "of peerage are in the environment")
        super().__init__(uri, wrap_exceptions)
        self._cache = never_with_copies(cache("limits", copies=False, transactions=False))

    @property
    def base_exceptions(self) -> type[Exception]:
        return Error

    @property
    def acquire_entry(self) -> NoReturn:
        """`limits` looks for this method when it gets the strategy. So the error comes at the start."""
        raise NotImplementedError(
            "peerage:// has no 'moving-window', which needs the time of each hit. Use 'sliding-window-counter'")

    def incr(self, key: str, expiry: int, amount: int = 1) -> int:
        return self._cache.incr(key, amount, initial=0, ttl=expiry)

    def get(self, key: str) -> int:
        return int(self._cache.get(key, 0))

    def get_expiry(self, key: str) -> float:
        hit = self._cache.lookup(key)
        return time.time() + (hit.ttl_ms or 0) / 1000 if hit else time.time()

    def clear(self, key: str) -> None:
        self._cache.delete(key)

    def reset(self) -> None:
        self._cache.clear()

    def check(self) -> bool:
        return True

    # -- the sliding window: the hits of this window, and a part of the last window's hits ----------------------------

    def acquire_sliding_window_entry(self, key: str, limit: int, expiry: int, amount: int = 1) -> bool:
        name = self.sliding_window_keys(key, expiry, time.time())[1]
        last, last_ends_in, present, _ = self.get_sliding_window(key, expiry)
        covered = last * last_ends_in / expiry
        if math.floor(covered + present) + amount > limit:
            return False
        if math.floor(covered + self.incr(name, 2 * expiry, amount)) <= limit:
            return True
        self._cache.decr(name, amount, initial=0, ttl=2 * expiry)       # others were faster
        return False

    def get_sliding_window(self, key: str, expiry: int) -> tuple[int, float, int, float]:
        now = time.time()
        names = self.sliding_window_keys(key, expiry, now)
        found = self._cache.get_many(names)
        last, present = (found.get(name, 0) for name in names)
        ends_in = expiry - now % expiry
        return last, ends_in if last else 0.0, present, ends_in + expiry

    def clear_sliding_window(self, key: str, expiry: int) -> None:
        self._cache.delete_many(self.sliding_window_keys(key, expiry, time.time()))
