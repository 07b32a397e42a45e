"""Keeps the pauses, open breakers and rates of throttles through a reload in which no old worker meets a new one.

The deciding worker stores them as one set value before it leaves, so the snapshot or the journal carries them over.
Each process reads that value before it first uses a throttle. An outdated copy is harmless, since the engine merges it.
"""

from __future__ import annotations

import struct

from ... import _native, greenlets
from ..._changes import DELETE, SET, Item
from ..._interruptions import ignoring
from ...terms import Request
from .._role import Role

KEY = b"(peerage.throttles)=1"  # the parentheses turn copies off, and the number is the format's
SAVED_AT = struct.Struct(">Q")  # the wall clock in ms, before the engine's bytes
REQUEST = Request(
    KEY, b"", b"", ttl_ms=0, stale_ms=0, load_timeout_ms=0, timeout_ms=1000, flags=_native.NO_WAIT, reading=0, trace=b""
)


def save(native: _native.Node, role: Role) -> None:
    """Store what the throttles must remember, if this worker decides for them."""
    if role.is_guest or (saved := _native.save_throttles(native)) is None:
        return
    memos, ttl_ms = saved
    verb = DELETE
    item = None
    if ttl_ms:
        verb = SET
        item = Item(b"", *_native.encode(SAVED_AT.pack(_native.wall_ms()) + memos, False), ttl_ms)
    with ignoring(_native.Error):
        greenlets.run_blocking(native.change, KEY, b"", verb, 0, item, True, True)


def restore(native: _native.Node, answer: object) -> None:
    """Give the engine the answer to `REQUEST`."""
    if isinstance(answer, _native.Hit) and isinstance(answer.value, bytes) and len(answer.value) > SAVED_AT.size:
        age_ms = max(_native.wall_ms() - SAVED_AT.unpack_from(answer.value)[0], 0)
        _native.restore_throttles(native, answer.value[SAVED_AT.size :], age_ms)
