"""Finds and loads the values of `peerage.http` by their full keys, for sync or async callers.

They are readonly results, and count as no requests of the application. The cache's options and open transactions don't
apply to them, so their loads need none of the rules of `_cache/loading`. A cached function that finds one does not
depend on it, except through `depend_on`.
"""

from __future__ import annotations

import asyncio
import contextvars
import math
import os
import time
from itertools import starmap
from typing import Any

from ..._base import greenlets
from ..._base.interruptions import expected, ignoring
from ..._cache import asking
from ..._cache.cache import Cache
from ..._cache.dependent.runs import enclosing
from ..._cache.integration_api import is_ready
from ..._cache.loading import ends
from ..._cache.loading.answers import Failure, Verdict
from ..._cache.loading.attempt import run_blocking
from ..._cache.loading.callers import Caller
from ..._cache.loading.single import UNREADABLE, UNTRACED, warn_of_loop
from ..._cache.loading.steps import UNCOUNTED
from ..._cache.terms import Loaded, Terms
from ..._config.options import STANDARD
from ..._errors import errors
from ..._keys.keys import FullTag
from ..._native import (
    FRESH,
    HERE,
    LOADS,
    MISS,
    NO_WAIT,
    PASS,
    RESULT,
    SKIP_LOADS,
    ClosedError,
    Error,
    Hit,
    Load,
    LoadLostError,
    Manifest,
    TooBigError,
    chain,
    encode,
)
from ..._node import tracing
from ..._node.writes import Change, Item, Verb, new_tuple
from .callers import TimedCaller, wait_ms

REDIS_UP = 2  # the value of the statistic `redis_state` while Redis is connected
NAME = "a shielded client"  # for the log


class Results:
    """Finds and loads the values of `peerage.http` in one cache."""

    def __init__(self, cache: Cache, *, is_async: bool) -> None:
        self.node = cache._node
        self.names = cache._names
        self.caller: Caller = cache._task_caller if is_async else cache._caller
        self.terms = Terms(self.names, **{**STANDARD, "readonly": True})
        self.terms.flags = RESULT
        self.terms.function_name = NAME

    async def tenant(self) -> bytes:
        """Return what the cache's `vary` gives for this caller."""
        variation = self.names.variation
        if variation is None:
            return b""
        if self.caller.is_async:
            return await variation.end_of_run(variation.end_when_called())
        return variation.end()

    async def start(self) -> None:
        if self.caller.is_async:
            await self.node.aready()
        else:
            self.node.ready()

    def find_here(self, key: bytes) -> Hit | None:
        """Return the fresh value that this process has. It never waits."""
        try:
            hit = self.node.native.peek(key, self.terms.reading) if is_ready(self.node) else MISS
        except ClosedError:
            return None
        return None if hit is MISS else hit

    async def find(self, key: bytes, wait_s: float | None, refused_token: bytes = b"") -> Hit | None:
        """Return the value that any worker has, or None. It is also None after an error, or after `wait_s`.

        This waits for nobody's load.
        """
        with ignoring(Error):
            return await Loading(self, key).ask(SKIP_LOADS, wait_s, refused_token=refused_token)
        return None

    def depend_on(self, key: bytes, tag: FullTag) -> None:
        """Let a delete of this key or tag from now on also invalidate the result of the caller's cached function."""
        if (outer := enclosing()) is not None:
            outer.add_call(self.node.native, key, b"", self.names.tag(tag), None, b"")

    async def drop_copies(self, key: bytes, began: float) -> None:
        """Drop the other workers' copies of a value that a load has replaced. `began` is when that load began."""
        since_ms = math.ceil((time.monotonic() - began) * 1000)
        caller = TimedCaller(self.node, is_async=self.caller.is_async)
        await caller.change(Change(Verb.RENEW, [(key, b"")], amount=since_ms))

    async def prefer_redis(self, key: bytes) -> None:
        """Without peers, drop this process's copy of a key, so that it learns what others have stored in Redis."""
        node = self.node
        if node.enabled or not node.has_redis or node.native.stats()["redis_state"] != REDIS_UP:
            return
        with Loading(self, key) as loading:
            await loading.ask(LOADS | FRESH | HERE, None)
            # A result that is not stored removes the copy; if it reaches anybody, it counts as a miss.
            if loading.is_ours:
                loading.end_with([Item(b"", *encode(os.urandom(8).hex().encode(), False), 0)])


