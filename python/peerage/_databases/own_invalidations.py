"""Notes the invalidations that the caller has made itself. These don't make its arguments old: a request that saves a
row, invalidates and calls has the new row.

A node remembers only the last invalidation of each name. So the caller notes which version each of its own has
replaced, and can look behind them. If the node has applied any other write meanwhile, another caller's invalidation
might hide there, so nothing is noted. One node orders the invalidations of a tag, a channel or a single key, so no
earlier one arrives later.

The caller is the request. Outside of one, it is the thread or task. A task inherits only what was noted before it
began.
"""

from __future__ import annotations

import collections
import contextlib
import contextvars
import sys
from collections.abc import Iterable, Iterator, Sequence

from .._changes import DELETE, Change, Place
from .._native import Error, Node
from ..keys import Key

NOTES_MAX = 10_000      # the most notes of one caller; then it forgets the oldest
ALL = sys.maxsize

# An invalidation that has begun: its node, its places, and the version of each place with the count of all writes.
Pending = tuple[Node, list[Place], tuple[int, ...]]


class Notes(collections.deque[tuple[bytes, int, int, int]]):
    """Lists one caller's invalidations. A note has a name, the new version, the version before, and its own number."""

    last_number = 0


is_needed = False       # true once some function may get arguments that were loaded before its run

# The caller's notes, and the number of the last note that it has made itself. That number is ALL in a request, whose
# threads and tasks share all notes.
mine: contextvars.ContextVar[tuple[Notes, int] | None] = contextvars.ContextVar("peerage.own", default=None)


def begin_request() -> None:
    """Begin notes that all threads and tasks of the caller's new request have in common."""
    mine.set((Notes((), NOTES_MAX), ALL))


def begin(node: Node, changes: Sequence[Change]) -> Pending | None:
    """Read the versions that an invalidation is about to replace, for `end`. Return None if it can't hit a result."""
    if len(changes) != 1:
        return _begin_at(node, [place for change in changes for place in change.places])
    verb, places, _, _ = changes[0]
    return None if verb is DELETE and places and type(places[0][0]) is not Key else _begin_at(node, places)


def _begin_at(node: Node, places: list[Place]) -> Pending | None:
    try:
        return (node, places, node.last_invalidations(places)) if 0 < len(places) <= NOTES_MAX else None
    except Error:       # the invalidation itself will say that the node has closed
        return None


def end(begun: Pending) -> None:
    """Note a finished invalidation as the caller's own, unless the node has applied another write meanwhile."""
    node, places, before = begun
    try:
        after = node.last_invalidations(places)
    except Error:
        return
    if after[-1] - before[-1] > len(places):
        return
    notes, number = mine.get() or (Notes((), NOTES_MAX), 0)
    if number != ALL:
        if number != notes.last_number:     # another task has gone on with these notes
            notes = Notes((), NOTES_MAX)
        number = notes.last_number = number + 1
        mine.set((notes, number))
    notes.extend([(name, after[at], before[at], number) for at, (name, _) in enumerate(places)])


@contextlib.contextmanager
def repeating(invalidations: Iterable[tuple[Node, Sequence[Change]]]) -> Iterator[None]:
    """Note the invalidations that a commit repeats in the block as the caller's own.

    The block may run in a copy of the caller's context, which the caller never sees. So each invalidation gets the
    number of the note that it repeats."""
    found = mine.get()
    by_node: dict[Node, dict[Place, None]] = {}
    for node, changes in invalidations if found else ():
        by_node.setdefault(node, {}).update(dict.fromkeys(place for change in changes for place in change.places))
    begun = [_begin_at(node, list(places)) for node, places in by_node.items()]
    yield
    for node, places, before in filter(None, begun):
        # RuntimeError means that another thread of the request is adding a note.
        with contextlib.suppress(Error, RuntimeError):
            after = node.last_invalidations(places)
            if found and after[-1] - before[-1] <= len(places):
                numbers = _numbers_of(found[0], places, before)
                found[0].extend([(name, after[at], before[at], numbers[name, before[at]])
                                 for at, (name, _) in enumerate(places) if (name, before[at]) in numbers])


def _numbers_of(notes: Notes, places: list[Place], versions: tuple[int, ...]) -> dict[tuple[bytes, int], int]:
    """Return the numbers of the notes with these names and versions. The search begins with the newest note."""
    wanted = {(name, version) for (name, _), version in zip(places, versions, strict=False)}
    found = {}
    for name, version, _, number in reversed(notes):
        if (name, version) in wanted:
            found[name, version] = number
            if len(found) == len(wanted):
                break
    return found


def sole_invalidator_until(node: Node, places: list[Place], since: int, own: tuple[Notes, int] | None) -> int:
    """Return the latest moment up to which nobody but the caller has invalidated these names. That is at least
    `since`."""
    if own is None:
        return since
    names, versions = {name for name, _ in places}, node.last_invalidations(places)[:-1]
    # For each version that the caller has made, the one before it. Names don't matter here, because a key also shows
    # the version of its channel.
    replaced: dict[int, int] = {}
    for name, version, before, number in list(own[0]):
        if name in names and number <= own[1] and before < version:
            replaced[version] = max(before, replaced.get(version, 0))
    for last in versions:
        version = last
        while version > since:
            if version not in replaced:
                return since
            version = replaced[version]
    return max(since, *versions)
