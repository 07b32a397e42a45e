"""Saves each pause and resume in a set value before its call returns, and restores them in a new process.

The names are spread over 256 values, the *shards*. So a pause rewrites only a few others, and a new process reads all
with one request. A small *index* says which shards are in use, so that it mostly reads none. Each write
is a compare-and-swap. docs/dev/PROTOCOL.md has the bytes.

The steps are generators, which yield what to read or write. So one text serves threads and event loops.
"""

from __future__ import annotations

import asyncio
import struct
import time
import zlib
from collections.abc import Generator
from typing import Any, NamedTuple

from .. import _native, asking
from .._changes import Change, HastyChange, Item, Place, Verb
from .._interruptions import expected, ignoring
from .._warnings import warn_once
from ..node import Node
from ..processes._state import saved_throttles
from ..processes._state.saved_throttles import PAUSE_INDEX_KEY, PAUSE_KEYS
from ..terms import Request

PATIENCE_S = 2.0  # for a write that others keep overtaking
SPARE_MS = 86_400_000  # a value outlives its last pause by so much, so that few pauses must prolong it
LISTED_SHARDS_MAX = 8  # a fuller index stands for all shards, so that it is written no more
ALL_SHARDS = bytes(range(len(PAUSE_KEYS)))

EXPIRY = struct.Struct(">Q")  # the wall clock in ms, at the beginning of each value
ENTRY = struct.Struct(">QQQQB")  # the pause's end and the entry's on the wall clock, two versions, the name's length
KEPT_UNTIL = struct.Struct(">8xQ")
REQUEST = Request(
    b"", b"", b"", ttl_ms=0, stale_ms=0, load_timeout_ms=0, timeout_ms=1000, flags=_native.NO_WAIT, reading=0, trace=b""
)

# A list of keys gets the values that exist, and a change gets whether it was applied.
Steps = Generator[list[bytes] | Change, Any, bool]


class Stored(NamedTuple):
    """The index or a shard, as it was read."""

    key: bytes
    value: bytes | None

    @property
    def expires_ms(self) -> int:
        return int.from_bytes((self.value or b"")[: EXPIRY.size], "big")

    @property
    def content(self) -> bytes:
        return (self.value or b"")[EXPIRY.size :]


def restore(node: Node) -> None:
    """Give the engine what earlier processes have saved."""
    _run(node, _restoring(node.native))


async def arestore(node: Node) -> None:
    await _arun(node, _restoring(node.native))


def save(node: Node, name: str) -> None:
    """Store the pause or resume that the engine has for this name."""
    try:
        is_saved = not _can_save(node) or _run(node, _saving(node.native, name.encode()))
    except expected(_native.Error, OSError) as error:
        is_saved = isinstance(error, _native.ClosedError)
    _warn_unless(is_saved)


async def asave(node: Node, name: str) -> None:
    try:
        is_saved = not _can_save(node) or await _arun(node, _saving(node.native, name.encode()))
    except expected(_native.Error, OSError) as error:
        is_saved = isinstance(error, _native.ClosedError)
    _warn_unless(is_saved)


def _can_save(node: Node) -> bool:
    return node.enabled and node.is_running


def _warn_unless(is_saved: bool) -> None:
    if not is_saved:
        warn_once(
            "A throttle's pause or resume could not be saved. It holds, but may not outlast a crash of all workers"
        )


# The format.


def _place(key: bytes) -> Place:
    """The index and the shards share a channel, and so an owner."""
    return key, b"" if key == saved_throttles.KEY else PAUSE_INDEX_KEY


def _read_entries(shard: bytes, now_ms: int) -> dict[bytes, bytes]:
    """Return the entries that still matter, by their names."""
    entries = {}
    begin = 0
    while (name_begin := begin + ENTRY.size) <= len(shard):
        end = name_begin + shard[name_begin - 1]
        if KEPT_UNTIL.unpack_from(shard, begin)[0] > now_ms:
            entries[shard[name_begin:end]] = shard[begin:end]
        begin = end
    return entries


def _restore_entry(native: _native.Node, entry: bytes, now_ms: int) -> None:
    until_ms, kept_until_ms, version, resume_version, _ = ENTRY.unpack_from(entry)
    with ignoring(OverflowError):
        _native.restore_pause(
            native, entry[ENTRY.size :], until_ms - now_ms, kept_until_ms - now_ms, version, resume_version
        )


