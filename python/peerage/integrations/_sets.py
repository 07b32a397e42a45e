"""Sets as the caches of frameworks make them. A value that is too big raises no exception. It is not stored, and its
key does not keep the old one."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from .._native import TooBigError
from ..asking import change_many, write
from ..cache import UNSET, Cache
from ..errors import warn_too_big


def set_one(cache: Cache, key: str, value: Any, ttl: Any = UNSET, tags: tuple[str, ...] = ()) -> bool:
    """False: it was too big."""
    try:
        write(cache._node, *cache._names.place(key, None), cache._item(value, ttl, UNSET, tags))
    except TooBigError as error:
        warn_too_big(key, error)
        cache.delete(key)
        return False
    return True


def set_many(cache: Cache, values: Mapping[str, Any], ttl: Any = UNSET, tags: tuple[str, ...] = ()) -> list[str]:
    """Returns the keys whose values were too big."""
    try:
        change_many(cache._node, *cache._items(values, None, ttl, UNSET, tags), quiet=True)
    except TooBigError:
        return [key for key, value in values.items() if not set_one(cache, key, value, ttl, tags)]
    return []
