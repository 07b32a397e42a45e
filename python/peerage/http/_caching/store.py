"""Keeps responses in a cache.

It has five kinds of keys. All their values are results of ordinary loads, so they may be evicted:

    generation   a random text for each path, which is part of the keys of that path's entries (http/_paths)
    entry        a response. For the store it is fresh for as long as it is of any use, and the exchange judges its age.
                 Each fetch is this key's load
    successor    the load of this key is the right to revalidate one entry, where a conditional load can't give that
    progress     says when a slow fetch has last received something, so that its waiters' timeouts begin anew
    note         a short text that never changes, such as a stored ETag (contradictions.py)
"""

from __future__ import annotations

import functools
import math
import os
import time
import weakref
from typing import Any, NamedTuple

from ..._adapters.http.headers import Headers
from ..._adapters.http.urls import Target
from ..._base.interruptions import expected, ignoring
from ..._cache.cache import Cache
from ..._cache.integration_api import is_ready
from ..._native import FRESH, LOADS, ClosedError, Error, Hit, LoadTimeout, collecting, find_response, target_key
from ..._node.node import Node
from ..._node.writes import new_tuple
from .._model.calls import Call
from .._model.records import PathTerms
from .._paths import directory, generations
from .._paths.callers import TimedCaller
from .._paths.results import Loading, Results
from .._sending import waits

STORED_S_MAX = 30 * 86400  # as for an entry
UNLISTED_S = 10.0  # the lifetime of a generation that the writes of 0.14.0 may miss, because it could not be listed
GENERATION_FORMAT = b".2"  # ends a generation that has tags. Those of 0.13.0 have none
GENERATION_BYTES = 18
_START_OF_GENERATIONS = generations.start_of_keys(directory.DEFAULT)

_stores: weakref.WeakSet[Store] = weakref.WeakSet()


class SlowFleetError(Error):
    """The fleet has used up its share of a caller's timeout."""


class Generations(NamedTuple):
    """The keys of a read's generations: that of its path, and for a POST also that of the path which it searches."""

    keys: tuple[bytes, ...]
    targets: tuple[Target, ...]
    own_keys: tuple[bytes, ...]  # where 0.14.0 has them, if this is a named cache


class Name(NamedTuple):
    """The key of a read, what that key is made of, and the terms by which the read judges its entry."""

    key: bytes
    digest: bytes
    headers: Headers  # the headers that are part of the key
    terms: PathTerms
    tenant: bytes
    former_generation: bytes  # the generation of its path if 0.13.0 has made that, and otherwise empty


