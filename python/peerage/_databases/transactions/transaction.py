"""Records what a transaction has written and invalidated, and holds its results until it ends."""

from __future__ import annotations

import collections
import contextlib
import itertools
import types
import weakref
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any, NamedTuple

from ... import greenlets
from ..._changes import Place
from ..._native import Error
from .. import own_invalidations
from ..drivers import Driver, Fate
from ..moments import Moments, moments
from ..sql.transaction_effects import CHANGE_ROWS, READ, WRITE, Effect, effect_of
from .invalidations import EVERYTHING, PastInvalidation, repeat

if TYPE_CHECKING:
    from .held_results import HeldResult
    from .run_watcher import Watcher

RESULTS_MAX = 10_000            # the most results that one transaction keeps
RESULT_BYTES_MAX = 64 << 20     # the most bytes of those results, not counting the last one
UNCLAIMED_MAX = 1000            # the most invalidations that wait for a transaction, in the process or in one request

numbers = itertools.count(1)        # orders the beginnings of transactions and runs, and the invalidations

# The transactions that have invalidated something, or written a watched table. While there is one, even a hit checks
# its caller's transactions.
invalidating: set[Transaction] = set()

unclaimed: collections.deque[PastInvalidation] = collections.deque(maxlen=UNCLAIMED_MAX)

# The transactions of this context, and the request that it belongs to.
entered: ContextVar[tuple[Transaction, ...]] = ContextVar("peerage.transactions", default=())
present_request: ContextVar[RequestScope | None] = ContextVar("peerage.request", default=None)
# The runs of cached functions within which the present code executes.
watchers: ContextVar[tuple[Watcher, ...]] = ContextVar("peerage.watchers", default=())

# The greatest `last_statement` of all transactions. As an attribute of their class, each new value would make Python
# look up all their methods again.
latest = types.SimpleNamespace(statement=0)


class Savepoint(NamedTuple):
    writes: int
    invalidations: int
    is_aborted: bool


class RequestScope:
    """Holds the transactions and invalidations that the threads and tasks of one request have in common."""

    def __init__(self) -> None:
        self.is_open = True     # a task that outlives the request no longer belongs to it
        self.transactions: list[Transaction] = []
        # Invalidations outside a transaction. A session has none before its first use, but its write may follow.
        self.early: collections.deque[PastInvalidation] = collections.deque(maxlen=UNCLAIMED_MAX)

    def add(self, transaction: Transaction) -> None:
        for ended in [earlier for earlier in self.transactions if not earlier.is_open()]:
            with contextlib.suppress(ValueError):       # another thread was faster
                self.transactions.remove(ended)
        self.transactions.append(transaction)

    def hand_over(self, writer: Transaction) -> None:
        """Give the request's early invalidations to a transaction that has begun to write."""
        with contextlib.suppress(IndexError):
            while self.is_open:
                writer.note_invalidation(self.early.popleft())


