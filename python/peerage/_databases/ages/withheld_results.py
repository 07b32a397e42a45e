"""Keeps the results that were computed from an outdated row, session or request, for calls with the same objects."""

from __future__ import annotations

import time
from collections.abc import Collection
from typing import NamedTuple

from ..._base.interruptions import expected
from ..._cache.terms import Terms, new_hit
from ..._keys.key_values import ATOMS
from ..._native import Hit, Node, decode
from ..._node.writes import Item, Place
from ..moments import Moments

BYTES_MAX = 64 << 20
BYTES_OF_ENTRY = 500  # the estimated memory of an entry, beside its key and value
# A warning is logged only after this many calls with one outdated object, because a single call may be a harmless race.
REPORTED_CALLS = 10


class Result(NamedTuple):
    node: Node
    item: Item
    ages: list[Age]  # when the outdated rows and sessions among the call's arguments were loaded
    others: list[object] | None  # the arguments that are neither rows nor sessions, if the request is outdated
    made: float
    moment: int  # the node's logical time up to which the result is known not to be invalidated

    def is_for(self, node: Node, ages: Collection[Age], others: list[object]) -> bool:
        """Return whether a call with these ages and other arguments may get this result."""
        own = self.others
        has_others = own is None or (len(own) == len(others) and all(map(_are_same, own, others)))
        return self.node is node and has_others and all(age in ages for age in self.ages)


def _are_same(value: object, other: object) -> bool:
    return value is other or (type(value) is type(other) and type(value) in ATOMS and value == other)


class Age:
    """Holds the load time of a row or the start of a session or request, and the results kept for that object."""

    _bytes = 0
    _calls = 0  # how many calls have added a result here, or were answered with one

    def __init__(self, since: Moments) -> None:
        self.since = since
        self.results: dict[bytes, Result] = {}

    def add(self, key: bytes, result: Result) -> None:
        if self._bytes > BYTES_MAX:
            self.results = {}
            self._bytes = 0
        self._bytes += BYTES_OF_ENTRY + len(key) + len(result.item.content)
        self.results[key] = result

    def read(self, result: Result, terms: Terms, place: Place) -> Hit | None:
        """Return one of these results as a hit, unless it has expired or was invalidated."""
        node = result.node
        item = result.item
        since = result.moment
        moment = result.node.moment()
        if item.ttl_ms <= (time.monotonic() - result.made) * 1000:
            return None
        if node.invalidated_since(b"", b"", b"", since, 0) and node.invalidated_since(*place, item.tags, since, 0):
            return None
        # The next check covers only the time from now on. A node forgets old invalidations, and would then have to
        # assume that the result was invalidated.
        self.results[place[0]] = result._replace(moment=moment)
        try:
            value = decode(item.value_type, item.content, terms.pickle)
            return new_hit(value, "local", item.ttl_ms, time.monotonic() - result.made)
        except expected(Exception):  # if the value can't be decoded, the function runs again
            return None

    def count_call(self, terms: Terms, holder: str) -> None:
        """Count a call whose result can't be shared with other callers, and log a warning if there are many.

        `holder` is the class of the row or session that keeps these results, or "" for a request."""
        self._calls += 1
        if self._calls >= REPORTED_CALLS:
            if holder:
                cause = f"it is given a {holder} from before an invalidation. Replace that by a new one"
            else:
                cause = (
                    "its request or task began before an invalidation, and an argument that is not in the key may be "
                    "as old. Pass a session or a newly loaded row in its place, or split the task"
                )
            terms.report(f"Results of {terms.function_name} are withheld from other callers, because {cause}")
