"""Records how long a function's latest timed calls took to build keys and to copy results.

The binding times what it does itself (native/binding/timings.h). Python times the rest: a list of ids, and a hit that
needs a session or an awaited `vary`. The binding's methods are called through its class, because an attribute of the
application's function may have the same name.
"""

from __future__ import annotations

from collections import deque

from .._native import CachedFunction

TIMINGS_KEPT = 32


class Timings:
    """Holds timings in seconds per key. Python's part of a call is timed while `hits_left` is not 0."""

    def __init__(self, function: object) -> None:
        self.hits_left = 0
        self._native = None
        if type(function) is CachedFunction:
            self._native = function
        self._keys: deque[float] = deque(maxlen=TIMINGS_KEPT)
        self._copies: deque[float] = deque(maxlen=TIMINGS_KEPT)

    def time_hits(self, count: int) -> None:
        """Time the next calls until `count` of them have had a hit."""
        self.hits_left = max(self.hits_left, count)
        if self._native is not None:
            CachedFunction.time_hits(self._native, count)

    def add_keys(self, seconds: float, keys: int) -> None:
        """Note how long the keys of a call took."""
        if keys:
            self._keys.append(seconds / keys)

    def add_copies(self, seconds: float, hits: int) -> None:
        """Note how long the lookups of a call took, with the copies of its hits."""
        if hits:
            self._copies.append(seconds / hits)
            self.hits_left = max(self.hits_left - 1, 0)

    def read(self) -> tuple[list[float], list[float]]:
        """Return the timings of building keys and the timings of copying results, in seconds."""
        if self._native is not None:
            keys, copies = CachedFunction.timings(self._native)
        else:
            keys, copies = [], []
        return keys + list(self._keys), copies + list(self._copies)
