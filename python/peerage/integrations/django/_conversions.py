"""Finds out whether a decorator of a backend's subclass makes the same conversion as that subclass's overrides.

The subclass's `get` decides. It is called with a key of peerage, and finds a given value in place of a stored one.
"""

from __future__ import annotations

import hashlib
import pickle
from collections.abc import Sequence
from contextvars import ContextVar

from django.core.cache.backends.base import BaseCache

from ..._interruptions import expected, ignoring
from ._key_makers import changes_keys_in_get

KEY = "peerage.conversion"  # a `get` that remembers its answers must not remember one for the tenant's probe

# While `_decoded` runs: the value that `PeerageCache.get` finds, by the key's whole name.
planted: ContextVar[dict[str, object] | None] = ContextVar("peerage.django.planted", default=None)


def encodes_for_get(backend: BaseCache, before: Sequence[object], after: Sequence[object]) -> bool:
    """Return whether a decorator has turned these values into a form that `get` decodes."""
    changes = _changes(backend, before, after)
    return bool(changes) and all(_is_decoded(backend, old, new) for old, new in changes)


def decodes_like_get(backend: BaseCache, before: Sequence[object], after: Sequence[object]) -> bool:
    """Return whether a decorator has changed these values just as `get` would."""
    changes = _changes(backend, before, after)
    return bool(changes) and all(_are_equal(_decoded(backend, old), new) for old, new in changes)


def _changes(backend: BaseCache, before: Sequence[object], after: Sequence[object]) -> list[tuple[object, object]]:
    """Return the pairs of values that differ, or none if the overrides are needed anyway, to add a tenant."""
    if len(before) != len(after):
        return []
    changes = [pair for pair in zip(before, after, strict=True) if not _are_equal(*pair)]
    if changes and changes_keys_in_get(backend):
        return []
    return changes


def _is_decoded(backend: BaseCache, given: object, stored: object) -> bool:
    decoded = _decoded(backend, stored)
    if decoded is None:  # `get` may take a value that it can't decode for a miss
        return given is None
    return not _are_equal(decoded, stored)


def _decoded(backend: BaseCache, value: object) -> object:
    """Return what `get` makes of a stored value, or that value if `get` raises."""
    key = _key_for(value)
    token = planted.set({backend.make_key(key): value})
    try:
        return backend.get(key)
    except expected(Exception):
        return value
    finally:
        planted.reset(token)


def _key_for(value: object) -> str:
    """Return a key that stands for this value alone, because `get` may remember its answers."""
    with ignoring(Exception):
        return f"{KEY}.{hashlib.blake2b(pickle.dumps(value), digest_size=8).hexdigest()}"
    return KEY


def _are_equal(one: object, other: object) -> bool:
    with ignoring(Exception):  # arrays can't be compared
        return bool(one is other or one == other)
    return False
