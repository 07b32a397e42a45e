"""Keeps the lists by which the responses of earlier releases stay reachable. No other response depends on them.

In 0.14.0, each named cache has its own generations, and lists itself. A reader uses them only while their cache is
listed. A writer deletes them in the listed caches, and replaces a lost list, which drops its copies. So a lost list
costs hits, but no invalidation. A 0.14.0 write reaches only what is listed, so we list all paths of the default cache.

The generations of 0.13.0 have no tags, and are not listed. So a list also says which origins have had an invalidation
that may have missed one. Their responses of that release are no longer adopted (http/_caching/adoption.py).

A list is a set value that only grows. Its key is `peerage.paths=1.N`, where N is the origin's CRC-32 modulo LISTS.
Its value has words `NAME=BITS`, with spaces between them. NAME is a cache or CHANGED, and BITS is a hex number. The
bits of a cache stand for the depths of its paths, and only 0.14.0 reads them.
"""

from __future__ import annotations

import functools
import weakref
import zlib
from typing import NamedTuple

from ..._base.durations import FOREVER_MS
from ..._base.greenlets import restore
from ..._cache.asking import PROMPTLY
from ..._cache.integration_api import is_ready
from ..._cache.terms import Terms
from ..._keys.keys import Names
from ..._native import Hit, collecting, digest, encode
from ..._node.node import Node
from ..._node.writes import HastyChange, Item, Verb
from .callers import TimedCaller

NAME = b"peerage.http"  # takes the place of a function's name in the keys
FORMAT = 1
LISTS = 64
DEFAULT = b"upstreams"  # the cache that has the generations of all caches
ALL_PATHS = 2**64 - 1
CHANGED = b":"  # no cache has this name. Its bits stand for origins
ORIGIN_BITS = 64
ORIGINS_REMEMBERED = 256
TRIES = 8  # each failure means that another worker has changed the list
REDIS_MS = 86_400_000  # Redis keeps no value for longer

CACHE = "peerage.paths"  # it holds the lists, and the tags of origins
NAMES = Names(CACHE)
_TERMS = Terms(NAMES, None, 0, 0, 0, None, None, False)

Words = dict[bytes, int]


class Seen(NamedTuple):
    """What a node knows of one list. The driver reads the first four items, while the list has this `value`."""

    value: bytes  # this process's copy of the list, or empty unless that copy has all paths of the default cache
    listed: tuple[bytes, ...]  # `start_of_keys` of each cache in it
    starts: tuple[bytes, ...]  # the same for each cache in `words`
    changed: int  # its bits under CHANGED
    words: Words  # all words ever seen in the list. Workers of 0.14.0 keep their generations after a list is lost


_seen: weakref.WeakKeyDictionary[Node, dict[bytes, Seen]] = weakref.WeakKeyDictionary()


def start_of_keys(cache: bytes) -> bytes:
    """Return what `target_key` takes to make the key of a generation in this cache."""
    return b"%s:%s:g" % (cache, NAME)


def lists_of(node: Node) -> dict[bytes, Seen]:
    """Return the dict that has what a node knows of each list, by its key."""
    return _seen.setdefault(node, {})


@functools.lru_cache(ORIGINS_REMEMBERED)
def place_of(origin: str) -> tuple[bytes, int]:
    """Return the key of an origin's list, and its bit under CHANGED. Few other origins of that list share the bit."""
    rest, number = divmod(zlib.crc32(origin.encode("utf-8", "replace")), LISTS)
    return b"%s=%d.%d" % (NAMES.prefix, FORMAT, number), 1 << (rest % ORIGIN_BITS)


def seen(node: Node, origin: str) -> Words:
    """Return all that this process has read in the list of an origin."""
    known = lists_of(node).get(place_of(origin)[0])
    return {} if known is None else known.words


def has_changed(node: Node, origin: str) -> bool:
    return bool(seen(node, origin).get(CHANGED, 0) & place_of(origin)[1])


async def read(caller: TimedCaller, origin: str, *, is_changed: bool = False) -> Words:
    """Return an origin's list, after adding the default cache to it. `is_changed` also sets the origin's CHANGED bit.

    If that fails, raise an Error or return an empty dict."""
    node = caller.node
    key, bit = place_of(origin)
    listed = _parsed(_copy_of(node, key))
    if listed.get(DEFAULT) != ALL_PATHS or (is_changed and not bit & listed.get(CHANGED, 0)):
        wanted = {DEFAULT: ALL_PATHS, CHANGED: bit} if is_changed else {DEFAULT: ALL_PATHS}
        token = collecting.set(None)  # the result of a cached function does not depend on a list
        try:
            listed = await _extend(caller, key, wanted)
        finally:
            restore(token)
    words = _merged(seen(node, origin), listed)
    value = _copy_of(node, key)
    of_words = _starts_in(listed), _starts_in(words), listed.get(CHANGED, 0), words
    lists_of(node)[key] = Seen(value if listed and _parsed(value) == listed else b"", *of_words)
    return listed


def _copy_of(node: Node, key: bytes) -> bytes:
    """Return this process's copy of a list, which is empty if it has none. This never waits."""
    hit = node.native.peek(key, _TERMS.reading) if is_ready(node) else None
    return hit.value if type(hit) is Hit else b""


def _starts_in(words: Words) -> tuple[bytes, ...]:
    return tuple([start_of_keys(name) for name in words if name != CHANGED])


async def _extend(caller: TimedCaller, key: bytes, wanted: Words) -> Words:
    for _ in range(TRIES):
        hit = await caller.lookup(_TERMS, (key, b""), PROMPTLY)
        listed = {} if hit is None else _parsed(hit.value)
        words = _merged(listed, wanted)
        value = b" ".join(b"%s=%x" % each for each in words.items())
        entry = [(key, b"")], [Item(b"", *encode(value, False), FOREVER_MS if caller.node.enabled else REDIS_MS)]
        write = HastyChange(Verb.ADD, *entry) if hit is None else HastyChange(Verb.REPLACE, *entry, digest(hit.value))
        if words == listed or (await caller.change(write)).applied:
            return words
    return {}


def _merged(words: Words, news: Words) -> Words:
    return words | {name: words.get(name, 0) | bits for name, bits in news.items()}


@functools.lru_cache(LISTS)
def _parsed(value: bytes) -> Words:
    return {name: int(bits, 16) for name, _, bits in (each.rpartition(b"=") for each in value.split())}
