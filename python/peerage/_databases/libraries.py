"""Defines the interface to a database library, and loads its adapters.

A library has one adapter module for each topic: transactions, ages and tables. An adapter patches its library to watch
it, which costs a little at each statement, so it is loaded only when a cache needs it. Watching never makes a call or a
connection fail. A library that is too old is not watched. If a patch does not fit a supported version, the cached
functions that depend on the patch run uncached.
"""

from __future__ import annotations

import contextlib
import importlib
import importlib.util
import re
import sys
from collections.abc import Iterable
from typing import TYPE_CHECKING, Any, Generic, Protocol, TypeVar

from .._base.patches import failures, install
from .._base.warn_once import warn_once
from .plugin import DATABASE_LIBRARIES

if TYPE_CHECKING:
    from .ages.withheld_results import Age
    from .catalog.refresh import Options
    from .moments import Moments
    from .sql.facts import SqlFacts
    from .transactions.transaction import Transaction

DJANGO, SQLALCHEMY = DATABASE_LIBRARIES.values()
ALL = frozenset({DJANGO, SQLALCHEMY})

Session = TypeVar("Session")
Record = TypeVar("Record", covariant=True)  # the library's subclass of `tables.connection.Connection`


class TransactionAdapter(Protocol):
    def enter_open(self) -> None:
        """Add the open transactions of this thread to the caller's context."""

    def transactions_in(self, given: object, /) -> Iterable[Transaction] | None:
        """Return the transactions of the sessions among a call's arguments."""

    def snapshot_of(self, connection_or_session: Any, /) -> Moments | None:
        """Return when the transaction took its snapshot of the database, or None if it sees all commits."""


class SessionAdapter(Protocol[Session]):
    """Tells how old a session's data is. Only sqlalchemy/ages.py implements these functions, and documents them."""

    def watch_sessions(self) -> None: ...
    def is_session(self, value: object, /) -> bool: ...
    def behind(self, value: object, /, *, opens: bool) -> Session | None: ...
    def is_empty(self, session: Session, /) -> bool: ...
    def has_rows(self, session: Session, /) -> bool: ...
    def age_of(self, session: Session, /) -> Age | None: ...


class AgeAdapter(Protocol):
    def watch_classes(self) -> list[type]:
        """Return the existing model classes, and watch for new ones."""

    def watch_rows(self, cls: type, /) -> None:
        """Record from now on when the rows of a class are loaded and saved, if it is a model of this library."""

    def was_loaded_unseen(self, row: object, /, *, may_predate: bool) -> bool:
        """Return whether a row whose load was not recorded came from the database before its class was watched."""


class TableAdapter(Protocol[Record]):
    def watch(self, options: Options, engine: Any, /) -> None:
        """Watch the tables of an engine. Django has no engines, and watches all its databases."""

    def record_for(self, connection: Any, /) -> Record | None:
        """Return a new object that tracks the tables of a connection, or None if its database is not watched."""

    def note_unwatched(self, connection: Any, sql: SqlFacts, /) -> None:
        """Handle a statement on a connection for which `record_for` has returned None."""

    def tables_of(self, row: object, /) -> Iterable[str]:
        """Return the tables of a row, its subqueries and its loaded relations. A row of another library has none."""


class Library(Generic[Record]):
    """Holds the adapters of one library. An adapter is None until it is loaded, and stays None if loading fails."""

    def __init__(self, name: str, title: str, oldest: tuple[int, int]) -> None:
        self.name = name
        self._title = title
        self._oldest = oldest
        self.transactions: TransactionAdapter | None = None
        self.ages: AgeAdapter | None = None
        self.tables: TableAdapter[Record] | None = None
        self.obstacle = ""  # why the library can't be watched, for messages
        # After a patch has failed, this object stands in for all transactions of the library, and turns the cache off.
        self.worst_case: Transaction | None = None

    @property
    def is_watched(self) -> bool:
        """Whether peerage sees the library's statements."""
        return self.transactions is not None and f"{self.name}.transactions" not in failures

    def load(self, topic: str) -> Any:
        return importlib.import_module(f"{__package__}.{self.name}.{topic}")

    def watch(self) -> None:
        """Begin to watch the library's transactions, unless its version is too old."""
        version = str(getattr(sys.modules.get(self.name), "__version__", ""))
        if () < tuple(map(int, re.findall(r"\d+", version)[:2])) < self._oldest:
            self.obstacle = f"{self._title} {version} is older than {self._oldest[0]}.{self._oldest[1]}"
            warn_once(
                f"Transactions are not watched, because {self.obstacle}. So `stale` may hide an error that has "
                "undone a write, and uncommitted rows may be cached"
            )
        else:
            with install(f"{self.name}.transactions", fall_back=self.turn_cache_off):
                self.transactions = self.load("transactions")
                importlib.import_module(f"{__package__}.transactions.run_watcher")  # a miss may find no free descriptor

    def turn_cache_off(self) -> None:
        """Stop caching the functions that rely on watching this library's transactions, because a patch has failed."""
        if self.worst_case is None:
            self.worst_case = importlib.import_module(f"{__package__}.transactions.failed_patch").WorstCase(self.name)


BY_NAME: dict[str, Library[Any]] = {
    DJANGO: Library(DJANGO, "Django", (4, 1)),
    SQLALCHEMY: Library(SQLALCHEMY, "SQLAlchemy", (2, 0)),
}

_unwatched = dict(DATABASE_LIBRARIES)


def watch() -> bool:
    """Watch the libraries that the program has imported. Return whether this call has found a new one."""
    if sys.modules.keys().isdisjoint(_unwatched):
        return False
    new = [module for module in list(_unwatched) if module in sys.modules]
    for module in new:
        if name := _unwatched.get(module):
            BY_NAME[name].watch()
        _unwatched.pop(module, None)
    return bool(new)


def require() -> None:
    """Watch the libraries for a cache with `transactions=True`, and raise ImportError if none is supported.

    SQLAlchemy is imported now, because it offers no way to find the transactions that began before it was watched."""
    with contextlib.suppress(ImportError):
        importlib.import_module("sqlalchemy.engine")
    watch()
    django, sqlalchemy = BY_NAME.values()
    if sqlalchemy.is_watched:
        sqlalchemy.load("transactions").watch_get()
    elif sqlalchemy.worst_case is None and (django.obstacle or importlib.util.find_spec("django") is None):
        found = ", and ".join(filter(None, (django.obstacle, sqlalchemy.obstacle))) or "neither is installed"
        raise ImportError(
            f"transactions=True needs SQLAlchemy 2 or Django, but {found}. The "
            "extras `sqlalchemy` and `django` of peerage install supported versions"
        )
