"""Finds a counter's top keys: in this node's table, at the other members if that table has gaps, and in Redis.

The search runs only on request, so it adds no cost to counting. Each source knows all or part of a key's total, so the
highest count is the most accurate.
"""

from __future__ import annotations

import base64
import heapq
import struct

from .. import _native
from .._base import greenlets
from .._cache.listing.pages import HERE, REDIS, Source
from .._node.node import Node

KEYS_MAX = 1000  # the search is limited because a node holds its lock while it ranks its keys
DIRECT_MEMBERS_MAX = 64  # COUNTER_DIRECT_MEMBERS_MAX: in a larger fleet, a node receives only some of the counts

# peerage_list_counts in native/include/peerage.h describes these layouts.
REQUEST = struct.Struct(">QQHQI")
CURSOR = struct.Struct(">Q")
ENTRY = struct.Struct(">QH")


class Ranking:
    """Searches once for the `size` most counted keys in the current time window."""

    def __init__(self, node: Node, name: bytes, window_ms: int, size: int) -> None:
        self._node = node
        self._name = name
        self._window_ms = window_ms
        self._window = _native.wall_ms() // window_ms
        self._size = size
        self._best: dict[bytes, int] = {}  # the counts by key, the highest first

    def find(self) -> list[tuple[str | bytes, int]]:
        """Return the keys with their counts, the highest first. It blocks, and the node must have started."""
        self._search(HERE)
        if self._may_lack_keys():
            self._ask_members()
        if self._node.has_redis:
            self._search(REDIS)
        return [(_as_text(key), count) for key, count in self._best.items()]

    def _may_lack_keys(self) -> bool:
        """Return whether others may know keys that this node doesn't.

        A joining node receives the most recently counted keys last. If its table fills up, it lacks the popular keys.
        """
        native = self._node.native
        return native.stats()["counter_refused"] > 0 or len(native.members()) > DIRECT_MEMBERS_MAX

    def _ask_members(self) -> None:
        question = f"top {base64.b64encode(self._request(0)).decode()}"
        for _, page in greenlets.run_blocking(self._node.native.inquire, question, b"", True):
            if page:
                self._merge(page)

    def _search(self, source: Source) -> None:
        """Merge the pages of a source, until the last page or until the source stops answering."""
        cursor = 0
        while page := greenlets.run_blocking(self._node.native.list_counts, source.address, self._request(cursor)):
            self._merge(page)
            [cursor] = CURSOR.unpack_from(page)
            if cursor == 0:
                return

    def _request(self, cursor: int) -> bytes:
        count_min = 1
        if len(self._best) == self._size:
            count_min = min(self._best.values())
        return REQUEST.pack(cursor, count_min, self._size, self._window, self._window_ms) + self._name

    def _merge(self, page: bytes) -> None:
        at = CURSOR.size
        while at < len(page):
            count, key_bytes = ENTRY.unpack_from(page, at)
            at += ENTRY.size
            key = page[at : at + key_bytes]
            at += key_bytes
            self._best[key] = max(count, self._best.get(key, 0))
        self._best = dict(heapq.nsmallest(self._size, self._best.items(), key=_rank))


def answer(node: Node, question: str) -> bytes | None:
    """Return the page of this node's most counted keys, for another member."""
    return node.native.list_counts(HERE.address, base64.b64decode(question))


def _rank(entry: tuple[bytes, int]) -> tuple[int, bytes]:
    key, count = entry
    return -count, key


def _as_text(key: bytes) -> str | bytes:
    try:
        return key.decode("utf-8", "surrogatepass")
    except UnicodeDecodeError:
        return key
