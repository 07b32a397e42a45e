"""Defines the interface to a database library, and loads its adapters.

A library has one adapter module for each topic. Watching costs a little at each statement, so an adapter is loaded only
when a cache needs it. Watching never makes a call or a connection fail: a library that is too old is not watched, and
if a patch does not fit a supported one, the functions that follow it run uncached.
"""

from __future__ import annotations

import contextlib
import importlib
import importlib.util
import re
import sys
from collections.abc import Iterable
from typing import TYPE_CHECKING, Any, Generic, Protocol, TypeVar

from .._patches import failures, install
from .._warnings import warn_once
from ..terms import DATABASE_LIBRARIES

if TYPE_CHECKING:
    from .ages.withheld_results import Age
    from .catalog.refresh import Options
    from .moments import Moments
    from .transactions.transaction import Transaction

DJANGO, SQLALCHEMY = DATABASE_LIBRARIES.values()
ALL = frozenset({DJANGO, SQLALCHEMY})

Session = TypeVar("Session")
Record = TypeVar("Record", covariant=True)      # the library's subclass of `tables.connection.Connection`


class TransactionAdapter(Protocol):
    def enter_open(self) -> None:
        """Add the open transactions of this thread to the caller's context."""

    def transactions_in(self, given: object, /) -> Iterable[Transaction] | None:
        """Return the transactions of the sessions among a call's arguments."""

    def snapshot_of(self, connection_or_session: Any, /) -> Moments | None:
        """Return when its snapshot began, if it has one."""


class SessionAdapter(Protocol[Session]):
    """Tells how old the data of a session is. Only sqlalchemy/ages.py has these functions, and explains each."""

    def watch_sessions(self) -> None: ...
    def is_session(self, value: object, /) -> bool: ...
    def behind(self, value: object, /, *, opens: bool) -> Session | None: ...
    def is_empty(self, session: Session, /) -> bool: ...
    def has_rows(self, session: Session, /) -> bool: ...
    def age_of(self, session: Session, /) -> Age | None: ...


class AgeAdapter(Protocol):
    def watch_classes(self) -> list[type]:
        """Return the present model classes, and notice later ones."""

    def watch_rows(self, cls: type, /) -> None:
        """Note the ages of a class's rows from now on, if it is a model of this library."""

    def was_loaded_unseen(self, row: object, /, *, may_predate: bool) -> bool:
        """Return whether a row without an age came from the database before its class was watched."""


class TableAdapter(Protocol[Record]):
    def watch(self, options: Options, engine: Any, /) -> None:
        """Watch an engine. Django has none, and watches all its databases."""

    def record_for(self, connection: Any, /) -> Record | None:
        """Return a new record for a connection, or None if its database is not watched."""

    def note_unwatched(self, connection: Any, text: str, /) -> None:
        """Hear of a statement on a connection that has no record."""

    def tables_of(self, row: object, /) -> Iterable[str]:
        """Return the tables of a row, its subqueries and its loaded relations. A row of another library has none."""


class Library(Generic[Record]):
    """Holds the adapters of one library. Each is None until it is loaded, and if it does not fit the library."""

    def __init__(self, name: str, title: str, oldest: tuple[int, int]) -> None:
        self.name, self._title, self._oldest = name, title, oldest
        self.transactions: TransactionAdapter | None = None
        self.ages: AgeAdapter | None = None
        self.tables: TableAdapter[Record] | None = None
        self.obstacle = ""      # why it can't be watched
        self.worst_case: Transaction | None = None      # stands for all its transactions after a patch has failed

    @property
    def is_watched(self) -> bool:
        """Whether peerage sees its statements."""
        return self.transactions is not None and f"{self.name}.transactions" not in failures

    def load(self, topic: str) -> Any:
        return importlib.import_module(f"{__package__}.{self.name}.{topic}")

    def watch(self) -> None:
        """Begin to watch its transactions, unless it is too old."""
        version = str(getattr(sys.modules.get(self.name), "__version__", ""))
        if () < tuple(map(int, re.findall(r"\d+", version)[:2])) < self._oldest:
            self.obstacle = f"{self._title} {version} is older than {self._oldest[0]}.{self._oldest[1]}"
            warn_once(f"Transactions are not watched, because {self.obstacle}. So `stale` may hide an error that has "
                      "undone a write, and uncommitted rows may be cached")
        else:
            with install(f"{self.name}.transactions", fall_back=self.turn_cache_off):
                self.transactions = self.load("transactions")

    def turn_cache_off(self) -> None:
        """Run the functions that follow this library uncached from now on, because a patch for it has failed."""
        if self.worst_case is None:
            self.worst_case = importlib.import_module(f"{__package__}.transactions.failed_patch").WorstCase(self.name)


BY_NAME: dict[str, Library[Any]] = {
    DJANGO: Library(DJANGO, "Django", (4, 1)), SQLALCHEMY: Library(SQLALCHEMY, "SQLAlchemy", (2, 0))}

_unwatched = dict(DATABASE_LIBRARIES)


def watch() -> bool:
    """Watch the libraries that the program has imported. Return whether that has only just begun for one of them."""
    new = [module for module in list(_unwatched) if module in sys.modules]
    for module in new:
        if name := _unwatched.get(module):
            BY_NAME[name].watch()
        _unwatched.pop(module, None)
    return bool(new)


def require() -> None:
    """Watch the libraries for a cache with `transactions=True`, and raise ImportError if none is supported.

    SQLAlchemy can't be asked later for transactions that have begun unseen, so it is imported now."""
    with contextlib.suppress(ImportError):
        importlib.import_module("sqlalchemy.engine")
    watch()
    django, sqlalchemy = BY_NAME.values()
    if sqlalchemy.is_watched:
        sqlalchemy.load("transactions").watch_get()
    elif sqlalchemy.worst_case is None and (django.obstacle or importlib.util.find_spec("django") is None):
        found = ", and ".join(filter(None, (django.obstacle, sqlalchemy.obstacle))) or "neither is installed"
        raise ImportError(f"transactions=True follows the transactions of SQLAlchemy 2 or Django, but {found}. The "
                          "extras `sqlalchemy` and `django` of peerage install supported versions")
