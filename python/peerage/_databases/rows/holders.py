"""Lets a row name its *holders*, the results that contain it, so that a checked write can invalidate them.

The row of a miss names them too. Otherwise its write would outdate the result, and the write of the next hit would
raise. A row that an outer function returns keeps the holders that it has from inner ones, because a retry needs all of
them invalidated.

A row of 0.13.0 names no holders. After a checked write of one, this process reads the results of that release with
rows of the same class as misses, and so replaces them.
"""

from __future__ import annotations

from ..._cache.dependent.runs import Holder
from ..._native import collecting

# A row names its first and its last holders, this many of each. It may be part of any number of results.
KEPT_AT_EACH_END = 4

Holders = tuple[Holder, ...]

classes_without_holders: set[type] = set()  # the classes for which this process has read a row of 0.13.0
outdated_classes: set[type] = set()  # stored rows of these classes are misses, unless they name their holders


def with_packed(earlier: Holders) -> Holders:
    """Return a row's holders, plus the result that is being packed."""
    return joined(earlier, getattr(collecting.get(), "packed", ()))


def joined(first: Holders, second: Holders) -> Holders:
    if not first:
        return second  # all rows of a pickle share this tuple
    both = tuple(dict.fromkeys((*first, *second)))
    if len(both) > 2 * KEPT_AT_EACH_END:
        return both[:KEPT_AT_EACH_END] + both[-KEPT_AT_EACH_END:]
    return both


def tracks_tables() -> bool:
    """Return whether each write to a table that the caller's run has read invalidates its result."""
    return bool(getattr(collecting.get(), "follows_all_reads", False))


def refuse_if_outdated(cls: type) -> None:
    """Raise LookupError, which makes a result a miss, if rows of this class that name no holders may be outdated."""
    classes_without_holders.add(cls)
    if cls in outdated_classes:
        raise LookupError(f"an earlier release has stored this {cls.__name__}, which may have been written since")