class Loading:
    """One caller's request for a key, and the load that it may get. The end of its block passes an open load on.

    with Loading(results, key) as loading:
        hit = await loading.ask(LOADS, wait_s)
        if loading.is_ours:
            await loading.finish(make_value(), ttl_s)
    """

    __slots__ = ("_claims", "_key", "_links", "_results", "_token", "is_ours")

    def __init__(self, results: Results, key: bytes) -> None:
        self._results = results
        self._key = key
        self._claims: list[Any] = []  # the engine's answer, as in `Caller.ask`
        self._token: contextvars.Token[Any] | None = None
        self.is_ours = False  # this caller must make the value

    @property
    def is_relief(self) -> bool:
        """Whether the load is ours because another caller's is late. That one may still bring the value."""
        return type(self._claims[0]) is Load and self._claims[0].is_relief

    def __enter__(self) -> Loading:
        return self

    def __exit__(self, *_: object) -> None:
        if self._claims and type(self._claims[0]) is Load:
            self._results.node.native.lose(self._claims.pop().load_id)
        if self._token is not None:
            self._links.clear()  # a task that began meanwhile, and that goes on, has a copy of the context
            greenlets.restore(self._token)

    async def ask(
        self,
        flags: int,
        wait_s: float | None,
        run_s: float | None = None,
        label: bytes = UNCOUNTED,
        refused_token: bytes = b"",
    ) -> Hit | None:
        """Return the key's value, or None: for a miss, a skipped load, or a load that `is_ours`.

        Raise the exception of another caller's load, or LoadTimeout after `wait_s`. Another caller repeats our load
        after `run_s`, and the key's owner counts it under `label`. A value that ends with `refused_token` counts as
        missing."""
        results = self._results
        node = results.node
        claims = self._claims
        is_async = results.caller.is_async
        if not is_async and asyncio._get_running_loop() is not None:  # a load may need the loop that this call blocks
            flags |= NO_WAIT
            if flags & LOADS:
                warn_of_loop(_Blocker)
        terms = results.terms
        request = (
            *(self._key, b"", label if flags & LOADS else b"", terms.asked_ttl_ms, 0, wait_ms(run_s), wait_ms(wait_s)),
            *(flags if flags & FRESH else flags | RESULT, terms.reading, b"", refused_token),
        )
        if is_async or node.in_greenlets or tracing.tracer is not None:
            await self._send(request)
        else:
            self._send_here(request)
        said = claims[0]
        if type(said) is Load:
            self._links = list(said.chain)
            self._token = chain.set(self._links)
            self.is_ours = True
            return None
        if type(said) is Hit and type(said[0]) is not Manifest:
            return said
        answer = await results.caller.read(terms, (self._key, b""), flags, said, False)
        if type(answer) is Hit:
            return answer
        if not flags & LOADS or answer is Verdict.LOADING:
            return None
        if type(answer) is Failure:
            raise answer.error
        if answer is Verdict.INCOMPLETE and label is not UNCOUNTED:  # the reader has deleted the remains
            return await self.ask(flags, wait_s, run_s, UNCOUNTED, refused_token)
        if answer is not Verdict.UNCACHED:
            raise LoadLostError(UNREADABLE)
        self.is_ours = True  # the value then goes nowhere, as with a closed node
        return None

    def _send_here(self, request: tuple[Any, ...]) -> None:
        try:
            self._claims[:] = starmap(self._results.node.ready().ask, (request,))
        except ClosedError:
            self._claims[:] = [PASS]

    async def _send(self, request: tuple[Any, ...]) -> None:
        """Send a request to the node, and put the answer into `_claims`.

        A greenlet lets others run even under a database lock, as its request to the upstream would.
        """
        results = self._results
        if tracing.tracer is None and results.caller.is_async:
            self._claims[:] = [await asking.ask_from_loop(results.node, request)]
            return
        with UNTRACED if tracing.tracer is None else tracing.trace_question(results.terms.usage) as answered:
            if results.caller.is_async:
                self._claims[:] = [await asking.ask_from_loop(results.node, request)]
            else:
                with greenlets.releasing_hub():
                    self._send_here(request)
            answered(self._claims[0])

    async def finish(self, value: object, ttl_s: float, tag: FullTag | None = None) -> None:
        """End our load with a plain value. With a `ttl_s` of 0, only those who wait get it."""
        if type(self._claims[0]) is not Load:
            return
        results = self._results
        tags = b"" if tag is None else results.names.tag(tag)
        try:
            kind, content = encode(value, False, None, ends.SMALL_BYTES_MAX)
        except expected(TooBigError):
            items = await self._large_items(Loaded(value, ttl=ttl_s, tags=() if tag is None else (tag,)))
        else:
            items = [new_tuple(Item, (b"", kind, content, max(math.ceil(ttl_s * 1000), 0), 0, tags))]
        self.end_with(items)

    async def _large_items(self, value: Loaded[Any]) -> list[Item]:
        """Return the items of a large value, after writing its pieces if it needs any.

        If no worker can store the value, remove the older value that it replaces.
        """
        terms = self._results.terms
        native = self._results.node.native
        is_async = self._results.caller.is_async
        items = terms.items(native, value)
        if ends.needs_pieces(native, items):
            items = await run_blocking(is_async, ends.write_pieces, native, terms, items)
        if ends.is_unstored(native, items[0]) and native.has_older(self._claims[0].load_id):
            await run_blocking(is_async, ends.make_way, native, terms, {(self._key, b""): items[0]})
        return items

    def end_with(self, items: list[Item]) -> None:
        if type(self._claims[0]) is Load:
            self._results.node.native.finish(self._claims[0].load_id, items)
            self._claims.clear()

    def fail(self, error: Exception) -> None:
        """End our load with an exception that has only plain values. The key keeps its value."""
        if type(self._claims[0]) is Load:
            self._results.node.native.fail(self._claims[0].load_id, errors.encode(error), None, 0)
            self._claims.clear()


class _Blocker:
    """Stands for a sync client that blocks an event loop, so that the log can name it."""

    __qualname__ = NAME.capitalize()
