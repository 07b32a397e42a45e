"""The operations on cached responses that the C driver delegates to Python. docs/dev/HTTP.md lists the keys."""

from __future__ import annotations

import functools
import math
import weakref
from typing import NamedTuple

from ... import _native
from ..._base.interruptions import ignoring
from ..._cache.cache import Cache
from ..._cache.loading.ends import SMALL_BYTES_MAX
from ..._keys.keys import Names
from ..._native import FRESH, Error, Hit, target_key
from ..._node.node import Node
from .._model.calls import Call
from .._paths import directory, generations
from .._paths.callers import TimedCaller
from .._paths.results import Results
from .._sending import waits
from . import invalidation

STORED_S_MAX = 30 * 86400  # the same limit as for an entry
GENERATION_FORMAT = b".2"  # the suffix of a generation that has tags; generations of 0.13.0 have no tags
_START_OF_GENERATIONS = directory.start_of_keys(directory.DEFAULT)

_stores: weakref.WeakSet[Store] = weakref.WeakSet()


class Layout(NamedTuple):
    """What the driver needs of a cache."""

    node: Node
    native: _native.Node
    names: Names
    lists: dict[bytes, directory.Seen]
    start: bytes  # the prefix of the cache's keys
    start_of_generations: bytes
    start_of_own: bytes  # the key prefix under which 0.14.0 keeps this cache's generations
    reading: int
    asked_ttl_ms: int
    small_bytes_max: int


class Store(Results):
    """The responses in one cache, for sync or for async callers."""

    def __init__(self, cache: Cache, *, is_async: bool) -> None:
        super().__init__(cache, is_async=is_async)
        node = self.node
        self.cache_name = generations.cache_of(self.names)
        self.delete = functools.partial(invalidation.delete_places, node)
        self._start_of_own = directory.start_of_keys(self.cache_name)
        self._start = b"%s:%s:" % (self.names.prefix, directory.NAME)
        starts = self._start, _START_OF_GENERATIONS, self._start_of_own
        of_values = self.terms.reading, self.terms.asked_ttl_ms, SMALL_BYTES_MAX
        self.layout = Layout(node, node.native, self.names, directory.lists_of(node), *starts, *of_values)
        _stores.add(self)

    # Generations.

    def generation_keys(self, call: Call) -> list[bytes]:
        """Return the keys of a read's generations, also those that 0.14.0 has in a named cache."""
        starts = dict.fromkeys((_START_OF_GENERATIONS, self._start_of_own))
        return [target_key(start, target) for start in starts for target in call.targets]

    def depend_on_paths(self, call: Call) -> None:
        """Let an invalidation of a read also invalidate the result of the caller's cached function."""
        tags = generations.tags_of(self.node, call.origin, call.path)
        for key in self.generation_keys(call):  # clearing a named cache deletes only that cache's generations
            self.depend_on(key, tags)

    async def own_generations(self, call: Call) -> list[bytes]:
        """Return this named cache's generations from 0.14.0, if none is missing and writes still invalidate them."""
        with waits.counted(call):
            if self.cache_name == directory.DEFAULT or self.cache_name not in await self.read_list(call):
                return []
        values = []
        for origin, path in call.targets:
            value = await self.find_text(target_key(self._start_of_own, (origin, path)), call)
            if value and not value.endswith(GENERATION_FORMAT):  # a 0.13.0 generation has a second part
                value += await self.find_text(target_key(self._start_of_own, (origin, value.hex())), call)
            values.append(value)
        return values if all(value.endswith(GENERATION_FORMAT) for value in values) else []

    async def find_generation(self, call: Call) -> bytes:
        """Return the present generation of a read's own path, or b"" if it has none."""
        start = self._start_of_own if await self.own_generations(call) else _START_OF_GENERATIONS
        return await self.find_text(target_key(start, call.targets[0]), call)

    async def read_list(self, call: Call) -> directory.Words:
        """Return the list of a call's origin (see directory.py), or an empty dict if reading it takes too long."""
        wait_s = min(call.fleet_s or math.inf, waits.healthy_s(self.node))
        with ignoring(Error):
            return await directory.read(TimedCaller(self.node, wait_s, is_async=call.is_async), call.origin)
        return {}

    # Entries.

    async def find(self, key: bytes, call: Call, refused_token: bytes = b"") -> Hit | None:
        """Return the entry from any worker, unless it has `refused_token`. Never wait for another caller's fetch."""
        with waits.counted(call):
            return await self.find_anywhere(key, call.fleet_s, refused_token)

    async def find_former(self, key_end: bytes, call: Call) -> Hit | None:
        """Return the entry that 0.13.0 has stored for a digest and a generation."""
        return await self.find(b"%se%s" % (self._start, key_end), call)

    async def drop_copies(self, call: Call, began: float) -> None:
        """Drop the other workers' copies of an entry that a load has replaced. `began` is when that load began."""
        if self.node.enabled:
            with ignoring(Error):
                await waits.tell(self.renew(call.key, began), waits.news_s(call), is_async=call.is_async)

    def successor_key(self, key: bytes, token: bytes) -> bytes:
        return self._key_beside(b"s", key) + token.hex().encode()

    def _key_beside(self, kind: bytes, key: bytes) -> bytes:
        """Return an auxiliary key for an entry's key. No worker keeps a copy of the auxiliary key's value."""
        return b"(%s%s%s" % (self._start.removeprefix(b"("), kind, key.removeprefix(self._start))

    # Progress.

    async def note_progress(self, call: Call) -> None:
        """Tell the callers that wait for an entry that its fetch has just received bytes."""
        with ignoring(Error):
            ttl_s = min(call.fetch_s, STORED_S_MAX)
            await self.add(self._key_beside(b"p", call.key), True, ttl_s, waits.LOOKUP_S_MIN, FRESH)

    async def silence_s(self, call: Call) -> float:
        """Return how long ago a fetch of this entry has last received something."""
        hit = await self.find_anywhere(self._key_beside(b"p", call.key), call.fleet_s)
        return math.inf if hit is None else hit.age_ms / 1000

    async def take_repeat(self, call: Call) -> bool:
        """Return whether this caller may repeat a stalled fetch. If so, no other caller may do that for a while."""
        with ignoring(Error):
            return await self.add(
                self._key_beside(b"p", call.key) + b"r", True, call.hang_s, waits.healthy_s(self.node)
            )
        return True

    # Notes.

    async def add_note(self, name: bytes) -> bool:
        """Store a note unless there is one of this name, and return whether there was none."""
        return await self.add(b"%sn%s" % (self._start, name), b"", STORED_S_MAX, waits.LOOKUP_S_MIN)

    async def find_note(self, name: bytes, call: Call) -> bytes:
        """Return a note, or b"" if there is none."""
        return await self.find_text(b"%sn%s" % (self._start, name), call)

    async def find_text(self, key: bytes, call: Call) -> bytes:
        hit = await self.find(key, call)
        return b"" if hit is None else hit.value


def nodes_with_stores() -> set[Node]:
    """Return the nodes in which this process keeps responses."""
    return {store.node for store in _stores.copy()}
