"""Preserves the pauses, breakers, rates and quotas of throttles across a reload in which workers don't overlap.

The deciding worker stores them as one set value before each handoff, so the snapshot or the journal carries them over.
Each process reads that value before it first uses a throttle. An outdated copy is harmless, since the engine merges it.
Pauses must outlast a crash too, so they have further keys (_throttles/_saved_pauses.py).

Set values are handed to the hosts that stay, but any host may start first. So each worker also saves a copy in a file.
"""

from __future__ import annotations

import contextlib
import struct
from pathlib import Path

from .... import _native
from ...._base import greenlets
from ...._base.interruptions import expected, ignoring
from ...._base.warn_once import warn_once
from ...writes import DELETE, SET, Item
from .._role import Role
from . import saved_causes
from .snapshot_files import THROTTLES, SnapshotFiles

# The parentheses in this key turn copies off, and its number is the version of the format.
KEY = b"(peerage.throttles)=1"
PAUSE_INDEX_KEY = b"(peerage.throttles)=pauses.1"
PAUSE_KEYS = tuple(b"%s.%02x" % (PAUSE_INDEX_KEY, shard) for shard in range(256))

SAVED_AT = struct.Struct(">Q")  # the wall-clock time in ms, which precedes the engine's bytes

_has_quota = False


def note_quota() -> None:
    """Note that this process has a throttle with a quota."""
    global _has_quota
    _has_quota = True


def save(native: _native.Node, role: Role) -> None:
    """Store the throttles' persistent state, if this worker is the one that decides for them."""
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

    A guest decides only while no worker runs. Saving may delay its exit, which only a quota justifies.
    """
    return _has_quota and any(row["decides"] for row in _native.throttle_rows(native))


def item_of(memos: bytes, ttl_ms: int) -> Item:
    return Item(b"", *_native.encode(SAVED_AT.pack(_native.wall_ms()) + memos, False), ttl_ms)


def restore(native: _native.Node, value: object) -> None:
    """Give the engine the value of `KEY`, or of one of the `PAUSE_KEYS`."""
    if isinstance(value, bytes) and len(value) > SAVED_AT.size:
        age_ms = max(_native.wall_ms() - SAVED_AT.unpack_from(value)[0], 0)
        _native.restore_throttles(native, value[SAVED_AT.size :], age_ms)


def read_files(native: _native.Node, places: list[SnapshotFiles]) -> list[Path]:
    """Give the engine this host's copies, and return the files that it has merged."""
    merged = []
    for files in places:
        with contextlib.suppress(OSError):  # the code that opens the snapshots reports the error
            for path in files.find(THROTTLES):
                with contextlib.suppress(FileNotFoundError), path.open("rb") as file:
                    if problem := native.restore(file.fileno(), False, False):
                        warn_once(f"Starting without the quotas and pauses in {path}, which {problem}. Delete it")
                    else:
                        merged.append(path)
    return merged


def write_file(native: _native.Node, role: Role, places: list[SnapshotFiles]) -> None:
    """Merge this host's copies into one new file. Workers that do so concurrently leave one file each."""
    if role.is_guest and not (_has_quota or _native.pause_shards(native)[0]):
        return
    files = max(places, key=lambda place: place.is_durable)
    try:
        merged = read_files(native, places)
        _, _, has_throttles = native.host_files()
        if has_throttles:
            with files.created(THROTTLES) as partial:
                native.save_throttles(partial.fd)
                partial.complete()
        files.remove(merged)
    except expected(OSError, MemoryError) as error:
        warn_once(f"This host's copy of the quotas and pauses can't be written to {files.folder}: {error}")


def count_held(native: _native.Node) -> int:
    """Return how many of this node's set values belong to throttles, and not to the application."""
    return sum(
        native.peek(key, 0) is not _native.MISS for key in (KEY, PAUSE_INDEX_KEY, *PAUSE_KEYS, *saved_causes.KEYS)
    )
