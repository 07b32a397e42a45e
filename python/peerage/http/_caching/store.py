"""Keeps responses in a cache.

It has five kinds of keys. All their values are results of ordinary loads, so they may be evicted:

    generation   a random text for each path, which is part of the keys of that path's entries (http/_paths)
    entry        an `Entry`. For the engine it is fresh for as long as it is of any use, and we judge its age ourselves.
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
from ..._keys.keys import FullTag
from ..._native import FRESH, LOADS, ClosedError, Error, Hit, LoadTimeout, collecting, find_response, path_shape
from ..._node.node import Node
from ..._node.writes import new_tuple
from .._model.cache_rules import PathTerms
from .._model.calls import Call
from .._model.entries import STORED_S_MAX, Entry, unpack
from .._paths import directory, generations
from .._paths.callers import TimedCaller
from .._paths.results import Loading, Results
from .._sending import waits
from . import invalidation

UNLISTED_S = 10.0  # the lifetime of a generation that some writes may miss, because it could not be listed
GENERATION_FORMAT = b".2"  # ends a generation that is listed and has its origin's tag. Those of 0.13.0 lack both

_stores: weakref.WeakSet[Store] = weakref.WeakSet()


class SlowFleetError(Error):
    """The fleet has used up its share of a caller's timeout."""


class Generations(NamedTuple):
    """The keys of a read's generations: that of its path, and for a POST also that of the path which it searches."""

    keys: tuple[bytes, ...]
    targets: tuple[Target, ...]
    tag: FullTag


class Name(NamedTuple):
    """The key of a read, what that key is made of, and the terms by which the read judges its entry."""

    key: bytes
    digest: bytes
    headers: Headers  # the headers that are part of the key
    terms: PathTerms
    tenant: bytes
    former_generation: bytes  # the generation of its path if 0.13.0 has made that, and otherwise empty


