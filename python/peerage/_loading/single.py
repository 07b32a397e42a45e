"""Handles the miss of one key, from the request to the result. `_batches/batch.py` does that for a list."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import math
from collections.abc import Awaitable, Callable
from typing import Any

from .. import errors, tracing
from .._native import HERE, LOADS, NO_WAIT, SKIP_LOADS, STALE, Hit, Load, LoadLostError, LoadTimeout
from ..loops import in_loop
from ..terms import Request
from . import at_owner
from .answers import Answer, Failure, Verdict, cause_of
from .callers import Caller
from .running import KEY, Running
from .work import Work, loaded

log = logging.getLogger("peerage")

UNREADABLE = "there is a value that can't be decoded here, and none was loaded in its place; delete the key"
UNCACHED = Verdict.UNCACHED
UNCOUNTED = b":"        # the label which tells the owner that the caller counts the miss (core/store/tallies.h)
UNTRACED: contextlib.nullcontext[Callable[[Any], Any]] = contextlib.nullcontext(lambda hit: hit)


async def load(caller: Caller, work: Work, flags: int = LOADS) -> Hit:
    """Get the result of a call from the fleet, or by running its function. With a closed node, each call runs."""
    terms = work.terms
    if not caller.is_async and in_loop():
        flags |= NO_WAIT
        warn_of_loop(work.function)
    with UNTRACED if tracing.tracer is None else tracing.trace_question(terms.usage, terms.expected) as answered:
        running = Running(caller.node.native, work, is_async=caller.is_async)
        try:
            answer = await _acquire(caller, running, flags)
            if answer is UNCACHED:
                work.count_unshared(held=False)
                answer = loaded(await work.acall() if caller.is_async else work.call())
            try:
                if type(answer) is Hit:
                    hit = answer
                elif type(answer) is Failure:
                    raise answer.error
                elif type(answer) is not Load:
                    work.count_unshared(held=True)
                    hit = await running.run(None)
                elif work.at_owner and not running.private:
                    running.claims.clear()
                    hit = await _run_apart(caller, work, answer)
                else:
                    running.take(KEY, answer)
                    running.claims.clear()
                    hit = await running.run(answer)
            except Exception as error:      # a stale result hides the failure of this caller's run, or of another's
                running.give_up()
                stale = await caller.lookup(terms, work.place, STALE) if running.falls_back((KEY,), error) else None
                if stale is None:
                    raise
                hit = stale
                errors.log_hidden(terms.function_name, error)
        except BaseException:
            answer = Verdict.UNCACHED       # an exception of another's run must not keep this frame
            running.give_up()
            raise
        answered(hit)
        return hit


async def _acquire(caller: Caller, running: Running, flags: int) -> Answer:
    """Ask until there is a result, an exception, or a reason to run the function. After any Verdict but UNCACHED, the
    key is private: it runs without a load."""
    if running.may_hold:
        if recalled := running.isolation.recall((KEY,)):
            return found if isinstance(found := recalled[KEY], Hit) else Failure(found)
        if running.isolation.bypassed((KEY,)):
            running.private.add(KEY)
            return Verdict.HELD
    answer = await _ask(caller, running, flags)
    if type(answer) is not Verdict:
        return answer
    with contextlib.suppress(LoadTimeout):
        while answer is Verdict.HELD and (left_s := running.queue_left_s()) > 0:
            answer = await _ask(caller, running, flags, math.ceil(left_s * 1000))
    while answer is Verdict.HELD and not running.stops_waiting(KEY):
        answer = await _ask(caller, running, flags)
    if answer is Verdict.HELD:
        answer = await _ask(caller, running, flags | (SKIP_LOADS if running.private else NO_WAIT))
    if running.private and (answer is Verdict.LOADING or answer is Verdict.HELD):
        return answer
    if answer is Verdict.INCOMPLETE:        # ask once more for a load that all share
        answer = await _ask(caller, running, flags, loader=running.work.loader if running.work.at_owner else UNCOUNTED)
        if type(answer) is Load:
            running.terms.usage.note("evicted")
    if type(answer) is Verdict and answer is not Verdict.UNCACHED:      # then load for this process alone
        cause = cause_of(answer, running.claims[0] if running.claims else None)
        answer = await _ask(caller, running, flags | HERE)
        if type(answer) is Load:
            running.terms.usage.note(cause)
    if answer is Verdict.UNREADABLE or answer is Verdict.INCOMPLETE:
        raise LoadLostError(UNREADABLE)
    return Verdict.UNCACHED if type(answer) is Verdict else answer


def _ask(caller: Caller, running: Running, flags: int, timeout_ms: int = 0, loader: bytes = b"") -> Awaitable[Answer]:
    request = Request.of(running.terms, flags, *running.work.place, loader or running.work.loader)
    if timeout_ms:
        request = request._replace(timeout_ms=timeout_ms)
    return caller.ask(running.terms, request, running.claims, running.work.at_owner)


async def _run_apart(caller: Caller, work: Work, load: Load) -> Hit:
    if not caller.is_async:
        return at_owner.run_apart(caller.node.native, work, load)
    task = caller.node.loops.keep(load, at_owner.task_apart(caller.node.native, work, load))
    hit: Hit = await asyncio.shield(task)
    return hit


_warned: set[str] = set()


def warn_of_loop(function: object) -> None:
    name = getattr(function, "__qualname__", repr(function))
    if name not in _warned:
        _warned.add(name)
        log.warning(
            "%s() is called on an event loop's own thread, which it blocks. So it does not wait for "
            "other callers' runs. Make it async, or call it in a thread", name)
