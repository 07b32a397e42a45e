"""Builds the header of a dependent result, which lists the keys, tags and tables that its run has used.

The header goes in front of the result at once, or at the commit if a transaction holds the result back.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable
from typing import NamedTuple

from ..._base.durations import FOREVER_MS
from ..._native import ERROR_TYPE, PASS_TYPE, PLAIN_TYPE, USES_TYPE_AT, Collector, Node
from ..._node.writes import Item, Place

EXPIRED_MS = 1  # the ttl if a used result has expired during the run, so that only the stale time is left


class Header(NamedTuple):
    """Holds the encoded names that a run has used (native/core/store/uses.h).

    `names` is empty if the result can't be shared.
    """

    names: bytes = b""
    ttl_ms: int | None = None  # the longest ttl that the used results allow

    def limit(self, ttl_ms: int, stale_ms: int = 0) -> int:
        """Return a result's ttl, shortened to what the used results allow."""
        if self.ttl_ms == EXPIRED_MS and not stale_ms:
            return 0
        if self.ttl_ms is not None and (self.ttl_ms < ttl_ms or ttl_ms == FOREVER_MS):
            return self.ttl_ms - (self.ttl_ms == FOREVER_MS)
        return ttl_ms

    def wrap(self, item: Item) -> Item:
        """Return a value with the header in front."""
        if item.value_type == PASS_TYPE or not self.names:
            return item
        content = self._before(item.value_type, item.content)
        return item._replace(value_type=PLAIN_TYPE, content=content, ttl_ms=self.limit(item.ttl_ms, item.stale_ms))

    def wrap_error(self, encoded: bytes, ttl_ms: int) -> tuple[bytes, int]:
        """Return an encoded exception with the header in front, and how long it may be kept."""
        if not self.names:
            return encoded, ttl_ms
        return self._before(ERROR_TYPE, encoded), self.limit(ttl_ms)

    def _before(self, value_type: int, content: bytes) -> bytes:
        return b"".join((self.names[:USES_TYPE_AT], bytes([value_type]), self.names[USES_TYPE_AT + 1 :], content))


NO_HEADER: Header = Header()


class HeldHeader:
    """Keeps the header of a result that a transaction holds back, until that transaction commits.

    A commit invalidates its tables before it shares its results. So the ledger refuses a result that has read one of
    those tables, as it refuses any result that an invalidation has overtaken. `release` makes the same check in this
    process, only to avoid sending a result that would be refused.
    """

    __slots__ = ("_header", "_is_committed", "_sealed")

    def __init__(self) -> None:
        self._header = NO_HEADER

    def keep(self, header: Header, is_committed: Callable[[], bool]) -> None:
        """Keep a header until `release`. `is_committed` says whether all rows that the run may have read are
        committed."""
        self._header, self._is_committed, self._sealed = header, is_committed, time.monotonic()

    def release(self, node: Node, place: Place) -> Header | None:
        """Return the header with the ttl that is left, or None if its result must not be shared."""
        names, ttl_ms = self._header
        if not (names and self._is_committed()):
            return None
        with contextlib.closing(Collector(node)) as used:
            used.add_call(node, *place, b"", None, names)
            if used.flaws:
                return None
        if ttl_ms is None:
            return self._header
        left_ms = ttl_ms - int((time.monotonic() - self._sealed) * 1000)
        return Header(names, left_ms) if left_ms > 0 else None
