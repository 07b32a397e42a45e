"""Keeps the end of a transaction from deleting set values, in a cache that is transaction-aware only by default.

A commit repeats its invalidations, but a value that was set in between, such as a counter or a lock, must stay. While
a process has set no value that an invalidation could cover, the repeat is exact. Otherwise

- a key is deleted again only if it has a loaded value, or is being loaded;
- a tag, a channel or the whole cache gives way to all results of the cache's functions and loaders.
"""

from __future__ import annotations

import functools
import re

from .._keys.key_values import escaped
from .._keys.keys import LOADED_TAG, MARKS
from .._keys.variants import GROUP_TAG
from .._native import MISS, NO_WAIT, READING_NO_VALUE, SKIP_LOADS, STALE, Node
from .._node.writes import DELETE, Change, Place

_RAW = re.compile(rb"[^:=/]*[=/]")  # the key of a function has a colon after the name of its cache


class SetValues:
    """Knows what this process has stored under the name of one cache."""

    def __init__(self, prefix: bytes) -> None:
        self._prefix = prefix
        self.exist = False
        self.have_tags = False
        self.functions: set[bytes] = set()  # the key prefixes of the cache's functions

    def are_only_keys(self, changes: list[Change]) -> bool:
        """Return whether these changes only delete raw keys, so that no other call need bypass the cache."""
        return all(channel != MARKS and _RAW.match(name) for change in changes for name, channel in change.places)

    def spare(self, node: Node, change: Change) -> list[Change]:
        """Return the changes that repeat an invalidation without deleting a set value. This blocks."""
        if not self.exist or not change.places:
            return [change]
        if change.verb is DELETE:
            return [change._replace(places=_without_set_values(node, change.places))]
        [(name, channel)] = change.places
        if name.startswith((self._prefix + b":", self._prefix + b",")):  # the variants of a call, or a whole function
            return [change]
        if channel == MARKS and name.partition(b"/")[2].startswith(escaped(GROUP_TAG)):  # only results have hidden tags
            return [change]
        if channel == MARKS and name != self._prefix and not self.have_tags:
            return [change]
        if name.startswith(self._prefix + b"="):  # a raw key of all tenants, whose own keys are unknown
            return []
        of_functions = [prefix.replace(b":", b",") for prefix in sorted(self.functions)]
        return [Change.mark(name) for name in (self._prefix + b"/" + escaped(LOADED_TAG), *of_functions)]


def may_have_one(key: bytes) -> bool:
    """Return whether a key can have a set value. That of a function's call can't."""
    return _RAW.match(key) is not None


@functools.cache
def of_cache(prefix: bytes) -> SetValues:
    return SetValues(prefix)


def _without_set_values(node: Node, places: list[Place]) -> list[Place]:
    """Return the places of functions, and the raw keys that have a loaded value or are being loaded."""
    raw = [place for place in places if _RAW.match(place[0])]
    if not raw:
        return places
    request = b"", b"", b"", 0, 0, 0, 0, STALE | SKIP_LOADS | NO_WAIT, READING_NO_VALUE, b""
    spared = {place for place, answer in zip(raw, node.ask_batch(raw, raw, request), strict=True) if answer is MISS}
    return [place for place in places if place not in spared]
