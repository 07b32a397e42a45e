"""Records what a transaction has written and invalidated, and holds its results until it ends."""

from __future__ import annotations

import collections
import contextlib
import itertools
import types
import weakref
from collections.abc import Callable
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any, NamedTuple

from ..._base import greenlets
from ..._base.interruptions import INTERRUPTIONS
from ..._cache.dependent import runs
from ..._cache.dependent.inputs import Input
from ..._cache.isolation import databases, own_invalidations
from ..._native import Error, collecting
from ..._node.writes import Place
from ..drivers import Driver, Fate
from ..moments import Moments, moments
from ..sql.facts import SqlFacts
from ..sql.locks import Lock
from ..sql.transaction_effects import CHANGE_ROWS, READ, WRITE, Effect
from . import unseen_effects
from .invalidations import EVERYTHING, PastInvalidation, repeat

if TYPE_CHECKING:
    from .held_results import HeldResult
    from .run_watcher import Watcher

RESULTS_MAX = 10_000  # the most results that one transaction keeps
RESULT_BYTES_MAX = 64 << 20  # the most bytes of results that one transaction keeps, apart from the last result
# The process, and each request, remembers at most this many invalidations that were made outside of a transaction.
UNCLAIMED_MAX = 1000

# This counter gives serial numbers to transactions, runs, statements and invalidations, to tell which came first.
numbers = itertools.count(1)

# These transactions have invalidated something, or have changed a watched table. While the set is not empty, even a
# cache hit must check whether its caller is inside one of them.
invalidating: set[Transaction] = databases.detours
# These transactions have had unflushed changes. Only the hits of their own callers are checked.
unflushed: set[Transaction] = set()

unclaimed: collections.deque[PastInvalidation] = collections.deque(maxlen=UNCLAIMED_MAX)

# `entered` has the transactions that the current context has used, and `present_request` its ASGI request, if any.
entered: ContextVar[tuple[Transaction, ...]] = ContextVar("peerage.transactions", default=())
present_request: ContextVar[RequestScope | None] = ContextVar("peerage.request", default=None)
# This has one watcher for each cached function that is running in this context, the outermost first.
watchers: ContextVar[tuple[Watcher, ...]] = ContextVar("peerage.watchers", default=())
databases.run_variables.append(watchers)

# `latest.statement` is the greatest `last_statement` of all transactions. It is not a class attribute of Transaction,
# because assigning to a class makes Python drop its cache of that class's methods.
latest = types.SimpleNamespace(statement=0)


class Savepoint(NamedTuple):
    writes: int
    invalidations: int
    is_aborted: bool


