"""Finds the values that Flask-Caching stored before 0.3.0, when keys had no prefix.

A cache with a prefix falls back to the plain key, and deletes that value when it writes its own. Caches without a
prefix, such as that of Flask-Session, still use plain keys. Markers keep their values apart:

    name                  set before the first write without a prefix. True, by 0.3.0: younger values are not
                          Flask-Caching's. False, since 0.4.0: that holds only after OVERLAP_MS, because in a rolling
                          upgrade old workers go on writing. Until then it holds for each marked stem
    name, "", stem        set before the first such write of a key that begins so
    name, prefix          set by `clear`: older values no longer count for this prefix

If two stems have one hash, Flask-Caching misses an old worker's value. It never gets another cache's that way.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterable
from typing import Any

from .._base.warn_once import warn_once
from .._cache import integration_api as _integration_api
from .._cache.cache import Cache
from .._native import MISS, Hit
from .._peers.default import cache
from ._flask_keys import MARKERS, SEPARATOR

CLOCK_STEP_MS = 10  # the tolerance in comparing ages, because a local hit reads a coarse clock
# Ages are inexact by the time that they took to reach this worker. These two margins allow for that.
CLEAR_LAG_MS = 100  # a cleared value must never seem younger than the clear
STEM_LAG_MS = 2000  # the first value of a stem must never seem older than its marker
OVERLAP_MS = 24 * 3600 * 1000
STEM_BYTES = 8
STEMS = 1024
FLASK_PREFIX = "flask_cache_"  # Flask-Caching's default


class Unprefixed:
    """Reads and deletes the values that one cache has under keys without a prefix."""

    def __init__(self, values: Cache) -> None:
        self._values = values
        self._markers = cache(MARKERS, transactions=False)

    def note_plain_write(self, keys: Iterable[Any]) -> None:
        """Set the markers that say that these keys belong to a cache without a prefix.

        Call this method before each write without a prefix. It mostly costs only local hits.
        """
        first_write = self._markers.lookup(self._values.name)
        if first_write is None:
            self._markers.set(self._values.name, False, ttl=None)
        elif first_write.value or first_write.age_ms > 2 * OVERLAP_MS:
            return
        stems = {self._stem(key) for key in keys}
        if new := stems - self._markers.get_many(stems).keys():
            self._markers.set_many(dict.fromkeys(new, True), ttl=None)

    def _stem(self, key: Any) -> str:
        """Return the key of the marker for all keys that have the same first bytes as this one."""
        if isinstance(key, bytes):
            whole = key
        else:
            whole = str(key).encode(errors="surrogatepass")
        return f"{self._values.name}{SEPARATOR * 2}{zlib.crc32(whole[:STEM_BYTES]) % STEMS}"

    def warn_if_prefixed(self, keys: Iterable[Any]) -> None:
        """Warn if Flask-Caching has one of these keys under its default prefix.

        Call this method when a delete without a prefix has found nothing. Before 0.3.0 that delete would have worked.
        """
        if _integration_api.peek_many(self._values, [with_prefix(FLASK_PREFIX, key) for key in keys if _is_plain(key)]):
            warn_once(
                "PeerageCache() found nothing to delete, but Flask-Caching has that key. To share its values, "
                f'use PeerageCache(key_prefix="{FLASK_PREFIX}")'
            )

    def close(self, prefix: str) -> None:
        """Record that this prefix was cleared, so that older values without a prefix no longer count for it."""
        self._markers.set(self._closed(prefix), True, ttl=None)

    def _closed(self, prefix: str) -> str:
        return f"{self._values.name}{SEPARATOR}{prefix}"

    def lookup(self, prefix: str, key: Any) -> Hit | None:
        """Return the value from before 0.3.0 that counts for this prefix and key, or None."""
        if not _is_plain(key):
            return None
        hit: Hit = _integration_api.peek(self._values, key)
        if hit is MISS:
            _integration_api.exempt_misses(self._values, 1)
            return None
        clear = self._markers.lookup(self._closed(prefix))
        is_cleared = clear is not None and hit.age_ms + CLEAR_LAG_MS > clear.age_ms
        if is_cleared or self._is_of_plain_cache(key, hit):
            return None
        return hit

    def _is_of_plain_cache(self, key: Any, hit: Hit) -> bool:
        first = self._markers.lookup(self._values.name)
        if first is not None and first.age_ms - hit.age_ms >= (-CLOCK_STEP_MS if first.value else OVERLAP_MS):
            return True
        stem = self._markers.lookup(self._stem(key))
        return stem is not None and stem.age_ms - hit.age_ms >= -STEM_LAG_MS

    def get_many(self, prefix: str, keys: Iterable[Any]) -> dict[Any, Any]:
        plain = [key for key in keys if _is_plain(key)]
        if len(plain) > 1:  # usually none exists, which one request to each owner shows
            plain = list(_integration_api.peek_many(self._values, plain))
        return {key: hit.value for key in plain if (hit := self.lookup(prefix, key))}

    def delete(self, prefix: str, keys: Iterable[Any]) -> bool:
        """Delete the values from before 0.3.0 of these keys, and return whether there was any."""
        found = self.get_many(prefix, keys)
        return bool(found) and self._values.delete_many(found).existed


def with_prefix(prefix: str, key: Any) -> Any:
    if not prefix:
        return key
    if isinstance(key, bytes):
        return f"{prefix}{SEPARATOR}".encode() + key
    return f"{prefix}{SEPARATOR}{key}"


def _is_plain(key: Any) -> bool:
    if isinstance(key, bytes):
        return bool(key) and SEPARATOR.encode() not in key
    return isinstance(key, str) and bool(key) and SEPARATOR not in key
