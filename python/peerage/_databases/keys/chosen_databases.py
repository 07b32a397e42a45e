"""Isolates tenants from each other: a key must name each *chosen* database that its run has read.

A database is chosen if another caller with the same key might have been sent to another one. The adapters in
`_databases` say who has chosen it. Nobody can choose while the process knows only one database.
"""

from __future__ import annotations

import enum
import sys
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, NamedTuple

from ..._keys.sources import BETWEEN
from .databases import REPLICAS_MAX, of_alias, replicas_of

if TYPE_CHECKING:
    from ..._cache.dependent.runs import Run

DUMMY = "django.db.backends.dummy"  # Django's engine for an empty entry of DATABASES


class Chooser(enum.Enum):
    """Says who has chosen a database. The value begins the cause in a log line."""

    STATEMENT = "it reads a database in which statements such as SET search_path choose a schema or a tenant"
    SCHEMA = "it reads the schema that django-tenants has chosen"
    ROUTER = "it reads a database that a router may have chosen for its caller"
    INNER_KEY = "it passes a cached function the session or connection of what may be one of several databases"
    ARGUMENT = "it reads one of several databases, which an ignored argument may have chosen"


class Database(NamedTuple):
    """An input of a run: a chosen database that it has read, and that its key lacks."""

    address: str
    chooser: Chooser

    @property
    def acknowledged_as(self) -> str:
        return "database"


class Known:
    """The databases that this process has configured. They stay known, because a tenant's engine may be short-lived."""

    def __init__(self) -> None:
        self._of_engines: set[str] = set()
        self._made_in_runs: set[str] = set()  # a function that makes an engine may make another for its next caller
        self._were_several = False
        self.switched: set[str] = set()  # the databases in which a statement has chosen a schema or a tenant
        self.on_change: Callable[[], object] = bool  # called when a second database or the first switch appears

    def add_engine(self, address: str, *, is_in_run: bool) -> None:
        if address not in self._of_engines and len(self._of_engines) < REPLICAS_MAX:
            if is_in_run:
                self._made_in_runs.add(address)
            self._of_engines.add(address)
            self.count_again()

    def count_again(self) -> None:
        """Count the known databases again. Call this whenever there may be a new one."""
        if not self._were_several and self.are_several():
            self._were_several = True
            self.on_change()

    def add_switch(self, address: str) -> None:
        is_first = not self.switched
        self.switched.add(address)
        if is_first:
            self.on_change()

    def are_several(self) -> bool:
        """Return whether one library has two addresses, even if they turn out to be replicas."""
        return len(self._of_engines) > 1 or len(_of_django()) > 1

    def is_only(self, address: str, chooser: Chooser) -> bool:
        """Return whether no other database of its library could have been chosen.

        The address of a driver's own connection or of a schema is never known, so it may be one of several."""
        if address in self._made_in_runs and chooser is not Chooser.ARGUMENT:
            return False
        addresses = self._of_engines if address in self._of_engines else _of_django()
        return bool(addresses) and addresses <= replicas_of(address)

    def forget(self) -> None:
        self._were_several = False
        for addresses in self._of_engines, self._made_in_runs, self.switched:
            addresses.clear()


def _of_django() -> set[str]:
    """Return the addresses in Django's DATABASES, without mirrors. Tests and tenants change that setting."""
    settings: Any = getattr(sys.modules.get("django.conf"), "settings", None)
    if settings is None or not settings.configured or not issubclass(type(settings.DATABASES), dict):
        return set()  # a lazy setting is not evaluated, and its databases then count as several
    entries = dict(settings.DATABASES)
    return {
        of_alias(alias, entry)
        for alias, entry in entries.items()
        if entry.get("ENGINE", DUMMY) != DUMMY and entry.get("TEST", {}).get("MIRROR") not in entries
    }


known: Known = Known()


def may_be_mirror(database: Database) -> bool:
    """Return whether a chosen database may be a replica, so that Django's setting `TEST: MIRROR` could help."""
    return database.chooser in (Chooser.ROUTER, Chooser.ARGUMENT) and database.address in _of_django()


def note_database(run: Run, addresses: str, chooser: Chooser) -> None:
    """Note that a run reads these databases. Each is an input if an equal key might lead to another database."""
    for address in addresses.split(BETWEEN):
        is_named = address in run.databases or not run.databases.isdisjoint(replicas_of(address))
        # An address does not show which schema or tenant a statement has chosen.
        if chooser is Chooser.STATEMENT or not (is_named or known.is_only(address, chooser)):
            run.note_input(Database(address, chooser))