class RequestScope:
    """Holds the transactions and invalidations that the threads and tasks of one request have in common."""

    def __init__(self) -> None:
        self.is_open = True  # false after the request has ended, for the sake of tasks that outlive it
        self.transactions: list[Transaction] = []
        # These invalidations came before the request had written anything. The transaction that writes next takes them
        # over, and repeats them at its commit.
        self.early: collections.deque[PastInvalidation] = collections.deque(maxlen=UNCLAIMED_MAX)

    def add(self, transaction: Transaction) -> None:
        for ended in [earlier for earlier in self.transactions if not earlier.is_open()]:
            with contextlib.suppress(ValueError):  # another thread has removed it already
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
    # This counts the calls of `refresh` that are running in the transaction after it has written. The cached functions
    # that they call must bypass the cache.
    refreshes = 0
    autocommitted = 0  # the serial number of this transaction's last write in autocommit mode
    last_statement = 0  # the serial number of this transaction's last statement, once it has written
    tables: frozenset[str] = frozenset()  # the watched tables that this transaction has written
    unflushed_writes: frozenset[Any] = frozenset()  # the session's unflushed writes so far, in its adapter's terms
    unshared_runs = 0  # counts the results that the transaction has withheld before its first write
    setbacks = 0  # counts the failed statements, and the rollbacks to a savepoint
    has_locked_in_greenlet = False  # under gevent, one of its statements has locked or written
    has_unseen_effects = False  # the database has reported a write or lock that no seen statement explains
    changes_before = 0  # with SQLite, how many rows the connection had changed when the transaction began
    _has_locked = False  # a seen statement has locked or written, even if a rollback to a savepoint has undone that
    _has_changed_rows = False
    _has_unreleased_changes = False  # the transaction has changed rows since its last RELEASE
    _fate = Fate.INTACT  # what the last database error has done to the transaction's writes

    def __init__(self, *, isolates: bool = True) -> None:
        """Begin a transaction. `isolates` says that others see its writes only after a commit, unlike in a TestCase."""
        self.number = next(numbers)
        self.isolates = isolates
        self.began = moments()
        self.writes = 0  # the number of writes that no rollback has undone
        self.is_aborted = False
        self.has_ended = False
        self.has_committed = False
        self.reads_snapshot = False
        # `note_failed_statement` uses this to undo the bookkeeping of a statement that has failed. It has `writes` and
        # `is_aborted` from before the statement and, if that was a rollback, the invalidations that were dropped.
        self._before: tuple[int, bool, list[PastInvalidation] | None] = 0, False, None
        self._savepoints: dict[str, Savepoint] = {}
        self.invalidations: list[PastInvalidation] = []
        # The transaction bypasses the cache for these keys and tags. Each maps to the index in `invalidations` of the
        # first entry that covers it, so that a rollback to a savepoint can remove it.
        self._off: dict[bytes, int] = {}
        # This has the serial number of the last invalidation of each key or tag. A rollback removes nothing from it.
        self.invalidated: dict[bytes, int] = {}
        # From the transaction's start up to this time, all invalidations were its own.
        self.sole_invalidator_until: Moments = {}
        self.results: dict[bytes, HeldResult] = {}
        # These kept results may have read the transaction's writes. Each comes with the value of `writes` at that time,
        # so that a rollback to a savepoint can drop the later ones.
        self._dependent: list[tuple[int, HeldResult]] = []
        self._result_bytes = 0

    def is_open(self) -> bool:
        raise NotImplementedError

    def driver(self) -> Driver | None:
        return None

    def may_hold_locks(self) -> bool:
        return self.is_open()

    def is_in_reach(self) -> bool:
        """Return whether the calling thread or task can send its queries through this transaction."""
        return True

    @staticmethod
    def sessions_in(given: object) -> frozenset[weakref.ref[Any]]:
        """Return the sessions and connections of this library that a call's arguments refer to."""
        return frozenset()

    def has_written(self) -> bool:
        return self.writes > 0

    def unflushed_tables(self) -> frozenset[str]:
        """Return the tables whose unflushed rows a query would see, or `*` if they are unknown."""
        return frozenset()

    def tables_of_next_flush(self) -> frozenset[str]:
        """Return the watched tables that the session would write before its next query."""
        return frozenset()

    def guard_rows(self) -> Callable[[str], None]:
        """Return a function that makes edits of the session's detached rows raise the message that it is given."""
        return lambda _: None

    def has_session_newer_than(self, number: int) -> bool:
        """Return whether this transaction belongs to a session that was first used after that serial number."""
        return False

    async def close_session(self) -> None:
        """Close this transaction's session. This coroutine suspends only if the driver is async."""

    def last_added(self) -> object:
        """Return an object that identifies the most recently added row that is not flushed yet, or None."""
        return None

    def has_changes(self) -> bool:
        """Return whether the transaction sees changes that others must not see yet."""
        return self.isolates and self.has_written()

    def has_unsaved_rows(self) -> bool:
        """Return whether a rollback would lose changes of rows. A statement such as `SET` makes none."""
        return self.writes > 0 and (bool(self.tables) or self._has_changed_rows)

    def is_lost(self) -> bool:
        """Return whether the transaction has failed or was rolled back, so that its writes will never commit."""
        if not self.is_open():
            return not self.has_committed
        self.read_status()
        return self.is_aborted

    def snapshot(self) -> Moments | None:
        """Return when the transaction took its snapshot, or None if its queries see all that others have committed."""
        return self.began if self.reads_snapshot else None

    def memory(self) -> Moments | None:
        """Return since when the transaction's session has held rows that it returns without a query, or else None."""
        return None

    # -- statements ------------------------------------------------------------------------------

    def enter(self) -> None:
        """Add this transaction to the caller's context, and to its request."""
        if self not in (mine := entered.get()):
            entered.set((*[other for other in mine if not other.has_ended and other.is_open()], self))
            request = present_request.get()
            if request is not None and request.is_open:
                request.add(self)

    def note_statement(self, sql: SqlFacts) -> None:
        """Record a statement and its effect. Call it before the statement runs."""
        if self not in entered.get():
            self.enter()
        for watcher in watchers.get():
            watcher.note_query(self)
        self._before = self.writes, self.is_aborted, None
        found = sql.effect
        if found is WRITE and (driver := self.driver()) is not None:
            # Read the text again in this database's dialect, where the verb may be part of a comment or string.
            found = sql.effect_in[driver.database]
        if found is CHANGE_ROWS:
            self.note_write()
            self._has_changed_rows = True
            self._has_unreleased_changes = True
        elif found is not READ:
            self._apply(*found)
        if self.writes:
            self.last_statement = latest.statement = next(numbers)
        if self.writes or sql.lock:
            self._has_locked = True
            if self.isolates and greenlets.are_used():
                self.has_locked_in_greenlet = True

    async def ask_for_effects(self, *, is_async: bool) -> None:
        """Ask the connection whether it has an untracked write or lock. Either one counts as a write."""
        if (driver := self.driver()) is None:
            return
        if unseen_effects.needs_probe(driver):
            query = unseen_effects.WRITE_PROBE if self._has_locked else unseen_effects.PROBE
            has_effects = await self._probe(driver, query, is_async=is_async)
        else:
            has_effects = unseen_effects.has_changed_rows(driver, self.changes_before)
        if has_effects:
            self.has_unseen_effects = not self._has_locked
            self.note_write()

    async def _probe(self, driver: Driver, query: str, *, is_async: bool) -> bool:
        return await unseen_effects.probe_blocking(driver, query, is_async=is_async)

    def note_write(self) -> None:
        self.writes += 1
        request = present_request.get()
        if request is not None and request.early:
            request.hand_over(self)

    def note_tables(self, tables: frozenset[str]) -> None:
        """Record all tables that the transaction has written so far. A rollback to a savepoint removes none of them."""
        self.tables = tables
        if tables:
            invalidating.add(self)
            if not self.writes:  # the statement looked like a read, but it calls a stored routine that writes
                self.note_write()
        elif not self.bypasses_anything:
            invalidating.discard(self)

    def note_unflushed(self, writes: frozenset[Any]) -> None:
        """Record writes that wait for a flush, so that the caller's cache hits check `tables_of_next_flush`."""
        if not self.has_ended:
            if not writes <= self.unflushed_writes:
                self.unflushed_writes |= writes
            if self not in unflushed:
                # Remove closed transactions here, because nobody ends that of a dropped session.
                unflushed.difference_update([other for other in list(unflushed) if not other.is_open()])
                unflushed.add(self)
            self.enter()

    def note_unseen_writes(self, tables: frozenset[str], /) -> None:
        """Invalidate these tables when the transaction ends, if the tables of its database are watched."""

    def _apply(self, effect: Effect, name: str) -> None:
        if effect is Effect.WRITE:
            self.note_write()
        elif effect is Effect.SNAPSHOT:
            self.reads_snapshot = True
        elif effect is Effect.SAVEPOINT:
            self._savepoints[name] = self.savepoint()
        elif effect is Effect.RELEASE:
            # If the savepoint has begun the transaction, SQLite commits at its RELEASE, which `read_status` would take
            # for a rollback. Without this flag, that method does not ask SQLite. Other databases ignore the flag.
            self._has_unreleased_changes = False
            self._savepoints.pop(name, None)
        else:
            if name:
                savepoint = self._savepoints.get(name)
            else:
                savepoint = Savepoint(0, 0, False)
            # If the SAVEPOINT statement was not seen, it is unknown which writes are undone. So drop all results that
            # may have read a write, and go on assuming that all writes stand.
            if savepoint is None:
                self._drop_results(beyond=0)
                savepoint = self.savepoint()._replace(is_aborted=False)
            self._before = self.writes, self.is_aborted, self.invalidations[savepoint.invalidations :]
            self.roll_back_to(savepoint)

    def note_error(self, fate: Fate | None = None) -> None:
        """Find out what an error of the driver has done to the writes. Call it before the next statement."""
        self.setbacks += 1
        if self.writes:
            driver = self.driver()
            self._note_fate(fate or (Fate.UNKNOWN if driver is None else driver.fate_after_error()))

    def read_status(self) -> None:
        """Ask the driver whether the transaction has failed, as it may on a raw cursor that peerage does not see."""
        driver = self.driver() if self.writes else None
        if driver is not None and (self._has_unreleased_changes or driver.database != "sqlite"):
            if (fate := driver.reported_fate()) is not Fate.UNKNOWN:
                self._note_fate(fate)

    def _note_fate(self, fate: Fate) -> None:
        self._fate = fate
        self.is_aborted |= fate is not Fate.INTACT
        if fate is Fate.UNDONE:
            self._drop_results(beyond=0)

    def note_failed_statement(self) -> None:
        """Undo what `note_statement` has recorded for a statement that has failed. Call it after `note_error`."""
        writes, was_aborted, dropped = self._before
        # `dropped` is set if the failed statement was a rollback, as when an unseen commit has removed its savepoint.
        if dropped is not None:
            self.writes, self.is_aborted = writes, was_aborted
            for invalidation in dropped:
                Transaction.note_invalidation(self, invalidation)
            self.note_error()
        elif self.is_aborted:
            self.is_aborted = was_aborted or writes > 0
            # Stop counting the failed statement as a write only if it can't have left some of its rows behind.
            if self._fate in (Fate.ABORTED, Fate.UNDONE):
                self.writes = min(self.writes, writes)

    def savepoint(self) -> Savepoint:
        return Savepoint(self.writes, len(self.invalidations), self.is_aborted)

    def roll_back_to(self, savepoint: Savepoint) -> None:
        self.setbacks += 1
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

    def has_invalidated(self, places: list[Place]) -> bool:
        """Return whether the transaction has invalidated one of a call's keys and tags."""
        return any(name in self.invalidated for name, _ in places)

    def runs_itself(self, places: list[Place]) -> bool:
        """Return whether a call with these keys and tags must run its function, and not use a shared result."""
        return self.runs_everything or (any(name in self._off for name, _ in places) and self.has_changes())

    # -- results -----------------------------------------------------------------------------------

    def keep(self, result: HeldResult, *, is_dependent: bool) -> None:
        """Keep a result until the transaction ends. If it `is_dependent` on past writes, their rollback drops it."""
        if len(self.results) >= RESULTS_MAX or self._result_bytes > RESULT_BYTES_MAX:
            self._forget()
        databases.keepers.add(self)
        self.results.update(dict.fromkeys(result.items, result))
        self._result_bytes += sum(len(item.content) for item in result.items.values())
        if is_dependent:
            self._dependent.append((writes := self.writes, result))
            if result.terms.dependent and not ((run := collecting.get()) and run.follows_all_reads):
                # Nothing would tell whether a later write changes what the run has read (rule 6 of locks/).
                result.conditions.append(lambda: self.writes <= writes)

    def _drop_results(self, beyond: int) -> None:
        while self._dependent and self._dependent[-1][0] > beyond:
            self._dependent.pop()[1].is_void = True

    def _forget(self) -> None:
        self.results, self._dependent, self._result_bytes = {}, [], 0

    # -- the end -----------------------------------------------------------------------------------

    def adopt_unclaimed(self) -> None:
        """Take over the unclaimed invalidations (callers.py) that were made while this transaction was open.

        They may be meant for this transaction's writes, so its commit repeats them. In autocommit mode, only those that
        came before its last write need to be repeated."""
        if (self.writes or self.autocommitted) and unclaimed and unclaimed[-1].number > self.number:
            since_begin = [invalidation for invalidation in unclaimed.copy() if invalidation.number > self.number]
            self.invalidations += [
                invalidation for invalidation in since_begin if self.writes or invalidation.number < self.autocommitted
            ]
        if self.autocommitted and (request := present_request.get()) is not None:
            self.invalidations += [early for early in request.early.copy() if early.number < self.autocommitted]

    def commit(self, *, is_certain: bool = True) -> None:
        """End the transaction after its COMMIT, and block while it repeats its invalidations and shares its results.

        `is_certain` is False if the COMMIT has raised, so that it may or may not have taken effect."""
        # PostgreSQL turns the COMMIT of a failed transaction into a ROLLBACK.
        self.has_committed = is_certain and not self.is_aborted
        invalidations = []
        if self.writes or self.autocommitted or EVERYTHING in self._off:
            invalidations = self.invalidations
        results = []
        if self.has_committed:
            results = list(dict.fromkeys(self.results.values()))
        try:
            self.end()
            if invalidations or results:
                with own_invalidations.repeating((each.node, each.changes) for each in invalidations):
                    greenlets.run_blocking(self._publish, invalidations, results)
        except INTERRUPTIONS:
            self.end()
            greenlets.run_blocking(repeat, invalidations)
            raise

    def _publish(self, invalidations: list[PastInvalidation], results: list[HeldResult]) -> None:
        """Repeat the invalidations, and share the results. No failure here may reach the caller of the commit."""
        repeat(invalidations)
        with contextlib.suppress(Error):
            for result in results:
                result.note_commit(self)

    def roll_back(self) -> None:
        """End the transaction after its ROLLBACK. If it has written, block while it repeats its invalidations.

        They are repeated because writes can survive a rollback: MySQL, for example, commits before a TRUNCATE."""
        if self.isolates and (self.writes or self.autocommitted):
            self.commit(is_certain=False)
        self.end()

    def end(self) -> None:
        self.has_ended = True
        if self.invalidations or self.results:
            self.invalidations = []
            databases.keepers.discard(self)
            self._forget()
        invalidating.discard(self)
        unflushed.discard(self)


# This says for each transaction that a run has read since when its rows may be outdated. None means they are current.
Reads = dict[Transaction, Moments | None]


def note_lock(lock: Lock, holder: Transaction | Driver) -> None:
    """Tell the running cached functions if a statement takes a lock, which a hit would skip.

    `holder` is the statement's transaction, or its connection if the library knows no transaction."""
    if lock is Lock.LASTING:
        runs.note_input(Input.LOCK)
    elif lock is Lock.EXPLICIT:
        runs.note_lock(holder.may_hold_locks)


def note_query(transaction: Transaction | None) -> None:
    """Report a query to the cached functions that are running. `transaction` is None if the query is part of none."""
    for watcher in watchers.get():
        watcher.note_query(transaction)
