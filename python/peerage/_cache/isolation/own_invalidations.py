"""Records the invalidations that the caller has made itself, because these don't make its arguments outdated. A request
that saves a row, invalidates a function and then calls it, already has the new row.

A node remembers only the version of the last invalidation of each name (a key, channel or tag). So the caller keeps a
*note* of the version that each of its own invalidations has replaced, and can follow these notes back to the last
invalidation by somebody else. If the node has applied any other write during the caller's invalidation, that write
might be a foreign invalidation, so no note is made. One node orders all invalidations of a name, so an earlier one
never arrives after a later one.

The caller is the request. Outside of one, it is the thread or task. A task inherits only what was noted before it
began.
"""

from __future__ import annotations

import collections
import contextlib
import contextvars
import sys
from collections.abc import Iterable, Iterator, Sequence

from ..._base.interruptions import ignoring
from ..._keys.keys import MARKS, Key
from ..._native import Error, Node
from ..._node.writes import DELETE, Change, Place
from ..terms import Terms

NOTES_MAX = 10_000  # a caller that has more notes than this forgets its oldest ones
ALL = sys.maxsize

# `begin` returns this for `end`: the node, the keys or tags that are being invalidated, and their versions before the
# invalidation. The last of those numbers is the count of all writes that the node has applied.
Pending = tuple[Node, list[Place], tuple[int, ...]]


class Notes(collections.deque[tuple[bytes, int, int, int]]):
    """Lists one caller's invalidations. Each note has a name, its new and previous versions, and a serial number."""

    last_number = 0


# Notes are made only once a cached function exists that may be given arguments which were loaded before its call.
is_needed = False

# This holds the caller's notes, and the serial number of the last one that counts for it. A task shares the list with
# its parent, but must ignore the notes that were added after it began. In a request, the number is ALL, because its
# threads and tasks share all notes.
mine: contextvars.ContextVar[tuple[Notes, int] | None] = contextvars.ContextVar("peerage.own", default=None)


def begin_request() -> None:
    """Give the caller's new request an empty list of notes, which all its threads and tasks share."""
    mine.set((Notes((), NOTES_MAX), ALL))


def begin(node: Node, changes: Sequence[Change]) -> Pending | None:
    """Read the versions that an invalidation is about to replace, so that `end` can record them.

    Return None if the changes can't affect the result of a cached function."""
    if len(changes) != 1:
        return _begin_at(node, [place for change in changes for place in change.places])
    verb, places, _, _ = changes[0]
    if verb is DELETE and places and type(places[0][0]) is not Key:
        return None
    return _begin_at(node, places)


def _begin_at(node: Node, places: list[Place]) -> Pending | None:
    try:
        if 0 < len(places) <= NOTES_MAX:
            return node, places, node.last_invalidations(places)
        return None
    except Error:  # the node has closed, and the invalidation that follows will report that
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
        # If another task has added to the shared list, this one begins a list of its own.
        if number != notes.last_number:
            notes = Notes((), NOTES_MAX)
        number = number + 1
        notes.last_number = number
        mine.set((notes, number))
    notes.extend([(name, after[at], before[at], number) for at, (name, _) in enumerate(places)])


@contextlib.contextmanager
def repeating(invalidations: Iterable[tuple[Node, Sequence[Change]]]) -> Iterator[None]:
    """Note the invalidations that a commit repeats in the block as the caller's own.

    The block may run in a copy of the caller's context, so it can't advance the caller's serial number in `mine`. Each
    new note therefore gets the number of the earlier note whose invalidation it repeats."""
    found = mine.get()
    by_node: dict[Node, dict[Place, None]] = {}
    if found:
        for node, changes in invalidations:
            by_node.setdefault(node, {}).update(dict.fromkeys(place for change in changes for place in change.places))
    begun = [_begin_at(node, list(places)) for node, places in by_node.items()]
    yield
    for node, places, before in filter(None, begun):
        # The deque of notes raises RuntimeError if another thread of the request adds a note while it is searched.
        with ignoring(Error, RuntimeError):
            after = node.last_invalidations(places)
            if found and after[-1] - before[-1] <= len(places):
                numbers = _numbers_of(found[0], places, before)
                found[0].extend(
                    [
                        (name, after[at], before[at], numbers[name, before[at]])
                        for at, (name, _) in enumerate(places)
                        if (name, before[at]) in numbers
                    ]
                )


def _numbers_of(notes: Notes, places: list[Place], versions: tuple[int, ...]) -> dict[tuple[bytes, int], int]:
    """Return the serial numbers of the notes with these names and versions. The newest notes are searched first."""
    wanted = {(name, version) for (name, _), version in zip(places, versions, strict=False)}
    found = {}
    for name, version, _, number in reversed(notes):
        if (name, version) in wanted:
            found[name, version] = number
            if len(found) == len(wanted):
                break
    return found


def places_of(terms: Terms, place: Place, tags: bytes) -> list[Place]:
    """Return all names whose invalidation affects a result: its key, channel, cache, function and tags."""
    key, channel = place
    marks = terms.names.prefix, b",".join(key.split(b":")[:2]), *filter(None, tags.split(b","))
    return [(key, b""), *([(channel, channel)] if channel else []), *((name, MARKS) for name in marks)]


def by_others(
    node: Node, terms: Terms, since: int, own: tuple[Notes, int] | None, place: Place, tags: bytes, load_id: int
) -> bool:
    """Return whether anybody but the caller, whose notes are `own`, has invalidated a call after the moment `since`."""
    if not node.invalidated_since(*place, tags, since, load_id):
        return False
    own_until = sole_invalidator_until(node, places_of(terms, place, tags), since, own)
    return own_until == since or node.invalidated_since(*place, tags, own_until, load_id)


def sole_invalidator_until(node: Node, places: list[Place], since: int, own: tuple[Notes, int] | None) -> int:
    """Return the latest moment up to which nobody but the caller has invalidated these places after `since`.

    If somebody else may have, return `since` itself."""
    if own is None:
        return since
    names = {name for name, _ in places}
    versions = node.last_invalidations(places)[:-1]
    # `replaced` maps the version of each of the caller's own invalidations to the version before it. One map serves all
    # names, because the node may report the version of a channel for a key in that channel.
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
