"""Rewrites the Redis values of release 12028b4, in place, to the format that f43e0bc and later releases read.

Both formats have the same Redis names, and the same 16 bytes in front of a value. 12028b4 differs in three ways: it
sealed (encrypted) values only with PEER_ENCRYPTION, its seal also covered a version byte in front of the name, and
value type 2 was JSON.
"""

from __future__ import annotations

import collections
import json
import re
from collections.abc import Mapping
from typing import Any

from .. import _native
from .._config import settings
from .._coordination.redis_url import RedisUrl
from .django_names import DjangoNames

HEAD_BYTES = 16
VERSION = b"\1"
JSON = 2
ERROR = 4
UNSEALED = re.compile(rb"\x01[\0-\4]\0\0.{12}", re.DOTALL)

# Maps each outcome of a value's migration to the words that follow "N values" in the summary.
OUTCOMES = {
    "migrated": "migrated",
    "current": "need no migration",
    "unsealed": "are not sealed, so anybody with access to Redis may have written them; --trust-unsealed migrates them",
    "unreadable": "do not open with this PEER_SECRET, or are damaged",
    "hashed": "have a Django key above 1,024 bytes, whose hash can't be renamed",
    "ambiguous": "belong to Django LOCATIONs that differ only in their login, and would be mixed",
}

# This Lua script replaces a value and keeps its expiry. It skips a value that has changed or expired meanwhile.
REPLACE = """
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
local left = redis.call('PTTL', KEYS[1])
redis.call('SET', KEYS[1], ARGV[2])
if left >= 0 then redis.call('PEXPIRE', KEYS[1], left) end
return 1
"""


def migrate(given: Mapping[str, Any], *, trust_unsealed: bool, dry_run: bool) -> dict[str, int]:
    """Convert the fleet's values in Redis, and return how many had each of the OUTCOMES.

    `given` holds the checked settings. Running the migration again is safe.
    """
    url = settings.show(given.get("redis_url"))
    secret = settings.show(given.get("secret"))
    if not secret:
        raise _native.SettingError("PEER_SECRET is not set; set it to the workers' secret")
    if not url:
        raise _native.SettingError("REDIS_URL is not set; set it to the URL of the Redis that has the values")
    try:
        import redis
    except ImportError:
        raise _native.SettingError("migrate needs the Redis client, which is missing: pip install redis") from None
    start = given.get("redis_prefix", "peerage:v1")
    label = given.get("label", "default")
    prefix = f"{start}:value:{label}:"
    counts: collections.Counter[str] = collections.Counter()
    try:
        read = RedisUrl(url, redis)
    except ValueError:
        read = None
    if read is None or read.service:
        raise _native.SettingError(
            "REDIS_URL is malformed or names a Sentinel service; migrate takes the primary's own URL, such as redis://..."
        )
    read.options.update(decode_responses=False, socket_timeout=30)
    pool = redis.ConnectionPool(**read.options)
    client: Any = redis.Redis.from_pool(pool)
    try:
        with client:
            django = DjangoNames(client, start, label, secret)
            for name in client.scan_iter(re.sub(r"[][*?\\]", r"\\\g<0>", prefix) + "*", 1000):
                (stored,) = client.mget(name)  # unlike GET, MGET returns None for a key that holds no string
                if stored is None:
                    continue
                if moved := django.move(name, stored, dry_run):
                    counts[moved] += 1
                    continue
                outcome, converted = _convert(secret, name, stored, trust_unsealed)
                if converted is None or dry_run or client.eval(REPLACE, 1, name, stored, converted):
                    counts[outcome] += 1
    except redis.RedisError as error:
        raise _native.UnreachableError(
            f"Redis failed after {counts.total()} values, so run migrate again when it works: {error}"
        ) from None
    return {outcome: counts[outcome] for outcome in OUTCOMES}


def _convert(secret: str, name: bytes, stored: bytes, trust_unsealed: bool) -> tuple[str, bytes | None]:
    """Convert one value, and return its outcome and the bytes to store, or None to leave it.

    A pickle is copied and never loaded, because loading it could run code.
    """
    if not stored.startswith(VERSION) or _native.unseal(secret, name, stored) is not None:
        return "current", None
    opened = _native.unseal(secret, VERSION + name, stored)
    clear = stored if opened is None else opened
    if not UNSEALED.match(clear):
        return "unreadable", None
    if opened is None and not trust_unsealed:
        return "unsealed", None
    value_type = clear[1]
    value = clear[HEAD_BYTES:]
    if value_type == ERROR:  # a cached exception is left as it is, so its function runs again
        return "current", None
    try:
        if value_type == JSON:
            value_type, value = _native.encode(json.loads(value), False)
        return "migrated", _native.seal(secret, name, VERSION + bytes([value_type]) + clear[2:HEAD_BYTES] + value)
    except (ValueError, TypeError, RecursionError):
        return "unreadable", None
