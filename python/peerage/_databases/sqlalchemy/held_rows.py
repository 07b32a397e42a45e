"""Lets a run follow the rows of the objects that its session already holds (rule 7 of slices/__init__.py).

An object is *bare* if it has nothing but columns of its one table. It then leads to no other data, and only a write to
its own row can outdate it. A loaded relation would not do, because `contains_eager` may have filtered it by any table.
This assumes that a column's attribute was loaded from that column, and not by `from_statement` from something else.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import sqlalchemy
from sqlalchemy.engine import Dialect
from sqlalchemy.orm import Session

from ..catalog.refresh import Database
from ..slices.cuts import own_cut
from ..slices.keys import Table
from ..slices.occurrences import UNKNOWN, Occurrence
from ..slices.queries import Slices
from ..tables.run_reads import Reads
from .mappers import names_in
from .sessions import count_unflushed, record_of_session

OBJECTS_MAX = 256  # of one class. A result stores a name for each, though it may use none of them

_STATE = "_sa_instance_state"


def follow(session: Session, names: frozenset[str], reads: Reads, databases: Mapping[Dialect, Database]) -> bool:
    """Make a result depend on the rows of a session's objects of these tables. Return False if that is not enough."""
    record = record_of_session(session)
    own = record.transaction
    if reads.slices is None or own is None or record.has_undated_rows:
        return False
    if (own.writes and not own.has_ended) or any(count_unflushed(session)):
        return False
    found: list[Slices] = []
    for mapper, states in _objects_of(session, names).items():
        if len(states) > OBJECTS_MAX or not _are_bare(mapper, states):
            return False
        slices = _slices_of(mapper, states, databases)
        if not slices:
            return False
        found += slices
    if not found:
        return True
    loaded_since = own.memory()
    followed = {each.table.name for each in found}
    tables = reads.behind(followed)
    if loaded_since is None or tables is None or not tables <= followed:
        return False
    reads.slices.add_held(found)
    reads.add(tables, loaded_since, are_whole=False)
    return True


def _objects_of(session: Session, names: frozenset[str]) -> dict[Any, list[Any]]:
    """Return the states of the objects of these tables by mapper. An expired one is left out: it needs a query."""
    by_mapper: dict[Any, list[Any]] = {}
    for state in session.identity_map.all_states():
        if len(state.dict) > 1 or _has_info(state):
            by_mapper.setdefault(state.mapper, []).append(state)
    return {
        mapper: states for mapper, states in by_mapper.items() if not names.isdisjoint(names_in(mapper.base_mapper))
    }


def _has_info(state: Any) -> bool:
    return bool(vars(state).get("info"))


def _are_bare(mapper: Any, states: list[Any]) -> bool:
    table = mapper.persist_selectable
    if not isinstance(table, sqlalchemy.Table) or any(map(_has_info, states)):
        return False
    attributes = {name for state in states for name in state.dict} - {_STATE}
    if not all(name in mapper.columns for name in attributes):
        return False
    return all(_is_stored_in(table, column) for name, column in mapper.columns.items() if name in attributes)


def _is_stored_in(table: sqlalchemy.Table, column: Any) -> bool:
    """Return whether an attribute is loaded as the table has it. An expression may read other tables."""
    if not isinstance(column, sqlalchemy.Column) or column.table is not table:
        return False
    return not column.type._has_column_expression


def _slices_of(mapper: Any, states: list[Any], databases: Mapping[Dialect, Database]) -> list[Slices]:
    """Return slices that hold the rows of these objects, or none if they have no key.

    An object does not tell from which database it has come, so each one with such a table counts."""
    name = mapper.persist_selectable.name.casefold()
    found = []
    for dialect, database in list(databases.items()):
        reading = database.reading
        if reading is not None and reading.catalog.knows(name):
            slices = _by_identity(mapper, states, reading.keys.get(name), dialect)
            if slices is None:
                return []
            found.append(slices)
    return found


def _by_identity(mapper: Any, states: list[Any], table: Table | None, dialect: Dialect) -> Slices | None:
    """Return the slices that a query for the primary keys of these objects would read."""
    if table is None:
        return None
    conditions = [
        (column.name, [_sent_for(column, state.identity[at], dialect) for state in states])
        for at, column in enumerate(mapper.primary_key)
        if column.name in table.keys
    ]
    cut = own_cut(Occurrence(table.name, conditions), table)
    if cut is None or not isinstance(cut.values, frozenset):
        return None
    return Slices(table, cut.column, cut.values)


def _sent_for(column: Any, value: object, dialect: Dialect) -> object:
    """Return the value that the database has for a part of an identity. A row with a NULL is in no slice."""
    if column.type._has_bind_expression:
        return UNKNOWN
    if process := column.type._cached_bind_processor(dialect):
        value = process(value)
    if value is None:
        return UNKNOWN
    return value