class Store:
    """The responses in one cache, for sync or for async callers."""

    def __init__(self, cache: Cache, *, is_async: bool) -> None:
        self._results = Results(cache, is_async=is_async)
        self._is_async = is_async
        self.node = self._results.node
        self.names = self._results.names
        self.tenant = self._results.tenant
        self.prefer_redis = self._results.prefer_redis
        self.loading = functools.partial(Loading, self._results)
        self.cache_name = generations.cache_of(self.names)
        self._start_of_own = generations.start_of_keys(self.cache_name)
        self._start = b"%s:%s:" % (self.names.prefix, generations.NAME)
        self._start_without_copies = b"(" + self._start.removeprefix(b"(")
        self._start_of_entries = self._start + b"e"
        self._layout = self._start_of_entries, GENERATION_FORMAT, self._results.terms.reading
        _stores.add(self)

    @property
    def is_ready(self) -> bool:
        """Whether a request to the node would not have to wait for its start."""
        return is_ready(self.node)

    def find_here(
        self, of_paths: Generations, parts: tuple[Any, ...]
    ) -> tuple[bytes, Headers, bytes | None, Hit | None]:
        """Return a request's digest and keyed headers, and its key and entry if this process has them."""
        if collecting.get() is not None:
            tags = generations.tags_of(self.node, of_paths.targets[0])
            for key in *of_paths.keys, *of_paths.own_keys:  # clearing a named cache reaches only the latter
                self._results.depend_on(key, tags)
        node = self.node
        is_usable = is_ready(node)
        found = find_response(node.native if is_usable else None, self._layout, of_paths.keys, parts)
        if found[3] is not None or not of_paths.own_keys or not is_usable:
            return found
        with ignoring(ClosedError):
            listed = directory.peek(node, of_paths.targets[0].origin)
            if self.cache_name in listed:
                return find_response(node.native, self._layout, of_paths.own_keys, parts)
            if listed:
                return found
        return *found[:2], None, None  # `entry_key` must ask for the list

    # Generations.

    def generations_of(self, *targets: Target) -> Generations:
        keys = tuple([target_key(_START_OF_GENERATIONS, target) for target in targets])
        is_named = self.cache_name != directory.DEFAULT
        own_keys = tuple([target_key(self._start_of_own, target) for target in targets]) if is_named else ()
        return new_tuple(Generations, (keys, targets, own_keys))

    async def entry_key(self, of_paths: Generations, digest: bytes, call: Call) -> tuple[bytes, bytes]:
        """Return the key of a request's entry in the present generations of its paths, or raise SlowFleetError.

        Also return the `former_generation` of its Name."""
        values = await self._generations_at(of_paths.keys, of_paths.targets, call, is_default=True)
        if of_paths.own_keys:
            values = await self._find_own(of_paths, call) or values
        return self._start_of_entries + digest + b"".join(values), values[0][:-GENERATION_BYTES]

    async def _find_own(self, of_paths: Generations, call: Call) -> list[bytes]:
        """Return the generations that 0.14.0 has made in this named cache, if it has all, and writes reach them."""
        with waits.counted(call):
            if not of_paths.own_keys or self.cache_name not in await self.read_list(of_paths.targets[0].origin, call):
                return []
        values = await self._generations_at(of_paths.own_keys, of_paths.targets, call, is_default=False)
        return values if all(value.endswith(GENERATION_FORMAT) for value in values) else []

    async def _generations_at(
        self, keys: tuple[bytes, ...], targets: tuple[Target, ...], call: Call, *, is_default: bool
    ) -> list[bytes]:
        """Return the generations of paths in the default cache or in this one. Only the former makes a missing one."""
        values = []
        for key, target in zip(keys, targets, strict=True):
            value = await (self._load_generation(key, target, call) if is_default else self.find_text(key, call))
            if value and not value.endswith(GENERATION_FORMAT):
                # Replacing one that 0.13.0 has made would disown running fetches, so it gets a second one.
                start = _START_OF_GENERATIONS if is_default else self._start_of_own
                second = target_key(start, (target.origin, value.hex()))
                value += (await self._generations_at((second,), (target,), call, is_default=is_default))[0]
            values.append(value)
        return values

    def generation_in(self, name: Name) -> bytes:
        """Return the generation in the key of a GET or a HEAD, without a supplement."""
        return name.former_generation or name.key[-GENERATION_BYTES:]

    async def find_generation(self, of_paths: Generations, call: Call) -> bytes:
        """Return the present generation of a read's own path, or b"" if it has none."""
        keys = of_paths.own_keys if await self._find_own(of_paths, call) else of_paths.keys
        return await self.find_text(keys[0], call)

    async def _load_generation(self, key: bytes, target: Target, call: Call) -> bytes:
        if not is_ready(self.node):
            await self.start()
        began = time.monotonic()
        try:
            with self.loading(key) as loading:
                hit = await loading.ask(LOADS, waits.fleet_s(call))
                if hit is not None:
                    return bytes(hit.value)
                value = os.urandom(8).hex().encode() + GENERATION_FORMAT
                is_listed = await self.read_list(target.origin, call)
                ttl_s = STORED_S_MAX if is_listed or not generations.is_mixed(self.node) else UNLISTED_S
                await loading.finish(value, ttl_s, generations.tags_of(self.node, target))
                return value
        except expected(LoadTimeout):
            raise SlowFleetError("the other workers have not answered within a quarter of a timeout") from None
        finally:
            call.count_wait(began)

    async def start(self) -> None:
        """Start the node. No request's timeout limits that, or pays for it."""
        with ignoring(ClosedError):
            await self._results.start()

    async def read_list(self, origin: str, call: Call) -> directory.Words:
        """Return an origin's list, or no words if that takes too long."""
        wait_s = min(waits.fleet_s(call) or math.inf, waits.healthy_s(self.node))
        with ignoring(Error):
            return await directory.read(TimedCaller(self.node, wait_s, is_async=self._is_async), origin)
        return {}

    # Entries.

    async def find(self, key: bytes, call: Call, refused_token: bytes = b"") -> Hit | None:
        """Return the entry that any worker has, unless it has this token. It waits for nobody's fetch."""
        with waits.counted(call):
            return await self._results.find(key, waits.fleet_s(call), refused_token)

    async def find_former(self, key_end: bytes, call: Call) -> Hit | None:
        """Return the entry that 0.13.0 has stored for a digest and a generation."""
        return await self.find(self._start_of_entries + key_end, call)

    async def drop_copies(self, name: Name, call: Call, began: float) -> None:
        """Drop the other workers' copies of an entry that a load has replaced. `began` is when that load began."""
        if self.node.enabled:
            with ignoring(Error):
                await waits.tell(self._results.drop_copies(name.key, began), waits.news_s(call), is_async=call.is_async)

    def successor_key(self, name: Name, token: bytes) -> bytes:
        return b"%ss%s%s" % (self._start_without_copies, name.key.removeprefix(self._start), token.hex().encode())

    # Progress.

    async def note_progress(self, key: bytes, fetch_s: float) -> None:
        """Tell those who wait for the fetch of an entry that it has just received something."""
        with ignoring(Error), self.loading(self._progress_key(key)) as loading:
            await loading.ask(LOADS | FRESH, waits.LOOKUP_S_MIN)
            if loading.is_ours:
                await loading.finish(True, min(fetch_s, STORED_S_MAX))

    async def silence_s(self, key: bytes, call: Call) -> float:
        """Return how long ago a fetch of this entry has last received something."""
        hit = await self._results.find(self._progress_key(key), waits.fleet_s(call))
        return math.inf if hit is None else hit.age_ms / 1000

    async def take_repeat(self, key: bytes, for_s: float) -> bool:
        """Return whether this caller may repeat a fetch that has fallen silent. No other then may for so long."""
        with ignoring(Error), self.loading(self._progress_key(key + b"r")) as loading:
            if await loading.ask(LOADS, waits.healthy_s(self.node)) is not None:
                return False
            await loading.finish(True, for_s)
        return True

    def _progress_key(self, key: bytes) -> bytes:
        return b"%sp%s" % (self._start_without_copies, key.removeprefix(self._start))

    # Notes.

    async def add_note(self, name: bytes, text: bytes) -> bytes:
        """Store a note unless there is one of this name, and return the stored one."""
        key = b"%sn%s" % (self._start, name)
        hit = self._results.find_here(key)
        if hit is None:
            with self.loading(key) as loading:
                hit = await loading.ask(LOADS, waits.LOOKUP_S_MIN)
                if hit is None:
                    await loading.finish(text, STORED_S_MAX)
                    return text
        return bytes(hit.value)

    async def find_note(self, name: bytes, call: Call) -> bytes:
        """Return a note, or b"" if there is none."""
        return await self.find_text(b"%sn%s" % (self._start, name), call)

    async def find_text(self, key: bytes, call: Call) -> bytes:
        with waits.counted(call):
            hit = self._results.find_here(key) or await self._results.find(key, waits.fleet_s(call))
        return b"" if hit is None else hit.value


def nodes_with_stores() -> set[Node]:
    """Return the nodes in which this process keeps responses."""
    return {store.node for store in _stores.copy()}
