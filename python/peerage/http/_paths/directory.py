"""Says which caches may have a generation for a path, so that a write deletes no key in vain, and misses no cache.

A write concerns its path and those above it, with and without a final slash, in any cache of any process. Each deleted
key costs a notice to every worker. So whoever makes a generation first lists its cache and the *shape* of its path,
which is the path's depth and whether it ends in a slash (native/binding/http_paths.c). Origins share LISTS lists, which
bounds their memory.

The generations of 0.13.0 are not listed. So a list also says which origins have had an invalidation that may have
missed one. Their responses of that release are no longer adopted (http/_caching/adoption.py).

A list is a set value that only grows. Its key is `peerage.paths=1.N`, where N is the origin's CRC-32 modulo LISTS.
Its value has words `NAME=BITS`, with spaces between them. NAME is a cache or CHANGED, and BITS is a hex number.

    a reader can't add its bit in time    its generation lasts only ten seconds
    a writer can't read the list          it assumes all shapes, in its own caches and in those that it has seen
    a crash or a partition loses bits     each process still uses all that it has seen, and puts that back with its
                                          next addition. Other processes reach only a write's own path until then
"""

from __future__ import annotations

import functools
import weakref
import zlib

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

FORMAT = 1
LISTS = 64
CACHES_MAX = 32  # the most caches in one list; a further one pushes out the oldest
ALL_SHAPES = -1
CHANGED = b":"  # no cache has this name. Its bits stand for origins
ORIGIN_BITS = 64
ORIGINS_REMEMBERED = 256
TRIES = 8  # each failure means that another worker has changed the list
REDIS_MS = 86_400_000  # Redis keeps no value for longer

CACHE = "peerage.paths"  # it holds the lists, and the tags of origins
NAMES = Names(CACHE)
_TERMS = Terms(NAMES, None, 0, 0, 0, None, None, False)

Shapes = dict[bytes, int]  # for the name of each cache, a bit for each shape

# All that each node has seen, by the list's key.
_seen: weakref.WeakKeyDictionary[Node, dict[bytes, Shapes]] = weakref.WeakKeyDictionary()


@functools.lru_cache(ORIGINS_REMEMBERED)
def bit_of(origin: str) -> int:
    """Return the bit of an origin under CHANGED. Few other origins of its list share it."""
    return 1 << (_hash_of(origin) // LISTS % ORIGIN_BITS)


def is_listed(node: Node, origin: str, name: bytes, bit: int) -> bool:
    """Return whether this process has a list in which a cache, or CHANGED, has this bit. This never waits."""
    hit = node.native.peek(_key_of(origin), _TERMS.reading)
    return type(hit) is Hit and bool(_parsed(hit.value).get(name, 0) & bit)


async def enlist(caller: TimedCaller, origin: str, name: bytes, bit: int) -> bool:
    """Give a cache, or CHANGED, a bit in an origin's list. Return whether that has succeeded, or raise an Error."""
    node = caller.node
    key = _key_of(origin)
    for _ in range(TRIES):
        hit = await _find(caller, key)
        listed = {} if hit is None else _parsed(hit.value)
        shapes = _remember(node, key, listed | {name: listed.get(name, 0) | bit})
        if listed.get(name, 0) & bit:
            return True
        value = b" ".join(b"%s=%x" % each for each in shapes.items())
        entry = [(key, b"")], [Item(b"", *encode(value, False), FOREVER_MS if node.enabled else REDIS_MS)]
        write = HastyChange(Verb.ADD, *entry) if hit is None else HastyChange(Verb.REPLACE, *entry, digest(hit.value))
        token = collecting.set(None)
        try:
            if (await caller.change(write)).applied:
                return True
        finally:
            restore(token)
    return False


async def read(caller: TimedCaller, origin: str) -> tuple[Shapes, Shapes]:
    """Return the list of an origin, and all that this process has ever seen in it. It may raise an Error."""
    key = _key_of(origin)
    hit = caller.node.native.peek(key, _TERMS.reading) if is_ready(caller.node) else None
    if type(hit) is not Hit:
        hit = await _find(caller, key)
    listed = {} if hit is None else _parsed(hit.value)
    return listed, _remember(caller.node, key, listed)


def seen(node: Node, origin: str) -> Shapes:
    """Return all that this process has seen in the list of an origin."""
    return _seen.get(node, {}).get(_key_of(origin), {})


async def _find(caller: TimedCaller, key: bytes) -> Hit | None:
    token = collecting.set(None)  # the result of a cached function does not depend on a list
    try:
        return await caller.lookup(_TERMS, (key, b""), PROMPTLY)
    finally:
        restore(token)


def _remember(node: Node, key: bytes, news: Shapes) -> Shapes:
    lists = _seen.setdefault(node, {})
    known = lists.get(key, {})
    if news.items() <= known.items():
        return known
    merged = known | {cache: known.get(cache, 0) | shapes for cache, shapes in news.items()}
    for oldest in sorted((name for name in merged if name != CHANGED), key=news.__contains__)[:-CACHES_MAX]:
        del merged[oldest]
    lists[key] = merged
    return merged


@functools.lru_cache(ORIGINS_REMEMBERED)
def _key_of(origin: str) -> bytes:
    return b"%s=%d.%d" % (NAMES.prefix, FORMAT, _hash_of(origin) % LISTS)


def _hash_of(origin: str) -> int:
    return zlib.crc32(origin.encode("utf-8", "replace"))


@functools.lru_cache(LISTS)
def _parsed(value: bytes) -> Shapes:
    return {cache: int(shapes, 16) for cache, _, shapes in (each.rpartition(b"=") for each in value.split())}
