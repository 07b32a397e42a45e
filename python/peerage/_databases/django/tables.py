"""Reports the tables of Django's statements and rows."""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Callable
from typing import Any

from django.db.models import Model

from ..._keys.rows.prefetches import PREFETCHED
from ..catalog.refresh import Database, skipped
from ..drivers import Driver
from ..tables import run_reads
from ..tables.connection import Connection, Fetched
from ..tables.invalidation import Site
from ..transactions.transaction import Transaction
from . import transactions as transactions

_make_database: Callable[[], Database] | None = None        # None: Django's databases are not watched
_databases: dict[tuple[str, ...], Database] = {}


def watch(site: Site, skip_tables: tuple[str, ...]) -> None:
    """Watch all databases of Django from now on."""
    global _make_database
    _make_database = functools.partial(Database, site, skipped(skip_tables))


class _Connection(Connection):
    def driver(self, connection: Any) -> Driver:
        return Driver(connection.vendor, connection.connection, connection.connection.cursor)

    def autocommits(self, connection: Any) -> bool:
        if connection.autocommit and connection.vendor == "mysql":      # a statement may have turned it off
            with contextlib.suppress(Exception):
                return bool(connection.connection.get_autocommit())
        return bool(connection.autocommit)

    def is_in_test(self, connection: Any) -> bool:
        return bool(connection.atomic_blocks and getattr(connection.atomic_blocks[0], "_from_testcase", False))

    def execute(self, execute: Callable[[], Any], sql: str, transaction: Transaction | None,
                context: dict[str, Any]) -> Any:
        """Run a statement that `after` must follow."""
        connection, wrapper = context["connection"], context["cursor"]
        try:
            result = execute()
            if self.commits_after_fetch(connection, wrapper.cursor):
                with connection.wrap_database_errors:
                    result = wrapper.cursor = Fetched(wrapper.cursor)
        except BaseException as error:
            self.after(connection, sql, transaction, error)
            raise
        self.after(connection, sql, transaction, None)
        return result


def _record_for(connection: Any) -> _Connection | None:
    """Return a record for a connection that has none, or None if its writes are not watched. Call it for a statement.

    A site may point one alias at each tenant's database in turn, so a catalog belongs to an address."""
    if _make_database is None:
        run_reads.note_unwatched_query()
        return None
    address = connection.alias, *(str(connection.settings_dict.get(name)) for name in ("HOST", "PORT", "NAME"))
    return _Connection(_databases.get(address) or _databases.setdefault(address, _make_database()))


def _tables_of(row: Any) -> list[str]:
    """Return the tables of a row and of its loaded relations, also empty ones."""
    if not isinstance(row, Model):
        return []
    held, meta = vars(row._state).get("fields_cache", {}), row._meta
    reverse = [each.related_model for each in meta.related_objects
               if each.one_to_one and each.get_accessor_name() in held]
    queries = [rows.query for rows in dict.values(vars(row).get(PREFETCHED, {}))]
    classes: list[Any] = [type(row), *reverse, *(query.model for query in queries)]
    return [*(each._meta.db_table for cls in classes for each in (cls, *cls._meta.get_parent_list())),
            *(join.table_name for query in queries for join in query.alias_map.values())]


run_reads.row_readers.append(_tables_of)
transactions.watch_tables = _record_for
