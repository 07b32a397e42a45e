"""Saves each pause and resume in a set value before its call returns, and restores them in a new process.

The names are spread over 256 values, the *shards*. So a pause rewrites only a few others, and a new process reads all
with one request. A small *index* says which shards are in use, so that it mostly reads none. docs/dev/PROTOCOL.md has
the bytes.

An atomic write would wait for a stalled owner, so these are plain sets, and one may replace another that it has not
seen. But every member hears of a pause before that is saved. So a writer whose engine has heard news writes again.

The steps are generators, which yield what to read or write. So one text serves threads and event loops.
"""

from __future__ import annotations

import asyncio
import struct
from collections.abc import Generator
from typing import Any, NamedTuple

from .. import _native
from .._base.interruptions import expected
from .._base.warn_once import warn_once
from .._cache import asking
from .._cache.terms import Request
from .._node.node import Node
from .._node.processes._state import saved_throttles
from .._node.processes._state.saved_throttles import PAUSE_INDEX_KEY, PAUSE_KEYS
from .._node.writes import SET, Change, HastyChange, Item, Place

WRITES_MAX = 4  # of one call; those who keep pausing write too
SPARE_MS = 3_600_000  # the index outlives the last pause by so much, so that few pauses must prolong it
LISTED_SHARDS_MAX = 8  # a fuller index stands for all shards, so that it is written no more
ALL_SHARDS = frozenset(range(len(PAUSE_KEYS)))

EXPIRY = struct.Struct(">Q")  # the wall clock in ms, before the index's shards
REQUEST = Request(
    b"", b"", b"", ttl_ms=0, stale_ms=0, load_timeout_ms=0, timeout_ms=1000, flags=_native.NO_WAIT, reading=0, trace=b""
)

# A step is a change, or a list of keys, which gets the values that exist.
Steps = Generator[list[bytes] | Change, Any, None]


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
        """Return an index that also has these shards until that time. It equals this one if nothing is missing."""
        expires_ms = self.expires_ms if self.expires_ms >= until_ms else until_ms + SPARE_MS
        if self.shards is ALL_SHARDS or len(listed := self.shards.union(shards)) > LISTED_SHARDS_MAX:
            listed = ALL_SHARDS
        return Index(expires_ms, listed)

    def item(self, now_ms: int) -> Item:
        value = EXPIRY.pack(self.expires_ms) + bytes(sorted(self.shards))
        return Item(b"", *_native.encode(value, False), max(self.expires_ms - now_ms, 1))


def restore(node: Node) -> None:
    """Give the engine what earlier processes have saved."""
    _run(node, _restoring(node.native))


async def arestore(node: Node) -> None:
    await _arun(node, _restoring(node.native))


def save(node: Node, shard: int) -> None:
    """Store the pauses and resumes that the engine has in this shard."""
    try:
        if node.enabled and node.is_running:
            _run(node, _saving(node.native, shard))
    except expected(_native.Error, OSError) as error:
        _log_failure(error)


async def asave(node: Node, shard: int) -> None:
    try:
        if node.enabled and node.is_running:
            await _arun(node, _saving(node.native, shard))
    except expected(_native.Error, OSError) as error:
        _log_failure(error)


def _log_failure(error: Exception) -> None:
    if not isinstance(error, _native.ClosedError):
        warn_once("A throttle's pause or resume could not be saved. It holds, but may not outlast a crash")


# The steps.


def _place(key: bytes) -> Place:
    """The index and the shards share a channel, and so an owner."""
    return key, b"" if key == saved_throttles.KEY else PAUSE_INDEX_KEY


def _restoring(native: _native.Node) -> Steps:
    """The shards come first, because a resume in them may end a pause that the last decider has saved."""
    found = yield [PAUSE_INDEX_KEY, saved_throttles.KEY]
    if listed := Index.read(found.get(PAUSE_INDEX_KEY)).shards:
        shards = yield [PAUSE_KEYS[shard] for shard in listed]
        for value in shards.values():
            saved_throttles.restore(native, value)
    saved_throttles.restore(native, found.get(saved_throttles.KEY))


def _saving(native: _native.Node, shard: int) -> Steps:
    found = yield [PAUSE_INDEX_KEY, PAUSE_KEYS[shard]]
    saved_throttles.restore(native, found.get(PAUSE_KEYS[shard]))
    for _ in range(WRITES_MAX):
        changes = _native.pause_shard_changes(native, shard)
        if (saved := _native.save_pause_shard(native, shard)) is None:
            return
        yield HastyChange(SET, [_place(PAUSE_KEYS[shard])], [saved_throttles.item_of(*saved)])
        if changes == _native.pause_shard_changes(native, shard):
            break
    yield from _indexing(native, Index.read(found.get(PAUSE_INDEX_KEY)))


def _indexing(native: _native.Node, index: Index) -> Steps:
    """Write the index until it covers all pauses that the engine knows."""
    for _ in range(WRITES_MAX):
        shards, ttl_ms = _native.pause_shards(native)
        now_ms = _native.wall_ms()
        if (wanted := index.covering(shards, now_ms + ttl_ms)) == index:
            return
        index = wanted
        yield HastyChange(SET, [_place(PAUSE_INDEX_KEY)], [index.item(now_ms)])


# Carrying the steps out.


def _run(node: Node, steps: Steps) -> None:
    found = None
    while (step := _next_step(steps, found)) is not None:
        if isinstance(step, Change):
            asking.change(node, step, quiet=True)
        else:
            found = node.ready().ask_many(step, list(map(_place, step)), REQUEST)


async def _arun(node: Node, steps: Steps) -> None:
    found = None
    while (step := _next_step(steps, found)) is not None:
        if isinstance(step, Change):
            await asking.achange(node, step, quiet=True)
        else:
            found = await _aread(node, step)


def _next_step(steps: Steps, found: dict[bytes, Any] | None) -> list[bytes] | Change | None:
    try:
        return steps.send(found)
    except StopIteration:
        return None


async def _aread(node: Node, keys: list[bytes]) -> dict[bytes, Any]:
    """Ask each owner once. Then ask for each key that its owner is not sure of."""
    client = await node.loop_client()
    future = asyncio.get_running_loop().create_future()
    try:
        found, unsure = client.ask_many((keys, list(map(_place, keys)), REQUEST), future) or await future
    finally:
        client.leave(future)
    again = [keys[at] for at in unsure]
    answers = await asyncio.gather(*(asking.ask_from_loop(node, REQUEST.at(*_place(key))) for key in again))
    return found | {key: hit.value for key, hit in zip(again, answers, strict=True) if isinstance(hit, _native.Hit)}
