"""Sets as the caches of frameworks make them. A value that is too big raises no exception. It is not stored, and its
key does not keep the old one."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from .._native import TooBigError
from ..cache import UNSET, Cache
from ..errors import log_too_big


def set_one(cache: Cache, key: str, value: Any, ttl: Any = UNSET, tags: tuple[str, ...] = ()) -> bool:
    """False: it was too big."""
    with log_too_big(key):
        cache.set(key, value, ttl=ttl, tags=tags)
        return True
    cache.delete(key)
    return False


def set_many(cache: Cache, values: Mapping[str, Any], ttl: Any = UNSET, tags: tuple[str, ...] = ()) -> list[str]:
    """Returns the keys whose values were too big."""
    try:
        cache.set_many(values, ttl=ttl, tags=tags)
    except TooBigError:
        return [key for key, value in values.items() if not set_one(cache, key, value, ttl, tags)]
    return []
