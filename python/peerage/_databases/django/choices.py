"""Tells a run which of Django's databases it reads, if they may depend on the caller (keys/chosen_databases.py)."""

from __future__ import annotations

from django.db import connections, router
from django.db.backends.base.base import BaseDatabaseWrapper

from ..._native import collecting
from ..keys.chosen_databases import Chooser, known, note_database
from ..keys.databases import address_of, of_alias
from ..keys.routers import may_choose_by_caller
from ..listeners import guarded


@guarded
def note_switch(connection: BaseDatabaseWrapper) -> None:
    """Note a statement that chooses a schema or a tenant."""
    known.add_switch(_address_of(connection))


def note_read(connection: BaseDatabaseWrapper) -> None:
    """Note a statement for the current run, if there is one."""
    if (run := collecting.get()) is None:
        return
    if hasattr(connection, "schema_name"):
        note_database(run, address_of(connection), Chooser.SCHEMA)
    elif known.switched and _address_of(connection) in known.switched:
        note_database(run, _address_of(connection), Chooser.STATEMENT)
    elif len(connections.settings) > 1:
        if any(map(may_choose_by_caller, map(type, router.routers))):
            note_database(run, _address_of(connection), Chooser.ROUTER)
        elif run.ignores_arguments:
            note_database(run, _address_of(connection), Chooser.ARGUMENT)


def _address_of(connection: BaseDatabaseWrapper) -> str:
    """Return the address of a connection's database, or of the one that it mirrors."""
    mirrored = connection.settings_dict.get("TEST", {}).get("MIRROR")
    if mirrored in connections.settings:
        return of_alias(mirrored, connections.settings[mirrored])
    return of_alias(connection.alias, connection.settings_dict)