class Transaction:
    """Tracks one database transaction. An adapter reports its statements and errors, and calls `commit`, `roll_back`
    or `end`."""

    library: str
    refreshes = 0       # how many refreshes run in it after a write. They turn the cache off for what they call
    autocommitted = 0   # the number of its last write that took effect at once
    last_statement = 0  # the number of its last statement, once it has written
    tables: frozenset[str] = frozenset()        # the watched tables that it has written (tables/connection.py)
    _has_changed_rows = False
    _fate = Fate.INTACT     # what the last error has done to its writes

    def __init__(self, *, isolates: bool = True) -> None:
        """Begin a transaction. If it `isolates`, others see its writes only after a commit."""
        self.number, self.isolates = next(numbers), isolates
        self.began = moments()
        self.writes = 0         # how many writes no rollback has undone
        self.is_aborted = self.has_ended = self.has_committed = self.reads_snapshot = False
        # What restores the state if the last statement fails: `writes` and `is_aborted` from before it, and for a
        # rollback, the invalidations that it drops.
        self._before: tuple[int, bool, list[PastInvalidation] | None] = 0, False, None
        self._savepoints: dict[str, Savepoint] = {}
        self.invalidations: list[PastInvalidation] = []
        # The names that these invalidations cover, each with the index of its first one.
        self._off: dict[bytes, int] = {}
        self.invalidated: dict[bytes, int] = {}         # by name, the number of the last one, also if it was undone
        self.sole_invalidator_until: Moments = {}       # up to then, nobody else has invalidated anything
        self.results: dict[bytes, HeldResult] = {}
        # The dependent results, each with the number of writes that it may have read.
        self._dependent: list[tuple[int, HeldResult]] = []
        self._result_bytes = 0

    def is_open(self) -> bool:
        raise NotImplementedError

    def driver(self) -> Driver | None:
        return None

    def is_in_reach(self) -> bool:
        """Return whether the caller's queries can be part of it."""
        return True

    @staticmethod
    def sessions_in(given: object) -> frozenset[weakref.ref[Any]]:
        """Return the objects in a call's arguments through which it can query a transaction of this library."""
        return frozenset()

    def has_written(self) -> bool:
        return self.writes > 0

    def has_changes(self) -> bool:
        """Return whether the transaction sees changes that others must not see yet."""
        return self.isolates and self.has_written()

    def is_lost(self) -> bool:
        """Return whether it can no longer commit."""
        if not self.is_open():
            return not self.has_committed
        self.read_status()
        return self.is_aborted

    def snapshot(self) -> Moments | None:
        """Return since when its queries may miss the commits of others, or None if they miss none."""
        return self.began if self.reads_snapshot else None

    def memory(self) -> Moments | None:
        """Return since when it holds rows that it gives out without a query, or None if it holds none."""
        return None

    # -- statements ------------------------------------------------------------------------------

    def enter(self) -> None:
        """Add this transaction to those of the caller."""
        if self not in (mine := entered.get()):
            entered.set((*[other for other in mine if not other.has_ended and other.is_open()], self))
            if (request := present_request.get()) is not None and request.is_open:
                request.add(self)

    def note_statement(self, sql: str) -> None:
        """Record a statement and its effect. Call it before the statement runs."""
        if self not in entered.get():
            self.enter()
        for watcher in watchers.get():
            watcher.note_query(self)
        self._before = self.writes, self.is_aborted, None
        if (found := effect_of(sql)) is WRITE and (driver := self.driver()) is not None:
            found = effect_of(sql, driver.database)     # in this dialect, the verb may be part of a comment or string
        if found is CHANGE_ROWS:
            self.note_write()
            self._has_changed_rows = True
        elif found is not READ:
            self._apply(*found)
        if self.writes:
            self.last_statement = latest.statement = next(numbers)

    def note_write(self) -> None:
        self.writes += 1
        if (request := present_request.get()) is not None and request.early:
            request.hand_over(self)

    def note_tables(self, tables: frozenset[str]) -> None:
        """Record all tables whose writes are yet to be invalidated. A rollback to a savepoint takes none back."""
        self.tables = tables
        if tables:
            invalidating.add(self)
            if not self.writes:     # a SELECT has called a routine
                self.note_write()
        elif not self.bypasses_anything:
            invalidating.discard(self)

    def note_unseen_writes(self, tables: frozenset[str], /) -> None:
        """Have these tables invalidated at its end, if its connection is watched for them."""

    def _apply(self, effect: Effect, name: str) -> None:
        if effect is Effect.WRITE:
            self.note_write()
        elif effect is Effect.SNAPSHOT:
            self.reads_snapshot = True
        elif effect is Effect.SAVEPOINT:
            self._savepoints[name] = self.savepoint()
        elif effect is Effect.RELEASE:      # SQLite commits here if the savepoint has begun the transaction
            self._has_changed_rows = False
            self._savepoints.pop(name, None)
        else:
            savepoint = self._savepoints.get(name) if name else Savepoint(0, 0, False)
            if savepoint is None:       # it was not seen, so any write may be gone, or stay
                self._drop_results(beyond=0)
                savepoint = self.savepoint()._replace(is_aborted=False)
            self._before = self.writes, self.is_aborted, self.invalidations[savepoint.invalidations :]
            self.roll_back_to(savepoint)

    def note_error(self, fate: Fate | None = None) -> None:
        """Find out what an error of the driver has done to the writes. Call it before the next statement."""
        if self.writes:
            driver = self.driver()
            self._note_fate(fate or (Fate.UNKNOWN if driver is None else driver.fate_after_error()))

    def read_status(self) -> None:
        """Ask the driver for an error that has come unseen, as on a cursor of its own."""
        driver = self.driver() if self.writes else None
        if driver is not None and (self._has_changed_rows or driver.database != "sqlite"):
            if (fate := driver.reported_fate()) is not Fate.UNKNOWN:
                self._note_fate(fate)

    def _note_fate(self, fate: Fate) -> None:
        self._fate = fate
        self.is_aborted |= fate is not Fate.INTACT
        if fate is Fate.UNDONE:
            self._drop_results(beyond=0)

    def note_failed_statement(self) -> None:
        """Take back what the last statement has not done. Call it after `note_error`."""
        writes, was_aborted, dropped = self._before
        if dropped is not None:     # a rollback fails if an unseen commit has removed its savepoint
            self.writes, self.is_aborted = writes, was_aborted
            for invalidation in dropped:
                Transaction.note_invalidation(self, invalidation)
            self.note_error()
        elif self.is_aborted:
            self.is_aborted = was_aborted or writes > 0
            if self._fate in (Fate.ABORTED, Fate.UNDONE):       # otherwise a part of a failed write may stand
                self.writes = min(self.writes, writes)

    def savepoint(self) -> Savepoint:
        return Savepoint(self.writes, len(self.invalidations), self.is_aborted)

    def roll_back_to(self, savepoint: Savepoint) -> None:
        self.writes, self.is_aborted = min(self.writes, savepoint.writes), savepoint.is_aborted
        self._drop_results(beyond=savepoint.writes)
        del self.invalidations[savepoint.invalidations :]
        while self._off and next(reversed(self._off.values())) >= savepoint.invalidations:
            self._off.popitem()

    # -- invalidations -----------------------------------------------------------------------------

    def note_invalidation(self, invalidation: PastInvalidation) -> None:
        deleted = [bytes(name) for change in invalidation.changes for name, _ in change.places]
        for name in [EVERYTHING] if invalidation.is_wide else deleted:
            self._off.setdefault(name, len(self.invalidations))
        self.invalidations.append(invalidation)
        self.invalidated.update(dict.fromkeys(deleted, next(numbers)))
        invalidating.add(self)

    @property
    def bypasses_anything(self) -> bool:
        """Whether the transaction may have turned the cache off for some calls."""
        return bool(self.invalidations or self.refreshes)

    @property
    def runs_everything(self) -> bool:
        """Whether the transaction has turned the cache off for all calls."""
        return EVERYTHING in self._off or self.refreshes > 0

    def runs_itself(self, places: list[Place]) -> bool:
        """Return whether a call with these names must run its function, and not use the results of others."""
        return self.runs_everything or (any(name in self._off for name, _ in places) and self.has_changes())

    # -- results -----------------------------------------------------------------------------------

    def keep(self, result: HeldResult, *, is_dependent: bool) -> None:
        """Hold a result until the end. If it `is_dependent` on the writes so far, a rollback of these drops it."""
        if len(self.results) >= RESULTS_MAX or self._result_bytes > RESULT_BYTES_MAX:
            self._forget()
        self.results.update(dict.fromkeys(result.items, result))
        self._result_bytes += sum(len(item.content) for item in result.items.values())
        if is_dependent:
            self._dependent.append((self.writes, result))

    def _drop_results(self, beyond: int) -> None:
        while self._dependent and self._dependent[-1][0] > beyond:
            self._dependent.pop()[1].is_void = True

    def _forget(self) -> None:
        self.results, self._dependent, self._result_bytes = {}, [], 0

    # -- the end -----------------------------------------------------------------------------------

    def adopt_unclaimed(self) -> None:
        """Take on the invalidations that no written transaction has claimed while this one was open. With AUTOCOMMIT,
        only those that came before one of its writes need to be repeated."""
        if (self.writes or self.autocommitted) and unclaimed and unclaimed[-1].number > self.number:
            since_begin = [invalidation for invalidation in unclaimed.copy() if invalidation.number > self.number]
            self.invalidations += [invalidation for invalidation in since_begin
                                   if self.writes or invalidation.number < self.autocommitted]
        if self.autocommitted and (request := present_request.get()) is not None:
            self.invalidations += [early for early in request.early.copy() if early.number < self.autocommitted]

    def commit(self, *, is_certain: bool = True) -> None:
        """End the transaction after its COMMIT, and block while it repeats its invalidations and shares its results.

        `is_certain` is False if the COMMIT has raised, so that it may or may not have taken effect."""
        self.has_committed = is_certain and not self.is_aborted       # PostgreSQL takes it for a ROLLBACK then
        invalidations = self.invalidations if self.writes or self.autocommitted or EVERYTHING in self._off else []
        results = list(dict.fromkeys(self.results.values())) if self.has_committed else []
        self.end()
        if invalidations or results:
            with own_invalidations.repeating((each.node, each.changes) for each in invalidations):
                greenlets.run_blocking(self._publish, invalidations, results)

    def _publish(self, invalidations: list[PastInvalidation], results: list[HeldResult]) -> None:
        """Repeat the invalidations, and share the results. No failure here may reach the caller of the commit."""
        repeat(invalidations)
        with contextlib.suppress(Error):
            for result in results:
                result.note_commit(self)

    def roll_back(self) -> None:
        """End the transaction after its ROLLBACK, and block while a writer repeats its invalidations.

        Its writes may stand, because MySQL commits before a TRUNCATE."""
        if self.isolates and (self.writes or self.autocommitted):
            self.commit(is_certain=False)
        self.end()

    def end(self) -> None:
        self.has_ended = True
        if self.invalidations or self.results:
            self.invalidations = []
            self._forget()
        invalidating.discard(self)


Reads = dict[Transaction, Moments | None]       # the transactions that a run has read, each with the age of its rows


def note_query(transaction: Transaction | None) -> None:
    """Report a query to the runs around this call. `transaction` is None if the query is part of none."""
    for watcher in watchers.get():
        watcher.note_query(transaction)
