"""Looks up and loads the values of `peerage.http` from a thread, a greenlet or a task. docs/dev/HTTP.md has their keys.

The values are readonly results, and their lookups don't count as requests of the application. The cache's options and
open transactions don't apply to them, so their loads need none of the rules of `_cache/loading`. A cached function that
reads such a value does not depend on it, except through `Steps.depend`.
"""

from __future__ import annotations

import asyncio
import functools
import math
import os
import weakref
from collections.abc import Callable
from itertools import starmap
from typing import Any, NamedTuple

from ... import _native
from ..._base import greenlets
from ..._base.interruptions import ignoring
from ..._cache import asking
from ..._cache.cache import Cache
from ..._cache.integration_api import is_ready
from ..._cache.loading import ends
from ..._cache.loading.answers import Failure, Verdict
from ..._cache.loading.attempt import run_blocking
from ..._cache.loading.callers import Caller
from ..._cache.loading.single import UNREADABLE, UNTRACED, warn_of_loop
from ..._cache.loading.steps import UNCOUNTED
from ..._cache.terms import Loaded, Terms
from ..._config.options import STANDARD
from ..._keys.keys import Names, without_versions
from ..._native import (
    FRESH,
    HERE,
    LOADS,
    NO_WAIT,
    PASS,
    RESULT,
    SKIP_LOADS,
    ClosedError,
    Error,
    Hit,
    Load,
    LoadLostError,
    encode,
    target_key,
)
from ..._node import tracing
from ..._node.node import Node
from ..._node.writes import Item
from .._model.calls import Call
from .._paths import directory
from .._paths.callers import TimedCaller, wait_ms
from .._sending import waits
from . import invalidation

STORED_S_MAX = 30 * 86400  # the same limit as for an entry
GENERATION_FORMAT = b".2"  # the suffix of a generation that has tags; generations of 0.13.0 have no tags
_START_OF_GENERATIONS = directory.start_of_keys(directory.DEFAULT)
REDIS_UP = 2  # the value of the statistic `redis_state` while Redis is connected
NAME = "a shielded client"  # for the log

Question = tuple[Any, ...]  # the arguments of the engine's `ask`
_LABEL, _TIMEOUT, _FLAGS = 2, 6, 7

_stores: weakref.WeakSet[Store] = weakref.WeakSet()


def changed(question: Question, wait_s: float | None, more_flags: int = 0) -> Question:
    return *question[:_TIMEOUT], wait_ms(wait_s), question[_FLAGS] | more_flags, *question[_FLAGS + 1 :]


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


