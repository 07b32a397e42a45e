"""Values that Flask-Caching stored before 0.3.0, when keys had no prefix.

A cache with a prefix falls back to the plain key, and deletes that value when it writes its own. Caches without a
prefix, such as that of Flask-Session, still use plain keys. Two kinds of markers keep their values apart:

    name                  set before the first write without a prefix: younger values are not Flask-Caching's
    name, prefix          set by `clear`: this prefix has no older values any more
"""

from __future__ import annotations

import copy
from collections.abc import Iterable
from typing import Any

from .._native import MISS, Hit
from ..asking import get_many, lookup
from ..cache import Cache
from ..default import cache
from ..usage import Usage

SEPARATOR = "\x1f"      # between prefix and key, so that no plain key names a value that has a prefix
CLOCK_STEP_MS = 10      # a local hit reads a coarse clock


class Unprefixed:
    """The values with plain keys in one cache."""

    def __init__(self, values: Cache) -> None:
        self._values, self._markers = values, cache("cachelib-upgrade")
        self._terms = copy.copy(values._terms)
        self._terms.usage = Usage(values._names)        # these lookups are not the application's misses

    def note_plain_write(self) -> None:
        """Call it before each write without a prefix. It is a local hit."""
        if not self._markers.get(self._values.name):
            self._markers.set(self._values.name, True, ttl=None)

    def close(self, prefix: str) -> None:
        self._markers.set(self._closed(prefix), True, ttl=None)

    def _closed(self, prefix: str) -> str:
        return f"{self._values.name}{SEPARATOR}{prefix}"

    def lookup(self, prefix: str, key: Any) -> Hit | None:
        """The older value that counts for this prefix."""
        if not _is_plain(key):
            return None
        hit: Hit = lookup(self._values._node, self._terms, *self._terms.names.place(key, None))
        if hit is MISS or self._markers.get(self._closed(prefix)):
            return None
        first_write = self._markers.lookup(self._values.name)
        return hit if first_write is None or hit.age_ms > first_write.age_ms + CLOCK_STEP_MS else None

    def get_many(self, prefix: str, keys: Iterable[Any]) -> dict[Any, Any]:
        plain = [key for key in keys if _is_plain(key)]
        if len(plain) > 1:      # mostly there is none, which one request to each owner shows
            plain = list(get_many(self._values._node, self._terms, plain, self._terms.names.places(plain, None)))
        return {key: hit.value for key in plain if (hit := self.lookup(prefix, key))}

    def delete(self, prefix: str, keys: Iterable[Any]) -> bool:
        """Did one of them have an older value?"""
        found = self.get_many(prefix, keys)
        return bool(found) and self._values.delete_many(found).existed


def _is_plain(key: Any) -> bool:
    if isinstance(key, bytes):
        return bool(key) and SEPARATOR.encode() not in key
    return isinstance(key, str) and bool(key) and SEPARATOR not in key
