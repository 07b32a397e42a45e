"""The load of one key: if nobody has its value, one caller in the fleet runs the function. `_batches/batch.py` does the
same for a list."""

from __future__ import annotations

import asyncio
import contextlib
import logging
from typing import Any

from .. import errors, tracing
from .._native import HERE, LOADS, MISS, NO_WAIT, PASS, STALE, Failed, Hit, Load, LoadLostError, Manifest
from ..loads import Running, Work, as_it_failed, loaded, run_apart
from ..loops import in_loop
from ..terms import Request
from .callers import Caller

log = logging.getLogger("peerage")

UNREADABLE = "there is a value that can't be decoded here, and none was loaded in its place"
UNTRACED = contextlib.nullcontext(lambda hit: hit)


async def load(caller: Caller, work: Work, flags: int = LOADS) -> Hit:
    """After the node has closed, every call runs the function."""
    terms, node = work.terms, caller.node
    if not caller.is_async and in_loop():
        flags |= NO_WAIT
        warn_of_loop(work.function)
    with UNTRACED if tracing.tracer is None else tracing.trace_question(terms.usage, terms.expected) as answered:
        answer = await _acquire(caller, work, flags)
        if answer is PASS:
            answer = loaded(await work.acall() if caller.is_async else work.call())
        try:
            if type(answer) is Load and not work.at_owner:
                answer = await Running(node.native, work, answer, is_async=caller.is_async).run()
            elif type(answer) is Load and caller.is_async:
                answer = await asyncio.shield(node.loops.run(work, answer))
            elif type(answer) is Load:
                answer = run_apart(node.native, work, answer)
            elif type(answer) is not Hit:
                raise answer
        except Exception as error:      # a stale result hides the failure of this caller's run, or of another's
            answer = await caller.lookup(terms, work.place, STALE) if terms.falls_back(error) else MISS
            if answer is MISS:
                raise
            errors.log_hidden(terms.function_name, error)
        hit: Hit = answered(answer)
        return hit


async def _acquire(caller: Caller, work: Work, flags: int) -> Any:
    """A Hit, a Load, PASS, or the exception of another caller's run."""
    answer = await _attempt(caller, work, flags)
    if type(answer) is Manifest:        # it has lost a piece: ask once more for a load that all share
        answer = await _attempt(caller, work, flags)
    if answer is MISS or type(answer) is Manifest:      # then load for this process alone
        answer = await _attempt(caller, work, flags | HERE)
    if answer is MISS or type(answer) is Manifest:
        raise LoadLostError(UNREADABLE)
    return answer


async def _attempt(caller: Caller, work: Work, flags: int) -> Any:
    """As `_acquire`. MISS: the answer can't be read here. A Manifest: its value is incomplete."""
    answer = await caller.ask(Request.of(work.terms, flags, *work.place, work.loader))
    if type(answer) is Failed:
        return error_of(answer, work.at_owner)
    if type(answer) is Hit and type(answer[0]) is Manifest:
        return await caller.read_pieces(work.terms, work.place, flags, answer) or answer[0]
    return answer


def error_of(answer: Failed, at_owner: bool) -> Any:
    """The exception of another caller's load. MISS if it can't be made here, so that this process must run the function."""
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
