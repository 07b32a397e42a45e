"""Finds the dependent results that a transaction may still use after it has written or locked.

They have read no table that it has written, and none that its locks put in doubt (_databases/locks).
"""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Hashable, Iterable, Mapping
from typing import TYPE_CHECKING, Any

from .. import greenlets
from .._changes import Place
from .._databases.tables.invalidation import PREFIX, name_of
from .._native import LOADS, NO_WAIT, SKIP_LOADS, STALE, Collector, Hit, Load, Node, header_of
from ..loops import in_loop
from ..terms import Request
from .answers import Failure, Verdict
from .steps import UNCOUNTED

if TYPE_CHECKING:
    from .attempt import Attempt
    from .callers import Caller


class _Origins(dict[bytes, bytes]):
    """Takes the place of an outer run, and keeps the origin of each answer by its key."""

    def add_answer(self, _node: Node, key: bytes, _channel: bytes, origin: bytes) -> None:
        self[key] = origin


async def find_spared(
    caller: Caller, attempt: Attempt, places: Mapping[Hashable, Place], *, may_wait: bool = False
) -> dict[Hashable, Hit | Load | Failure]:
    """Return the stored answers to these calls that the caller may use. After a lock or write, it waits for no load.

    For a call without a stored result, a caller that has only locked gets the load. A writer takes the load, and passes
    it on to the next caller at once. That yields the load's basis, which the commit needs to share the result
    (native/core/cache/basis.c).
    """
    if attempt.locks and attempt.locks.is_serializable and attempt.terms.tables:
        for key in places:
            attempt.lock_out(key)
        return {}
    if attempt.written:
        takes_loads = attempt.shares_late
    else:
        takes_loads = attempt.runs_here
    loader = b""
    if takes_loads and attempt.written:
        loader = UNCOUNTED
    flags = LOADS | SKIP_LOADS if takes_loads else SKIP_LOADS
    if may_wait and not (attempt.written or attempt.locks):
        flags = LOADS
    return await _ask(caller, attempt, places, Request.of(attempt.terms, flags, loader=loader))


async def find_stale(caller: Caller, attempt: Attempt, places: Mapping[Hashable, Place]) -> dict[Hashable, Hit]:
    """Return the stale results of these calls that the caller may use."""
    found = await _ask(caller, attempt, places, Request.of(attempt.terms, STALE | SKIP_LOADS))
    return {key: answer for key, answer in found.items() if type(answer) is Hit}


async def _ask(
    caller: Caller, attempt: Attempt, places: Mapping[Hashable, Place], request: Request
) -> dict[Hashable, Hit | Load | Failure]:
    if (locks := attempt.locks) is None:
        found, origins = await _find_unwritten(caller, attempt, places, request)
    else:
        with locks.waiting():
            doubt = locks.doubt()
            found, origins = await _find_unwritten(caller, attempt, places, request)
            for key in await locks.forbidden(doubt, origins, functools.partial(caller.ask, attempt.terms)):
                attempt.lock_out(key)
                del found[key], origins[key]
    if attempt.outer is not None:
        for key, origin in origins.items():
            attempt.outer.add_answer(attempt.node, *places[key], origin)
    return found


async def _find_unwritten(
    caller: Caller, attempt: Attempt, places: Mapping[Hashable, Place], request: Request
) -> tuple[dict[Hashable, Hit | Load | Failure], dict[Hashable, bytes]]:
    """Return the loads and the stored answers that have read no written table, and the origins of those answers."""
    node = attempt.node
    found: dict[Hashable, Hit | Load | Failure] = {}
    found_origins = {}
    origins: Any = _Origins()
    if not caller.is_async and (in_loop() or greenlets.is_hub_held.get()):
        # It must not join the request of a task or greenlet, whose answer only the blocked loop or hub would read.
        request = request._replace(flags=request.flags | NO_WAIT)
    answers = await caller.ask_batch(attempt.terms, list(places.values()), request, attempt.claims, origins)
    for key, answer in zip(places, answers, strict=True):
        if type(answer) is Load and attempt.written:
            attempt.take_privately(key, answer)
        elif type(answer) is Load:
            attempt.take(key, answer)
            found[key] = answer
        elif answer is Verdict.LOADING and not attempt.written:
            attempt.lock_out(key)
    attempt.end_claims()
    written = set()
    if origins:
        written = _hashes_of(node, map(name_of, attempt.written | attempt.unflushed)) - _hashes_of(node, [PREFIX])
    for (key, place), answer in zip(places.items(), answers, strict=True):
        if not isinstance(answer, (Hit, Failure)) or (origin := origins.get(place[0])) is None:
            continue
        header = header_of(origin)
        if (written and _may_have_read(node, place, origin, written)) or not (header or type(answer) is Hit):
            continue
        found[key] = answer
        found_origins[key] = origin
    return found, found_origins


def _may_have_read(node: Node, place: Place, origin: bytes, names: set[int]) -> bool:
    with contextlib.closing(Collector(node)) as used:
        used.add_answer(node, *place, origin)
        return bool(used.flaws) or not names.isdisjoint(used.names())


def _hashes_of(node: Node, names: Iterable[bytes]) -> set[int]:
    """Return the ledger's hashes of these names, and those that come with the name of any table."""
    with contextlib.closing(Collector(node)) as collector:
        for name in names:
            collector.add_mark(name, PREFIX)
        return collector.names()
