"""Invalidates the results that hold a written row (holders.py).

A stored row can't name its node, so each node of the process gets the deletion.
"""

from __future__ import annotations

import copy
import functools
import logging
from collections.abc import Iterable, Iterator

from ..._cache import asking, set_values
from ..._cache.dependent.runs import Holder
from ..._cache.terms import Terms
from ..._keys.keys import Key, Names
from ..._native import Error
from ..._node.node import Node, running_nodes
from ..._node.writes import DELETE, Change, Place
from ..plugin import imported

log = logging.getLogger("peerage")


def invalidate(holders: Iterable[Holder]) -> None:
    """Delete these results now, and again when the caller's transactions end. A failure is logged."""
    for deletion in _deletions(holders):
        try:
            asking.invalidate(*deletion, is_wide=False)
        except Error as error:
            _report(error)


async def ainvalidate(holders: Iterable[Holder]) -> None:
    for deletion in _deletions(holders):
        try:
            await asking.ainvalidate(*deletion, is_wide=False)
        except Error as error:
            _report(error)


def _deletions(holders: Iterable[Holder]) -> Iterator[tuple[Node, Terms, list[Change]]]:
    """Yield the arguments of an invalidation for each cache and node."""
    by_cache: dict[bytes, list[Place]] = {}
    for prefix, key, channel in dict.fromkeys(holders):
        by_cache.setdefault(prefix, []).append((Key(key), channel))
    for prefix, places in by_cache.items():
        terms = copy.copy(_transaction_aware_terms())
        terms.set_values = set_values.of_cache(prefix)
        for node in running_nodes():
            yield node, terms, [Change(DELETE, places)]


@functools.cache
def _transaction_aware_terms() -> Terms:
    terms = Terms(Names("rows"), None, 0, 0, 0, None, None, False)
    terms.transactions = imported
    return terms


def _report(error: Error) -> None:
    log.warning("A result was not invalidated after a write of its row, so the next such write may raise: %s", error)
