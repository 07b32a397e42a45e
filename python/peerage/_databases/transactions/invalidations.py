"""Repeats the invalidations of a transaction when it ends."""

from __future__ import annotations

import logging
from collections.abc import Iterable
from typing import NamedTuple

from ..._cache.set_values import SetValues
from ..._native import Error, Node
from ..._node.writes import Change, Place, Verb

log = logging.getLogger("peerage")

EVERYTHING = b""  # in a list of invalidated names, this one stands for all results


class PastInvalidation(NamedTuple):
    node: Node
    changes: list[Change]
    # True if the transaction bypasses the cache for all functions until it ends, False if only for the deleted keys.
    is_wide: bool
    number: int  # a serial number, which is greater for later invalidations
    set_values: SetValues | None = None  # the set values that the repeat must not delete


def repeat(invalidations: Iterable[PastInvalidation]) -> None:
    """Carry out invalidations again, and block until they are confirmed. Log a failure, and continue.

    They are sent one by one in their original order, and one that was made twice takes its later position. Otherwise a
    function that calls another could be computed again from a result that is not yet invalidated."""
    ordered: dict[tuple[Node, Verb, tuple[Place, ...]], tuple[Change, SetValues | None]] = {}
    for node, changes, _, _, set_values in sorted(invalidations, key=lambda invalidation: invalidation.number):
        for change in changes:
            identity = node, change.verb, tuple(change.places)
            ordered.pop(identity, None)
            ordered[identity] = change, set_values
    failure = None
    for (node, *_), (change, set_values) in ordered.items():
        try:
            for each in [change] if set_values is None else set_values.spare(node, change):
                _delete(node, each)
        except Error as error:
            failure = error
    if failure is not None:
        log.warning("An invalidation was not repeated after its commit, so outdated results may stay: %s", failure)


def _delete(node: Node, change: Change) -> None:
    if len(change.places) == 1:
        node.change(*change.single(quiet=True))
    else:
        for batch in change.batches(quiet=True):
            node.change_many(*batch)
