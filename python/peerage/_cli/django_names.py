"""Renames the Redis values that release f43e0bc stored under a Django LOCATION with a password, to drop the password.

The encryption of a value authenticates its Redis name, so each value is sealed again under the new name. The old name
is deleted in the same step, because a second migration must not bring back a session that has ended since the first.
"""

from __future__ import annotations

import collections
import re
from typing import Any
from urllib.parse import unquote

from .. import _native
from .._adapters.django.location import without_password
from .._cache.listing.glob import escape
from .._keys.key_values import escaped

DJANGO = b"(django."
# See "In Redis" in docs/dev/PROTOCOL.md.
TAGGED = b"\2"
ID_BYTES = 16

# This Lua script moves one value to its new name, unless a read would find it outdated
# (native/shell/redis/redis_scripts.h). ARGV holds the old value, the new value, its mark id, and the old cache's tag.
# The value keeps its mark id, so that a clear under the new name also applies to it.
MOVE = """
local old, new, gone, marks, epoch, written = unpack(KEYS)
if redis.call('GET', old) ~= ARGV[1] then return end
local left, at = redis.call('PTTL', old), redis.call('ZSCORE', written, old)
local mark = redis.call('HGET', marks, ARGV[4]) or ''
local function lead(at)
  return (tonumber(mark:sub(at, at + 7), 16) or 0) - (tonumber(ARGV[3]:sub(at, at + 7), 16) or 0)
end
local is_outdated = left <= 0 or redis.call('EXISTS', new, gone) > 0 or lead(1) > 0 or lead(1) == 0 and lead(9) > 0
if not is_outdated then
    local epoch_at, cursor = unpack(redis.call('HMGET', epoch, 'at', 'cursor'))
    if not cursor or tonumber(at or 0) >= tonumber(epoch_at or 0) then
        redis.call('SET', new, ARGV[2], 'PX', left)
        if at then redis.call('ZADD', written, at, new) end
    end
end
redis.call('DEL', old)
"""


class DjangoNames:
    """Renames the Redis values of Django caches whose name contains a password."""

    def __init__(self, client: Any, prefix: str, label: str, secret: str) -> None:
        self._client = client
        self._prefix = prefix
        self._label = label
        self._secret = secret
        self._values = self._name("value") + b":"
        names = client.scan_iter(escape((self._values + DJANGO).decode()) + "*", 1000)
        caches = {self._split(name)[0] for name in names}
        self._renamed = {old: new for old in caches if (new := _present_name(old)) != old}
        self._sources = collections.Counter(self._renamed.values())

    def _name(self, kind: str) -> bytes:
        """Return the Redis name or name prefix for one kind of this fleet's data, such as "marks"."""
        return f"{self._prefix}:{kind}:{self._label}".encode()

    def _split(self, name: bytes) -> tuple[bytes, bytes]:
        """Split the Redis name of a value into its cache and the rest of its key."""
        key = name.removeprefix(self._values)
        cache = re.split(b"[:=/]", key, maxsplit=1)[0]
        return cache, key.removeprefix(cache)

    def move(self, name: bytes, stored: bytes, dry_run: bool) -> str | None:
        """Move one value to its new name, and return its outcome, or None if it needs no new name."""
        cache, rest = self._split(name)
        if cache not in self._renamed:
            return None
        if self._sources[self._renamed[cache]] > 1:
            return "ambiguous"
        if not rest.startswith(b"="):
            return "hashed"
        tags = b""
        if stored.startswith(TAGGED):
            tags = stored[: 2 + ID_BYTES * (1 + int.from_bytes(stored[1:2], "big"))]
        clear = _native.unseal(self._secret, name, stored.removeprefix(tags))
        if clear is None:
            return "unreadable"
        if not dry_run:
            key = self._renamed[cache] + rest
            new = self._values + key
            names = [name, new, self._name("gone") + b":" + key, *map(self._name, ("marks", "epoch", "written"))]
            self._client.eval(
                MOVE,
                len(names),
                *names,
                stored,
                tags + _native.seal(self._secret, new, clear),
                tags[2 : 2 + ID_BYTES],
                f"{_native.channel_hash(self._label, cache):016x}",
            )
        return "migrated"


def _present_name(cache: bytes) -> bytes:
    """Return the name that this release gives to a Django cache: the stored name without the password."""
    location = unquote(cache.removeprefix(DJANGO))
    public = without_password(location)
    if public == location:
        return cache
    return DJANGO + escaped(public)
