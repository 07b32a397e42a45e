"""Announces the tables of a commit, and tells lock holders which are announced (rules 1 to 3 in `__init__.py`)."""

from __future__ import annotations

import contextlib
import functools
import math
import time
import weakref
from collections.abc import Callable, Collection, Iterable

from ... import _native
from ..._cache import asking
from ..._keys.keys import KEY_BYTES_MAX
from ..._monitoring.diagnosis.rows import TABLE_SOURCE
from ..._native import Collector, Error
from ..._node.node import Node
from ..._node.writes import DELETE, HastyChange
from .witnesses import Ask, Witnesses

RENEW_S = 2.0
VALID_S = 10.0
SKEW_MAX_S = 30.0  # hosts whose clocks differ by more refuse to talk to each other
MOMENTS_PER_S = 1000 << 20  # see VERSION_TIME_SHIFT in native/core/protocol/message.h

PREFIX = b"peerage.commits/"
CHANNEL = TABLE_SOURCE.removesuffix("/").encode()
# Each announcement includes this name. It is the label of a result's tables if they are too many to list.
UNNAMED = ""

Doubt = Callable[[Collection[str]], bool]  # says whether one of these tables is announced


def _key_of(table: str) -> bytes:
    return (PREFIX + table.encode(errors="replace"))[:KEY_BYTES_MAX]


def _names_of(table: str) -> list[bytes]:
    """Return the name that announces a table, and two names of which each write invalidates one (slices/names.py)."""
    written = (TABLE_SOURCE + table).encode(errors="replace")
    return [_key_of(table), written[:KEY_BYTES_MAX], (written + b"#")[:KEY_BYTES_MAX]]


class Announcements:
    """Holds the announcements of one node. Threads share it without a lock, so two may announce the same table."""

    def __init__(self, node: Node, owed: Callable[[], Iterable[str]]) -> None:
        """`owed` returns the tables whose invalidation has failed, or whose write the server may still commit."""
        self._node = node
        self._owed = owed
        self._reset()

    def _reset(self) -> None:
        self._life = self._node.life
        self._sent: dict[str, float] = {}  # when the last confirmed announcement of each table was sent
        self._commits: dict[weakref.ref[object], frozenset[str]] = {}  # the tables of the commits under way
        # This pairs monotonic times with the node's moments at those times. The pairs go back just beyond VALID_S.
        self._moments: list[tuple[float, int]] = []
        self._witnesses = Witnesses(self._node.native, CHANNEL)

    def _check_life(self) -> None:
        if self._life != self._node.life:  # the parent's commits don't continue after a fork
            self._reset()

    # -- writers -----------------------------------------------------------------------------------

    def begin(self, committer: object, tables: frozenset[str]) -> None:
        """Keep these tables announced until `end`, or until `committer` is collected. The caller must call `send`."""
        self._check_life()
        self._commits[weakref.ref(committer)] = tables

    def end(self, committer: object) -> None:
        self._commits.pop(weakref.ref(committer), None)

    def until_done(self, tables: frozenset[str], invalidate: Callable[[], object]) -> Callable[[], None]:
        """Keep tables announced until the returned function has invalidated them, even if its caller is cancelled."""

        def run() -> None:
            try:
                invalidate()
            finally:
                self.end(invalidate)

        self.begin(invalidate, tables)
        return run

    def is_due(self, tables: Iterable[str]) -> bool:
        since = time.monotonic() - RENEW_S
        return self._node.enabled and any(self._sent.get(table, -math.inf) < since for table in tables)

    def send(self, tables: Collection[str]) -> None:
        """Announce tables, and block until the workers have confirmed it."""
        now = time.monotonic()
        with contextlib.suppress(Error):  # the invalidation will fail too, and logs that
            asking.change(self._node, HastyChange(DELETE, [(_key_of(table), CHANNEL) for table in {UNNAMED, *tables}]))
            self._sent.update(dict.fromkeys(tables, now))

    def renew(self) -> None:
        """Announce again the tables that are yet to be invalidated. The node calls this each second."""
        self._check_life()
        with contextlib.suppress(Error):
            self._valid_since()
        for table, sent in self._sent.copy().items():
            if sent < time.monotonic() - RENEW_S:
                self._sent.pop(table, None)
        tables = self._committing()
        if self.is_due(tables):
            self.send(tables)

    def _committing(self) -> set[str]:
        found: set[str] = set()
        for committer, tables in self._commits.copy().items():
            if committer() is None:
                self._commits.pop(committer, None)
            else:
                found |= tables
        return found.union(self._owed())

    # -- holders -----------------------------------------------------------------------------------

    def doubt(self) -> Doubt:
        """Return a predicate for announced tables. Get it before reading a result, or a commit could end in between."""
        self._check_life()
        if not self._node.enabled:
            committing = self._committing()
            return lambda tables: bool(committing) and (UNNAMED in tables or not committing.isdisjoint(tables))
        with contextlib.suppress(Error):
            if self._node.native.ledger_is_current():
                return functools.partial(self._is_announced, self._valid_since())
        return bool

    def may_lag(self) -> bool:
        """Return whether writers commit without waiting for this node to receive their announcements."""
        return self._node.enabled and self._node.is_guest

    async def has_heard(self, tables: Iterable[str], ask: Ask) -> bool:
        """Ask the owner whether this node has received all announcements and invalidations of these tables."""
        return await self._witnesses.has_heard([name for table in tables for name in _names_of(table)], ask)

    def _is_announced(self, since: int, tables: Collection[str]) -> bool:
        with contextlib.closing(Collector(self._node.native)) as keys:
            for table in tables:
                keys.add_mark(_key_of(table), PREFIX)
            return keys.invalidated_since(since)

    def _valid_since(self) -> int:
        """Return a moment that is at least VALID_S ago, even if the version clock has jumped since."""
        now = time.monotonic()
        moments = self._moments
        if not moments or now > moments[-1][0] + 0.5:
            moment = self._node.native.moment()
            # The first reading may come directly after a clock jump, which this very node may have caused.
            moments = moments or [(-math.inf, max(moment - int((VALID_S + SKEW_MAX_S) * MOMENTS_PER_S), 0))]
            expired = sum(at < now - VALID_S for at, _ in moments[1:])
            moments = [*moments[expired:], (time.monotonic(), moment)]
            self._moments = moments
        return moments[0][1]


by_node: dict[_native.Node, Announcements] = {}  # one entry for each node that watches a database
