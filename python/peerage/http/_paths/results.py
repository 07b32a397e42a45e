"""Looks up and loads the values of `peerage.http` in the engine, from a thread, a greenlet or a task.

The values are readonly results, and their lookups don't count as requests of the application. The cache's options and
open transactions don't apply to them, so their loads need none of the rules of `_cache/loading`. A cached function that
reads such a value does not depend on it, except through `depend_on`.
"""

from __future__ import annotations

import asyncio
import functools
import math
import os
import time
from collections.abc import Callable
from itertools import starmap
from typing import Any

from ..._base import greenlets
from ..._base.interruptions import ignoring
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
)
from ..._node import tracing
from ..._node.writes import Change, Item, Verb
from .callers import TimedCaller, wait_ms

REDIS_UP = 2  # the value of the statistic `redis_state` while Redis is connected
NAME = "a shielded client"  # for the log

Question = tuple[Any, ...]  # the arguments of the engine's `ask`
_LABEL, _TIMEOUT, _FLAGS = 2, 6, 7


def changed(question: Question, wait_s: float | None, more_flags: int = 0) -> Question:
    return *question[:_TIMEOUT], wait_ms(wait_s), question[_FLAGS] | more_flags, *question[_FLAGS + 1 :]


class Results:
    """The values of `peerage.http` in one cache."""

    def __init__(self, cache: Cache, *, is_async: bool) -> None:
        self.node = cache._node
        self.names = cache._names
        self.is_ready = functools.partial(is_ready, self.node)
        self.terms = Terms(self.names, **{**STANDARD, "readonly": True})
        self.terms.flags = RESULT
        self.terms.function_name = NAME
        self._caller: Caller = cache._task_caller if is_async else cache._caller
        self._is_async = is_async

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
        return (
            key,
            b"",
            label,
            *times_ms,
            flags if flags & FRESH else flags | RESULT,
            self.terms.reading,
            b"",
            refused_token,
        )

    # Values.

    async def find_anywhere(self, key: bytes, wait_s: float | None, refused_token: bytes = b"") -> Hit | None:
        """Return the value that any worker has, or None. It is also None after an error, or after `wait_s`.

        This waits for nobody's load.
        """
        with ignoring(Error):
            hit = await self.load(self._question(key, SKIP_LOADS, wait_s, refused_token))
            return hit if type(hit) is Hit else None
        return None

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

    def depend_on(self, key: bytes, tags: bytes) -> None:
        """Let a later delete of this key or its tags also invalidate the result of the caller's cached function."""
        if (outer := enclosing()) is not None:
            outer.add_call(self.node.native, key, b"", tags, None, b"")

    async def renew(self, key: bytes, began: float) -> None:
        """Drop the other workers' copies of a value that a load has replaced. `began` is when that load began."""
        since_ms = math.ceil((time.monotonic() - began) * 1000)
        await TimedCaller(self.node, is_async=self._is_async).change(Change(Verb.RENEW, [(key, b"")], amount=since_ms))

    async def prefer_redis(self, key: bytes) -> None:
        """Without peers, drop this process's copy of a key, so that it learns what others have stored in Redis."""
        node = self.node
        if not node.enabled and node.has_redis and node.native.stats()["redis_state"] == REDIS_UP:
            # A result with a ttl of 0 removes the copy. If another caller receives that result, it counts as a miss.
            await self.add(key, os.urandom(8).hex().encode(), 0, None, FRESH | HERE)


class _Blocker:
    """Stands for a sync client that blocks an event loop, so that the log can name it."""

    __qualname__ = NAME.capitalize()