class Store:
    """The responses in one cache, for sync or for async callers."""

    def __init__(self, cache: Cache, *, is_async: bool) -> None:
        self.node = node = cache._node
        self.names = cache._names
        self.cache_name = without_versions(self.names.prefix)  # as in the keys of its generations from 0.14.0
        self.is_ready = functools.partial(is_ready, node)
        self.terms = Terms(self.names, **{**STANDARD, "readonly": True})
        self.terms.flags = RESULT
        self.terms.function_name = NAME
        self._caller: Caller = cache._task_caller if is_async else cache._caller
        self._is_async = is_async
        self.delete = functools.partial(invalidation.delete_places, node)
        self._start_of_own = directory.start_of_keys(self.cache_name)
        self._start = b"%s:%s:" % (self.names.prefix, directory.NAME)
        starts = self._start, _START_OF_GENERATIONS, self._start_of_own
        of_values = self.terms.reading, self.terms.asked_ttl_ms, ends.SMALL_BYTES_MAX
        self.layout = Layout(node, node.native, self.names, directory.lists_of(node), *starts, *of_values)
        _stores.add(self)

    async def tenant(self) -> bytes:
        """Return what the cache's `vary` gives for this caller."""
        variation = self.names.variation
        assert variation is not None
        return await variation.end_of_run(variation.end_when_called()) if self._is_async else variation.end()

    async def start(self) -> None:
        """Start the node. The startup is neither limited by a request's timeout nor subtracted from it."""
        with ignoring(ClosedError):
            if self._is_async:
                await self.node.aready()
            else:
                self.node.ready()

    # Lookups.

    def asker(self) -> Callable[..., Any]:
        """Return the function that runs this caller's lookups. For a task, that function returns a coroutine."""
        node = self.node
        if self._is_async:
            return self._ask_from_loop
        if node.in_greenlets or tracing.tracer is not None or asyncio._get_running_loop() is not None:
            return self._ask_here
        return node.ready().ask

    def _ask_from_loop(self, *question: Any) -> Any:
        return asking.ask_from_loop(self.node, question) if tracing.tracer is None else self._ask_traced(question)

    async def _ask_traced(self, question: Question) -> Any:
        with tracing.trace_question(self.terms.usage) as answered:
            return answered(await asking.ask_from_loop(self.node, question))

    def _ask_here(self, *question: Any) -> Any:
        """Run a blocking lookup. A greenlet yields even under a database lock, as its upstream request would."""
        if asyncio._get_running_loop() is not None:  # a load may need the loop that this call blocks
            question = *question[:_FLAGS], question[_FLAGS] | NO_WAIT, *question[_FLAGS + 1 :]
            if question[_FLAGS] & LOADS:
                warn_of_loop(_Blocker)
        claims: list[Any] = []  # no signal handler runs between the answer and this list
        try:
            with UNTRACED if tracing.tracer is None else tracing.trace_question(self.terms.usage) as answered:
                with greenlets.releasing_hub():
                    claims += starmap(self.node.ready().ask, (question,))
                return answered(claims[0])
        except BaseException as error:
            if claims and type(claims[0]) is Load:
                self.node.native.lose(claims[0].load_id)
            if isinstance(error, ClosedError):
                return PASS
            raise

    async def read(self, question: Question, said: object) -> object:
        """Convert an answer of the engine, other than a Load, to what `load` returns."""
        flags = question[_FLAGS]
        answer = await self._caller.read(self.terms, question[:2], flags, said, False)
        if type(answer) is Hit:
            return answer
        if not flags & LOADS or answer is Verdict.LOADING:
            return None
        if type(answer) is Failure:
            raise answer.error
        if answer is Verdict.INCOMPLETE and question[_LABEL] != UNCOUNTED:  # the leftover chunks are deleted
            return await self.load((*question[:_LABEL], UNCOUNTED, *question[_LABEL + 1 :]))
        if answer is not Verdict.UNCACHED:
            raise LoadLostError(UNREADABLE)
        return PASS

    async def load(self, question: Question) -> object:
        """Return a Hit, a Load, PASS for a load whose value is not stored, or None for a miss or a skipped load.

        Raise the exception of another caller's load, or LoadTimeout."""
        said = await self._ask_from_loop(*question) if self._is_async else self._ask_here(*question)
        return said if type(said) is Load else await self.read(question, said)

    def _question(self, key: bytes, flags: int, wait_s: float | None, refused_token: bytes = b"") -> Question:
        label = UNCOUNTED if flags & LOADS else b""
        times_ms = self.terms.asked_ttl_ms, 0, 0, wait_ms(wait_s)
        flags = flags if flags & FRESH else flags | RESULT
        return key, b"", label, *times_ms, flags, self.terms.reading, b"", refused_token

    # Values.

    async def find_anywhere(self, key: bytes, wait_s: float | None, refused_token: bytes = b"") -> Hit | None:
        """Return the value that any worker has, or None. It is also None after an error, or after `wait_s`.

        This waits for nobody's load.
        """
        with ignoring(Error):
            hit = await self.load(self._question(key, SKIP_LOADS, wait_s, refused_token))
            return hit if type(hit) is Hit else None
        return None

    async def find(self, key: bytes, call: Call, refused_token: bytes = b"") -> Hit | None:
        """Do what `find_anywhere` does, and take the time off a call's timeout."""
        with waits.counted(call):
            return await self.find_anywhere(key, call.fleet_s, refused_token)

    async def find_text(self, key: bytes, call: Call) -> bytes:
        hit = await self.find(key, call)
        return b"" if hit is None else hit.value

    async def add(self, key: bytes, value: object, ttl_s: float, wait_s: float | None, flags: int = 0) -> bool:
        """Store a small, plain value as the result of a load. Return False if the key has one already."""
        items = [Item(b"", *encode(value, False), math.ceil(ttl_s * 1000))]
        answer = await self.load(self._question(key, LOADS | flags, wait_s))
        if type(answer) is Load:
            self.node.native.finish(answer.load_id, items)
        return type(answer) is not Hit

    async def large_items(self, key: bytes, load: Load, value: object, ttl_s: float) -> list[Item]:
        """Return the items of a large value, after writing its chunks if it needs any.

        If no worker can store the value, remove the older value that it replaces.
        """
        native = self.node.native
        items = self.terms.items(native, Loaded(value, ttl=ttl_s, tags=()))
        if ends.needs_pieces(native, items):
            items = await run_blocking(self._is_async, ends.write_pieces, native, self.terms, items)
        if ends.is_unstored(native, items[0]) and native.has_older(load.load_id):
            await run_blocking(self._is_async, ends.make_way, native, self.terms, {(key, b""): items[0]})
        return items

    async def prefer_redis(self, key: bytes) -> None:
        """Without peers, drop this process's copy of a key, so that it learns what others have stored in Redis."""
        node = self.node
        if not node.enabled and node.has_redis and node.native.stats()["redis_state"] == REDIS_UP:
            # A result with a ttl of 0 removes the copy. If another caller receives that result, it counts as a miss.
            await self.add(key, os.urandom(8).hex().encode(), 0, None, FRESH | HERE)

    # Generations.

    def generation_keys(self, call: Call) -> list[bytes]:
        """Return the keys of a read's generations, also those that 0.14.0 has in a named cache."""
        starts = dict.fromkeys((_START_OF_GENERATIONS, self._start_of_own))
        return [target_key(start, target) for start in starts for target in call.targets]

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

    # Keys.

    def key_of(self, kind: bytes, name: bytes) -> bytes:
        return self._start + kind + name

    def key_beside(self, kind: bytes, key: bytes) -> bytes:
        """Return an auxiliary key for an entry's key. No worker keeps a copy of the auxiliary key's value."""
        return b"(%s%s%s" % (self._start.removeprefix(b"("), kind, key.removeprefix(self._start))

    def successor_key(self, key: bytes, token: bytes) -> bytes:
        return self.key_beside(b"s", key) + token.hex().encode()


class _Blocker:
    """Stands for a sync client that blocks an event loop, so that the log can name it."""

    __qualname__ = NAME.capitalize()


def nodes_with_stores() -> set[Node]:
    """Return the nodes in which this process keeps responses."""
    return {store.node for store in _stores.copy()}
