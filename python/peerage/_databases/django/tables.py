"""Reports the tables of Django's statements and rows."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.backends.utils import CursorWrapper
from django.db.models import Model

from ..._base.interruptions import ignoring
from ..catalog.refresh import Database, Options
from ..drivers import Fetched
from ..keys.prefetches import PREFETCHED
from ..sql.facts import SqlFacts
from ..tables import run_reads
from ..tables.connection import Connection
from ..transactions.transaction import Transaction
from .transactions import blocks_of_test_case, driver_of, is_set_serializable

_options: Options | None = None  # None as long as Django's databases are not watched
_databases: dict[tuple[str, ...], Database] = {}


def watch(options: Options, _engine: None) -> None:
    global _options
    _options = options


class WatchedConnection(Connection[BaseDatabaseWrapper]):
    driver = staticmethod(driver_of)
    note_parameters = staticmethod(run_reads.note_parameters)
    is_set_serializable = staticmethod(is_set_serializable)

    def autocommits(self, connection: BaseDatabaseWrapper) -> bool:
        # On MySQL, `SET autocommit = 0` turns autocommit off without Django's knowledge, so the driver is asked.
        if connection.autocommit and connection.vendor == "mysql":
            with ignoring():
                return bool(connection.connection.get_autocommit())
        return connection.autocommit

    def is_in_test(self, connection: BaseDatabaseWrapper) -> bool:
        return blocks_of_test_case(connection) > 0

    def execute(
        self, execute: Callable[[], object], wrapper: CursorWrapper, sql: SqlFacts, transaction: Transaction | None
    ) -> object:
        """Run a statement, and then call `after`, whether the statement has succeeded or failed."""
        connection = wrapper.db
        try:
            result = execute()
            if self.commits_after_fetch(connection, wrapper.cursor):
                with connection.wrap_database_errors:
                    result = Fetched(wrapper.cursor)
                    wrapper.cursor = result
        except BaseException as error:
            self.after(connection, sql, transaction, error)
            raise
        self.after(connection, sql, transaction, None)
        return result


def record_for(connection: BaseDatabaseWrapper) -> WatchedConnection | None:
    """Return a new record for a connection, or None if Django's databases are not watched.

    Catalogs are kept by address and not only by alias, because a site may point one alias at each tenant's database."""
    if _options is None:
        run_reads.note_unwatched_query()
        return None
    address = connection.alias, *(str(connection.settings_dict.get(name)) for name in ("HOST", "PORT", "NAME"))
    return WatchedConnection(_databases.get(address) or _databases.setdefault(address, Database(_options)))


def note_unwatched(_connection: BaseDatabaseWrapper, _sql: SqlFacts) -> None:
    """Do nothing, because either all of Django's databases are watched or none is."""


def tables_of(row: object) -> list[str]:
    if not isinstance(row, Model):
        return []
    held = vars(row._state).get("fields_cache", {})
    meta = row._meta
    reverse = [
        each.related_model for each in meta.related_objects if each.one_to_one and each.get_accessor_name() in held
    ]
    queries = [rows.query for rows in dict.values(vars(row).get(PREFETCHED, {}))]
    classes: list[Any] = [type(row), *reverse, *(query.model for query in queries)]
    return [
        *(each._meta.db_table for cls in classes for each in (cls, *cls._meta.get_parent_list())),
        *(join.table_name for query in queries for join in query.alias_map.values()),
    ]
