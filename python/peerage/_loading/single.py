"""The load of one key: if nobody has its value, one caller in the fleet runs the function. `_batches/batch.py` does the
same for a list."""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Callable
from typing import Any

from .. import errors, tracing
from .._native import (
    FRESH,
    HELD,
    HERE,
    LOADING,
    LOADS,
    MISS,
    NO_WAIT,
    PASS,
    SKIP_LOADS,
    STALE,
    Failed,
    Hit,
    Load,
    LoadLostError,
    Manifest,
)
from ..loads import Running, Work, as_it_failed, draft_for, loaded, run_apart
from ..loops import in_loop
from ..terms import Request
from .callers import Caller

log = logging.getLogger("peerage")

UNREADABLE = "there is a value that can't be decoded here, and none was loaded in its place"
UNTRACED: contextlib.nullcontext[Callable[[Any], Any]] = contextlib.nullcontext(lambda hit: hit)


async def load(caller: Caller, work: Work, flags: int = LOADS) -> Hit:
    """After the node has closed, every call runs the function."""
    terms, node = work.terms, caller.node
    if not caller.is_async and in_loop():
        flags |= NO_WAIT
        warn_of_loop(work.function)
    with UNTRACED if tracing.tracer is None else tracing.trace_question(terms.usage, terms.expected) as answered:
        attempt, running = _Attempt(caller, work, flags), None
        try:
            answer = await attempt.acquire()
            if answer is PASS:
                answer = loaded(await work.acall() if caller.is_async else work.call())
            try:
                if type(answer) is Load and work.at_owner:
                    attempt.claims.clear()
                    answer = (await asyncio.shield(node.loops.run(work, answer)) if caller.is_async
                              else run_apart(node.native, work, answer))
                elif answer is None or type(answer) is Load:
                    running = Running(node.native, work, answer, attempt.draft, is_async=caller.is_async)
                    attempt.claims.clear()
                    answer = await running.run()
                elif type(answer) is not Hit:
                    raise answer
            except Exception as error:      # a stale result hides the failure of this caller's run, or of another's
                attempt.end(running)
                answer = await caller.lookup(terms, work.place, STALE) if attempt.falls_back(error) else MISS
                if answer is MISS:
                    raise
                errors.log_hidden(terms.function_name, error)
        except BaseException:
            answer = None       # an exception of another's run must not keep this frame
            attempt.end(running)
            raise
        hit: Hit = answered(answer)
        return hit


class _Attempt:
    """One caller's requests for one key."""

    __slots__ = ("_caller", "_flags", "_work", "claims", "draft")

    def __init__(self, caller: Caller, work: Work, flags: int) -> None:
        self._caller, self._work, self._flags = caller, work, flags
        self.claims: list[Any] = []     # the engine's last answer, until its load has a run
        self.draft = draft_for(caller.node.native, work.terms)

    async def acquire(self) -> Any:
        """A Hit, a Load, PASS, or the exception of an earlier run. None: run it for the caller's transactions."""
        draft, work, flags = self.draft, self._work, self._flags
        if draft.is_watching:
            draft.is_refresh = bool(flags & FRESH)
            runs_itself = draft.runs_itself(work.place, work.tags)
            if not draft.is_refresh and (answer := draft.recall(work.place)) is not MISS:
                return answer
            if runs_itself:
                return None
        answer = await self._ask(flags)
        if answer is HELD and not (draft.is_in_transaction and draft.stops_waiting(work.place, work.tags)):
            answer = await self._ask(flags)     # it may have been committed, or else one of those who only read runs it
            answer = await self._ask(flags | NO_WAIT) if answer is HELD else answer
        elif answer is HELD:
            answer = await self._ask(flags | SKIP_LOADS)
            if type(answer) is Load:
                draft.release(work.place[0], self.claims.pop().load_id)
            if type(answer) is Load or answer is LOADING or answer is HELD:
                return None
        if type(answer) is Manifest:        # it has lost a piece: ask once more for a load that all share
            answer = await self._ask(flags)
        if answer is MISS or answer is HELD or type(answer) is Manifest:        # then load for this process alone
            answer = await self._ask(flags | HERE)
        if answer is MISS or type(answer) is Manifest:
            raise LoadLostError(UNREADABLE)
        return PASS if answer is HELD else answer

    async def _ask(self, flags: int) -> Any:
        """MISS: the answer can't be read here. A Manifest: its value is incomplete."""
        work = self._work
        answer = await self._caller.ask(Request.of(work.terms, flags, *work.place, work.loader), self.claims)
        if type(answer) is Failed:
            return error_of(answer, work.at_owner)
        if type(answer) is Hit and type(answer[0]) is Manifest:
            return await self._caller.read_pieces(work.terms, work.place, flags, answer) or answer[0]
        return answer

    def end(self, running: Running | None) -> None:
        """After an exception: a load whose run has not begun goes to the next caller."""
        self._caller.lose(self.claims)
        if running is not None:
            running.give_up()

    def falls_back(self, error: Exception) -> bool:
        work, draft = self._work, self.draft
        if not work.terms.falls_back(error):
            return False
        return not draft.has_lost_write() and draft.may_fall_back(work.place, work.tags)


def error_of(answer: Failed, at_owner: bool) -> Any:
    """The exception of another caller's load. MISS if it can't be made here, so that this process must run the
    function. HELD if a transaction has kept the result."""
    if answer.encoded == HELD:
        return HELD
    if answer.exception is not None:
        return as_it_failed(answer.exception)
    error = errors.rebuild(answer.encoded)
    return error if error is not None else errors.describe(answer.encoded) if at_owner else MISS


_warned: set[str] = set()


def warn_of_loop(function: object) -> None:
    name = getattr(function, "__qualname__", repr(function))
    if name not in _warned:
        _warned.add(name)
        log.warning(
            "%s() is called on an event loop's own thread, which it blocks. So it does not wait for "
            "other callers' runs. Make it async, or call it in a thread", name)
