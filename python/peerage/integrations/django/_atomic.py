"""Atomic changes that django-redis has and `Cache` lacks: a set of an existing key, and sums of any numbers."""

from __future__ import annotations

import numbers
import random
import time
from typing import Any

from ... import _native, checks
from ...asking import Verb, update
from ...cache import NUMBER_MAX, Cache

PATIENCE_S = 10.0
BACKOFF_S = 0.005


def replace(cache: Cache, name: str, value: Any, ttl: float | None, digest: int = 0) -> bool:
    """Store the value if there is one. With a digest, only if that is the old value's; its expiry then stays."""
    return update(cache._node, (cache.key(name), b"", Verb.REPLACE, digest, cache._item(value, ttl, None)))[0]


def is_native(delta: Any) -> bool:
    """Can the key's owner add it?"""
    return type(delta) is int and abs(delta) <= NUMBER_MAX


def increment(cache: Cache, name: str, delta: Any, initial: int | None) -> Any:
    """KeyError: there is neither a value nor an initial one."""
    if is_native(delta):
        try:
            return cache.incr(name, delta, initial=initial)
        except _native.NumberError:
            pass        # it may be a float
    _check_number("delta", delta)
    deadline = time.monotonic() + PATIENCE_S
    while (total := _compare_and_add(cache, name, delta, initial)) is None:
        if time.monotonic() > deadline:
            raise _native.UnreachableError(f"{name!r} was not incremented: others kept changing it")
        time.sleep(random.uniform(0, BACKOFF_S))
    return total


def _compare_and_add(cache: Cache, name: str, delta: Any, initial: int | None) -> Any:
    """The sum. None: somebody else was faster."""
    hit = cache.lookup(name)
    if hit is None:
        if initial is None:
            raise KeyError(name)
        return initial + delta if cache.add(name, initial + delta) else None
    _check_number(f"the value of {name!r}", hit.value)
    total, digest = hit.value + delta, _native.digest(cache._item(hit.value, None, None)[2])
    return total if replace(cache, name, total, None, digest) else None


def _check_number(what: str, value: Any) -> None:
    if not isinstance(value, numbers.Number):
        raise TypeError(f"{what} must be a number, not {checks.kind(value)}")