class Found(NamedTuple):
    """An entry, and the tier that it has come from. That is "load" if it was fetched just now."""

    entry: Entry
    tier: str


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
        self, of_paths: Generations, terms: PathTerms, parts: tuple[Any, ...]
    ) -> tuple[bytes, Headers, bytes | None, Hit | None, float | None]:
        """Return what this process knows of a request with these parts, without waiting.

        That is its digest, its keyed headers, its key, its entry, and that entry's age if it is fresh."""
        if collecting.get() is not None:
            for key in of_paths.keys:
                self._results.depend_on(key, of_paths.tag)
        node = self.node
        is_usable = is_ready(node) and not invalidation.overdue
        return find_response(node.native if is_usable else None, self._layout, of_paths.keys, terms, parts)

    # Generations.

    def generations_of(self, *targets: Target) -> Generations:
        keys = tuple([generations.key_of(self.cache_name, target) for target in targets])
        return new_tuple(Generations, (keys, targets, generations.tag_of(targets[0].origin)))

    async def entry_key(self, of_paths: Generations, digest: bytes, call: Call) -> tuple[bytes, bytes]:
        """Return the key of a request's entry in the present generations of its paths, or raise SlowFleetError.

        Also return the `former_generation` of its Name."""
        entry_key = self._start_of_entries + digest
        former = b""
        for key, target in zip(of_paths.keys, of_paths.targets, strict=True):
            if invalidation.overdue and invalidation.is_overdue(target):
                raise SlowFleetError("an earlier write still waits for its invalidation")
            value = await self._load_generation(key, target, call)
            if not value.endswith(GENERATION_FORMAT):
                if target is of_paths.targets[0]:
                    former = value
                # Replacing one that 0.13.0 has made would disown running fetches, so it gets a second one.
                supplement_key = generations.key_of(self.cache_name, Target(target.origin, value.hex()))
                value += await self._load_generation(supplement_key, target, call)
            entry_key += value
        return entry_key, former

    def generation_in(self, name: Name) -> bytes:
        """Return the generation in the key of a GET or a HEAD."""
        return name.former_generation or name.key[len(self._start_of_entries) + len(name.digest) :]

    async def find_generation(self, of_paths: Generations, call: Call) -> bytes:
        """Return the present generation of a read's own path, or b"" if it has none."""
        return await self._find_text(of_paths.keys[0], call)

    async def _load_generation(self, key: bytes, target: Target, call: Call) -> bytes:
        if not is_ready(self.node):
            await self._start_node(call)
        began = time.monotonic()
        try:
            with self.loading(key) as loading:
                hit = await loading.ask(LOADS, waits.fleet_s(call))
                if hit is not None:
                    return bytes(hit.value)
                value = os.urandom(8).hex().encode() + GENERATION_FORMAT
                ttl_s = STORED_S_MAX if await self._enlist(target, call) else UNLISTED_S
                await loading.finish(value, ttl_s, generations.tag_of(target.origin))
                return value
        except expected(LoadTimeout):
            raise SlowFleetError("the other workers have not answered within a quarter of a timeout") from None
        finally:
            call.count_wait(began)

    async def _start_node(self, call: Call) -> None:
        with waits.counted(call), ignoring(ClosedError):
            start = self._results.start
            if not await waits.ends_within(
                waits.fleet_s(call), start, self.node, is_async=call.is_async, name=self.node
            ):
                raise SlowFleetError("this worker is still joining its fleet")

    async def _enlist(self, target: Target, call: Call) -> bool:
        """Let all writes know that this cache has such a path, and return whether that has succeeded in time."""
        shape = path_shape(target.path)
        if directory.is_listed(self.node, target.origin, self.cache_name, shape):
            return True
        wait_s = min(waits.fleet_s(call) or math.inf, waits.healthy_s(self.node))
        caller = TimedCaller(self.node, wait_s, is_async=self._is_async)
        with ignoring(Error):
            return await directory.enlist(caller, target.origin, self.cache_name, shape)
        return False

    # Entries.

    async def find(self, name: Name, call: Call, refused_token: bytes = b"") -> Found | None:
        """Return the entry that any worker has, unless it has this token. It waits for nobody's fetch."""
        with waits.counted(call):
            return found_in(await self._results.find(name.key, waits.fleet_s(call), refused_token), name)

    async def find_former(self, name: Name, digest: bytes, origin: str, call: Call) -> Hit | None:
        """Return what 0.13.0 has stored under a digest, unless an invalidation of its origin may have missed that."""
        with waits.counted(call), ignoring(Error):
            hit = await self._results.find(
                self._start_of_entries + digest + name.former_generation, waits.fleet_s(call)
            )
            caller = TimedCaller(self.node, is_async=self._is_async)
            changed = hit and (await directory.read(caller, origin))[1].get(directory.CHANGED, 0)
            return None if changed and changed & directory.bit_of(origin) else hit
        return None

    async def drop_copies(self, name: Name, call: Call, began: float) -> None:
        """Drop the other workers' copies of an entry that a load has replaced. `began` is when that load began."""
        if self.node.enabled:
            drop = functools.partial(self._results.drop_copies, name.key, began)
            wait_s = waits.news_s(call, self.node, time.time() - (time.monotonic() - began))
            with ignoring(Error):
                await waits.news_ends_within(wait_s, drop, self.node, is_async=self._is_async)

    def successor_key(self, name: Name, entry: Entry) -> bytes:
        return b"%ss%s%s" % (self._start_without_copies, name.key.removeprefix(self._start), entry.token.hex().encode())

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
        return await self._find_text(b"%sn%s" % (self._start, name), call)

    async def _find_text(self, key: bytes, call: Call) -> bytes:
        with waits.counted(call):
            hit = self._results.find_here(key) or await self._results.find(key, waits.fleet_s(call))
        return b"" if hit is None else hit.value


def nodes_with_stores() -> set[Node]:
    """Return the nodes in which this process keeps responses."""
    return {store.node for store in _stores.copy()}


def found_in(hit: Hit | None, name: Name) -> Found | None:
    return None if hit is None else new_tuple(Found, (unpack(hit, name.terms), hit.tier))
