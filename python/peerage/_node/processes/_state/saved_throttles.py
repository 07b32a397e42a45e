"""Keeps the pauses, breakers, rates and quotas of throttles through a reload in which no old worker meets a new one.

The deciding worker stores them as one set value before each handoff, so the snapshot or the journal carries them over.
Each process reads that value before it first uses a throttle. An outdated copy is harmless, since the engine merges it.
Pauses must outlast a crash too, so they have further keys (_throttles/_saved_pauses.py).
"""

from __future__ import annotations

import struct

from .... import _native
from ...._base import greenlets
from ...._base.interruptions import ignoring
from ...writes import DELETE, SET, Item
from .._role import Role
from . import saved_causes

# The parentheses in this key turn copies off, and its number is the version of the format.
KEY = b"(peerage.throttles)=1"
PAUSE_INDEX_KEY = b"(peerage.throttles)=pauses.1"
PAUSE_KEYS = tuple(b"%s.%02x" % (PAUSE_INDEX_KEY, shard) for shard in range(256))

SAVED_AT = struct.Struct(">Q")  # the wall clock in ms, before the engine's bytes

_has_quota = False


def note_quota() -> None:
    """Note that this process has a throttle with a quota."""
    global _has_quota
    _has_quota = True


def save(native: _native.Node, role: Role) -> None:
    """Store what the throttles must remember, if this worker decides for them."""
    if role.is_guest and not _decides_quota(native):
        return
    if (saved := _native.save_throttles(native)) is None:
        return
    memos, ttl_ms = saved
    verb = DELETE
    item = None
    if ttl_ms:
        verb = SET
        item = item_of(memos, ttl_ms)
    with ignoring(_native.Error):
        greenlets.run_blocking(native.change, KEY, b"", verb, 0, item, True, True)


def _decides_quota(native: _native.Node) -> bool:
    """Return whether this node decides for a throttle with a quota.

    A guest decides only while no worker runs. Saving may delay its end, which only a quota is worth.
    """
    return _has_quota and any(row["decides"] for row in _native.throttle_rows(native))


def item_of(memos: bytes, ttl_ms: int) -> Item:
    return Item(b"", *_native.encode(SAVED_AT.pack(_native.wall_ms()) + memos, False), ttl_ms)


def restore(native: _native.Node, value: object) -> None:
    """Give the engine the value of `KEY`, or of one of the `PAUSE_KEYS`."""
    if isinstance(value, bytes) and len(value) > SAVED_AT.size:
        age_ms = max(_native.wall_ms() - SAVED_AT.unpack_from(value)[0], 0)
        _native.restore_throttles(native, value[SAVED_AT.size :], age_ms)


def count_held(native: _native.Node) -> int:
    """Return how many of this node's set values belong to throttles, and not to the application."""
    return sum(
        native.peek(key, 0) is not _native.MISS for key in (KEY, PAUSE_INDEX_KEY, *PAUSE_KEYS, *saved_causes.KEYS)
    )
