"""Repeats the invalidations of a transaction when it ends."""

from __future__ import annotations

import logging
from collections.abc import Iterable
from typing import NamedTuple

from ..._changes import Change, Place, Verb
from ..._native import Error, Node
from ...keys import MARKS
from ...terms import Terms

log = logging.getLogger("peerage")

EVERYTHING = b""        # the name that stands for all results


class PastInvalidation(NamedTuple):
    node: Node
    changes: list[Change]
    is_wide: bool       # it turns the cache off for all functions, and not only for what it deletes
    number: int         # later ones have greater numbers


def places_of(terms: Terms, place: Place, tags: bytes) -> list[Place]:
    """Return all that can invalidate a result: its key, channel, cache, function and tags."""
    key, channel = place
    marks = terms.names.prefix, b",".join(key.split(b":")[:2]), *filter(None, tags.split(b","))
    return [(key, b""), *([(channel, channel)] if channel else []), *((name, MARKS) for name in marks)]


def repeat(invalidations: Iterable[PastInvalidation]) -> None:
    """Carry out invalidations again, and block until they are confirmed. A failure is logged, and stops no other.

    They go one by one, each at the place of its last occurrence, so that an outer function is not rebuilt from an
    inner one that is still old."""
    ordered: dict[tuple[Node, Verb, tuple[Place, ...]], Change] = {}
    for node, changes, *_ in sorted(invalidations, key=lambda invalidation: invalidation.number):
        for change in changes:
            identity = node, change.verb, tuple(change.places)
            ordered.pop(identity, None)
            ordered[identity] = change
    failure = None
    for (node, *_), change in ordered.items():
        try:
            _delete(node, change)
        except Error as error:
            failure = error
    if failure is not None:
        log.warning("An invalidation was not repeated after its commit, so old results may stay: %s", failure)


def _delete(node: Node, change: Change) -> None:
    if len(change.places) == 1:
        node.change(*change.single(quiet=True))
    else:
        for batch in change.batches(quiet=True):
            node.change_many(*batch)