def _stored(found: dict[bytes, Any], key: bytes) -> Stored:
    value = found.get(key)
    return Stored(key, value if isinstance(value, bytes) else None)


# The steps.


def _restoring(native: _native.Node) -> Steps:
    """The shards come first, because a resume in them may end a pause that the last decider has saved."""
    found = yield [PAUSE_INDEX_KEY, saved_throttles.KEY]
    if listed := _stored(found, PAUSE_INDEX_KEY).content:
        shards = yield [PAUSE_KEYS[shard] for shard in set(listed)]
        now_ms = _native.wall_ms()
        for key in shards:
            for entry in _read_entries(_stored(shards, key).content, now_ms).values():
                _restore_entry(native, entry, now_ms)
    saved_throttles.restore(native, found.get(saved_throttles.KEY))
    return True


def _saving(native: _native.Node, name: bytes) -> Steps:
    shard = zlib.crc32(name) % len(PAUSE_KEYS)
    patient_until = time.monotonic() + PATIENCE_S
    while _native.save_pause(native, name)[1]:
        found = yield [PAUSE_INDEX_KEY, PAUSE_KEYS[shard]]
        if (yield from _saving_once(native, name, shard, found)):
            break
        if time.monotonic() > patient_until:
            return False
    return True


def _saving_once(native: _native.Node, name: bytes, shard: int, found: dict[bytes, Any]) -> Steps:
    """Merge the name's entry with the engine's, and write it. Returns False if another write has come between."""
    now_ms = _native.wall_ms()
    stored = _stored(found, PAUSE_KEYS[shard])
    entries = _read_entries(stored.content, now_ms)
    if name in entries:
        _restore_entry(native, entries[name], now_ms)
    left_ms, kept_ms, version, resume_version = _native.save_pause(native, name)
    entries[name] = ENTRY.pack(now_ms + left_ms, now_ms + kept_ms, version, resume_version, len(name)) + name
    index = _stored(found, PAUSE_INDEX_KEY)
    if not (yield from _swapping(index, _with_shard(index.content, shard), now_ms, kept_ms)):
        return False
    return (yield from _swapping(stored, b"".join(entries.values()), now_ms, kept_ms))


def _with_shard(listed: bytes, shard: int) -> bytes:
    if shard in listed:
        return listed
    return listed + bytes([shard]) if len(listed) < LISTED_SHARDS_MAX else ALL_SHARDS


def _swapping(stored: Stored, content: bytes, now_ms: int, kept_ms: int) -> Steps:
    """Give a value this content, and at least this lifetime, unless it has changed since it was read."""
    is_lasting = stored.expires_ms > now_ms + kept_ms + SPARE_MS // 2
    if is_lasting and content == stored.content:
        return True
    ttl_ms = stored.expires_ms - now_ms if is_lasting else max(kept_ms, SPARE_MS) + SPARE_MS
    item = Item(b"", *_native.encode(EXPIRY.pack(now_ms + ttl_ms) + content, False), ttl_ms)
    places = [_place(stored.key)]
    if stored.value is None:
        return bool((yield HastyChange(Verb.ADD, places, [item])))
    if not is_lasting:  # a conditional replace keeps the old expiry
        yield HastyChange(Verb.TOUCH, places, [item._replace(content=b"")])
    digest = _native.digest(_native.encode(stored.value, False)[1])
    return bool((yield HastyChange(Verb.REPLACE, places, [item], digest)))


# Carrying the steps out.


def _run(node: Node, steps: Steps) -> bool:
    answer: Any = None
    while True:
        try:
            step = steps.send(answer)
        except StopIteration as end:
            return bool(end.value)
        if isinstance(step, Change):
            answer = asking.change(node, step, quiet=True).applied
        else:
            answer = node.ready().ask_many(step, list(map(_place, step)), REQUEST)


async def _arun(node: Node, steps: Steps) -> bool:
    answer: Any = None
    while True:
        try:
            step = steps.send(answer)
        except StopIteration as end:
            return bool(end.value)
        if isinstance(step, Change):
            answer = (await asking.achange(node, step, quiet=True)).applied
        else:
            answer = await _aread(node, step)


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
