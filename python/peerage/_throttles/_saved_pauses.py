"""Saves each pause and resume in a set value before its call returns, and restores them in a new process.

The throttle names are spread over 256 values, the *shards*. So saving a pause rewrites only a few other pauses, and a
new process reads all shards with one request. A small *index* lists the shards in use, so that a new process usually
reads none. docs/dev/PROTOCOL.md describes the format.

An atomic write would wait for a stalled owner, so we use plain sets, and one writer may overwrite another's value. But
every member learns of a pause before it is saved. So a writer writes again if its engine has learned of a change.

The steps are coroutines that suspend only if `is_async` is true, so the same code serves threads and event loops.
"""

from __future__ import annotations

import asyncio
import struct
from typing import Any, NamedTuple

from .. import _native
from .._base.greenlets import run_to_end
from .._base.interruptions import expected
from .._base.warn_once import warn_once
from .._cache import asking
from .._cache.terms import Request
from .._node.node import Node
from .._node.processes._state import saved_throttles
from .._node.processes._state.saved_throttles import PAUSE_INDEX_KEY, PAUSE_KEYS
from .._node.writes import SET, HastyChange, Item, Place

WRITES_MAX = 4  # the limit for one call; callers that keep pausing write the value too
SPARE_MS = 3_600_000  # the index outlives the last pause by this time, so that few pauses must extend it
LISTED_SHARDS_MAX = 8  # an index with more shards stands for all shards, so that new shards need no write
ALL_SHARDS = frozenset(range(len(PAUSE_KEYS)))

EXPIRY = struct.Struct(">Q")  # the index's expiry in wall-clock ms, which precedes its shard numbers
REQUEST = Request(
    b"", b"", b"", ttl_ms=0, stale_ms=0, load_timeout_ms=0, timeout_ms=1000, flags=_native.NO_WAIT, reading=0, trace=b""
)


class Index(NamedTuple):
    expires_ms: int
    shards: frozenset[int]

    @classmethod
    def read(cls, value: object) -> Index:
        if not isinstance(value, bytes) or len(value) < EXPIRY.size:
            return cls(0, frozenset())
        listed = value[EXPIRY.size :]
        return cls(EXPIRY.unpack_from(value)[0], ALL_SHARDS if len(listed) > LISTED_SHARDS_MAX else frozenset(listed))

    def covering(self, shards: bytes, until_ms: int) -> Index:
        """Return an index that also lists `shards` until `until_ms`. It equals this index if nothing was missing."""
        expires_ms = self.expires_ms if self.expires_ms >= until_ms else until_ms + SPARE_MS
        if self.shards is ALL_SHARDS or len(listed := self.shards.union(shards)) > LISTED_SHARDS_MAX:
            listed = ALL_SHARDS
        return Index(expires_ms, listed)

    def item(self, now_ms: int) -> Item:
        value = EXPIRY.pack(self.expires_ms) + bytes(sorted(self.shards))
        return Item(b"", *_native.encode(value, False), max(self.expires_ms - now_ms, 1))


def restore(node: Node) -> None:
    """Give the engine what earlier processes have saved."""
    run_to_end(arestore(node, is_async=False))


async def arestore(node: Node, *, is_async: bool = True) -> None:
    """Restore the shards first, because a resume in them may end a pause that the last decider has saved."""
    found = await _read(node, [PAUSE_INDEX_KEY, saved_throttles.KEY], is_async)
    if listed := Index.read(found.get(PAUSE_INDEX_KEY)).shards:
        shards = await _read(node, [PAUSE_KEYS[shard] for shard in listed], is_async)
        for value in shards.values():
            saved_throttles.restore(node.native, value)
    saved_throttles.restore(node.native, found.get(saved_throttles.KEY))


async def save(node: Node, shard: int, *, is_async: bool) -> None:
    """Store the pauses and resumes that the engine has in this shard."""
    try:
        if node.enabled and node.is_running:
            await _save_shard(node, shard, is_async)
    except expected(_native.Error, OSError) as error:
        if not isinstance(error, _native.ClosedError):
            warn_once("A throttle's pause or resume could not be saved. It holds, but may not outlast a crash")


async def _save_shard(node: Node, shard: int, is_async: bool) -> None:
    native = node.native
    found = await _read(node, [PAUSE_INDEX_KEY, PAUSE_KEYS[shard]], is_async)
    saved_throttles.restore(native, found.get(PAUSE_KEYS[shard]))
    for _ in range(WRITES_MAX):
        changes = _native.pause_shard_changes(native, shard)
        if (saved := _native.save_pause_shard(native, shard)) is None:
            return
        await _write(node, PAUSE_KEYS[shard], saved_throttles.item_of(*saved), is_async)
        if changes == _native.pause_shard_changes(native, shard):
            break
    await _save_index(node, Index.read(found.get(PAUSE_INDEX_KEY)), is_async)


async def _save_index(node: Node, index: Index, is_async: bool) -> None:
    """Write the index until it covers all pauses that the engine knows."""
    for _ in range(WRITES_MAX):
        shards, ttl_ms = _native.pause_shards(node.native)
        now_ms = _native.wall_ms()
        if (wanted := index.covering(shards, now_ms + ttl_ms)) == index:
            return
        index = wanted
        await _write(node, PAUSE_INDEX_KEY, index.item(now_ms), is_async)


def _place(key: bytes) -> Place:
    """The index and the shards share a channel, and so an owner."""
    return key, b"" if key == saved_throttles.KEY else PAUSE_INDEX_KEY


async def _write(node: Node, key: bytes, item: Item, is_async: bool) -> None:
    change = HastyChange(SET, [_place(key)], [item])
    if is_async:
        await asking.achange(node, change, quiet=True)
    else:
        asking.change(node, change, quiet=True)


async def _read(node: Node, keys: list[bytes], is_async: bool) -> dict[bytes, Any]:
    """Return the values that exist. Send one batch to each owner, then look up singly the keys that it is unsure of."""
    places = list(map(_place, keys))
    if not is_async:
        return node.ready().ask_many(keys, places, REQUEST)
    client = await node.loop_client()
    future = asyncio.get_running_loop().create_future()
    try:
        found, unsure = client.ask_many((keys, places, REQUEST), future) or await future
    finally:
        client.leave(future)
    again = [keys[at] for at in unsure]
    answers = await asyncio.gather(*(asking.ask_from_loop(node, REQUEST.at(*_place(key))) for key in again))
    return found | {key: hit.value for key, hit in zip(again, answers, strict=True) if isinstance(hit, _native.Hit)}
