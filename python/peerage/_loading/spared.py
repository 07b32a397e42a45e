"""Finds the dependent results that a transaction may still use, because they have read none of its written tables."""

from __future__ import annotations

import contextlib
from collections.abc import Hashable, Iterable, Mapping
from typing import TYPE_CHECKING, Any

from .._changes import Place
from .._databases.tables.invalidation import PREFIX, name_of
from .._native import LOADS, SKIP_LOADS, Collector, Hit, Load, Node
from ..terms import Request
from .steps import UNCOUNTED

if TYPE_CHECKING:
    from .attempt import Attempt
    from .callers import Caller


class _Origins(dict[bytes, bytes]):
    """Takes the place of an outer run, and keeps the origin of each answer by its key."""

    def add_answer(self, _node: Node, key: bytes, _channel: bytes, origin: bytes) -> None:
        self[key] = origin


async def find_spared(caller: Caller, attempt: Attempt, places: Mapping[Hashable, Place]) -> dict[Hashable, Hit]:
    """Return the stored results of these calls that have read no table in `attempt.written`. It waits for no load.

    For a call without a stored result, it takes the load and passes it on to the next caller at once. That yields the
    load's basis, which the commit needs to share the result (native/core/cache/basis.c).
    """
    node, found = attempt.node, {}
    origins: Any = _Origins()
    flags, loader = (LOADS | SKIP_LOADS, UNCOUNTED) if attempt.shares_late else (SKIP_LOADS, b"")
    request = Request.of(attempt.terms, flags, loader=loader)
    answers = await caller.ask_batch(attempt.terms, list(places.values()), request, attempt.claims, origins)
    for key, answer in zip(places, answers, strict=True):
        if type(answer) is Load:
            attempt.take_privately(key, answer)
    attempt.end_claims()
    written = _hashes_of(node, map(name_of, attempt.written)) - _hashes_of(node, [PREFIX]) if origins else set()
    for (key, place), answer in zip(places.items(), answers, strict=True):
        if type(answer) is Hit and (origin := origins.get(place[0])) is not None:
            with contextlib.closing(Collector(node)) as used:
                used.add_answer(node, *place, origin)
                if used.flaws or not written.isdisjoint(used.names()):
                    continue
            found[key] = answer
            if attempt.outer is not None:
                attempt.outer.add_answer(node, *place, origin)
    return found


def _hashes_of(node: Node, names: Iterable[bytes]) -> set[int]:
    """Return the ledger's hashes of these names, and those that come with the name of any table."""
    with contextlib.closing(Collector(node)) as collector:
        for name in names:
            collector.add_mark(name, PREFIX)
        return collector.names()
