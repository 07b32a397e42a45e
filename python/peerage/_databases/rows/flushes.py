"""Keeps the outdated values of a cached row of SQLAlchemy from losing an edit in a flush.

1. A write of a number, a boolean, JSON, an array or a whole collection first reads what the database has, and raises if
   that is not the cached value. Either way, the results that hold the row are invalidated when the flush has ended.
2. SQLAlchemy skips a column that was assigned the value which it had. For a cached row, it is sent all the same.

The check takes no lock. A write of another transaction can come between it and the UPDATE, as it can between the SELECT
and the UPDATE of an uncached row.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterator
from typing import Any

from sqlalchemy import select
from sqlalchemy.orm import MANYTOONE, with_parent
from sqlalchemy.orm.base import NO_VALUE
from sqlalchemy.orm.exc import StaleDataError

from . import conflicts, notes

_ASSIGNED = "_peerage_assigned"  # in the `__dict__` of a state: the collections that were assigned since its last flush
_WRITTEN = "peerage.written"  # in the `attributes` of a flush: the rows whose holders it invalidates


def noting_assignment(assign: Callable[..., None]) -> Callable[..., None]:
    """Wrap the assignment of a collection, whose history looks like that of appends and removals."""

    @functools.wraps(assign)
    def assign_collection(attribute: Any, state: Any, held: Any, *args: Any, **kwargs: Any) -> None:
        earlier = held.get(attribute.key)
        assign(attribute, state, held, *args, **kwargs)
        if held.get(attribute.key) is not earlier and notes.is_in_a_result(state):  # `+=` assigns the same object
            vars(state).setdefault(_ASSIGNED, set()).add(attribute.key)

    return assign_collection


def noting_slice(assign: Callable[..., None]) -> Callable[..., None]:
    """Wrap the assignment of a list's items. That of a slice counts as an assignment of the collection."""

    @functools.wraps(assign)
    def assign_items(members: Any, index: Any, *args: Any, **kwargs: Any) -> None:
        assign(members, index, *args, **kwargs)
        if type(index) is slice and (adapter := members._sa_adapter) and notes.is_in_a_result(adapter.owner_state):
            vars(adapter.owner_state).setdefault(_ASSIGNED, set()).add(adapter.attr.key)

    return assign_items


def invalidating(execute: Callable[..., None]) -> Callable[..., None]:
    """Wrap the statements of a flush, so that the results which hold its rows are invalidated afterwards.

    In autocommit mode, an earlier invalidation would let the old row come back.
    """

    @functools.wraps(execute)
    def execute_flush(flush: Any, *args: Any, **kwargs: Any) -> None:
        try:
            execute(flush, *args, **kwargs)
        except StaleDataError:  # SQLAlchemy raises it too, for a deleted row or a newer version, and names no row
            flush.attributes[_WRITTEN] = list(filter(notes.is_in_a_result, flush.states))
            conflicts.allow_retry(flush.session)
            raise
        finally:
            if written := flush.attributes.pop(_WRITTEN, None):
                conflicts.invalidate_holders(written)

    return execute_flush


def checking(collect: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap the step that makes the UPDATEs of one table. It comes after all listeners that may edit a row."""

    @functools.wraps(collect)
    def collect_updates(flush: Any, table: Any, states_to_update: Any, *args: Any, **kwargs: Any) -> Any:
        if not kwargs.get("bulk"):
            for state, _, _, connection, *_ in states_to_update:
                if notes.is_in_a_result(state):
                    _prepare(flush, state, connection)
        return collect(flush, table, states_to_update, *args, **kwargs)

    return collect_updates


def _prepare(flush: Any, state: Any, connection: Any) -> None:
    """Check the writes of a row before its UPDATE.

    A row with several tables comes here once for each, but the first check covers all its columns.
    """
    columns = state.mapper.column_attrs
    computed = _computed_attributes(state)
    cached = [name for name in computed if notes.is_checkable(state, name)]
    if cached or any(state.attrs[name].history.has_changes() for name in computed):
        flush.attributes.setdefault(_WRITTEN, []).append(state)
    check_columns(state, connection, [name for name in cached if name in columns])
    for name in cached:
        if name not in columns:
            _check_collection(state, flush.session, name)
    if notes.CHECKSUMS in notes.info_of(state):
        _mark_as_changed(state)
        notes.forget(state, [name for name in state.committed_state if name in columns or name in cached])


def _computed_attributes(state: Any) -> list[str]:
    """Return the edited attributes whose new values may build on the old ones. Emptying a collection assigns it."""
    assigned = vars(state).pop(_ASSIGNED, ())
    names = []
    for name, earlier in state.committed_state.items():
        link = state.mapper.relationships.get(name)
        if link is None:
            is_computed = notes.has_computed_value(state, name)
        else:
            is_loaded = link.uselist and not link.viewonly and name in state.dict and earlier is not NO_VALUE
            is_computed = is_loaded and (name in assigned or (earlier and not state.dict[name]))
        if is_computed:
            names.append(name)
    return names


def check_columns(state: Any, connection: Any, names: list[str]) -> None:
    """Compare columns with the database. The flush's own connection passes no router and no filter of the session."""
    if not names:
        return
    mapper = state.mapper
    query = select(*(mapper.column_attrs[name].columns[0] for name in names)).select_from(mapper.persist_selectable)
    query = query.where(*(column == value for column, value in zip(mapper.primary_key, state.identity, strict=True)))
    stored = connection.execute(query).first()
    if stored is None:
        raise conflicts.error_for(state, "its deletion")
    if newer := [name for name, value in zip(names, stored, strict=True) if notes.differs(state, name, value)]:
        raise conflicts.error_for(state, f"a newer change of {', '.join(newer)}")


def _check_collection(state: Any, session: Any, name: str) -> None:
    """Compare a collection's members with the database. The session's filters count, as they did for its loader."""
    target = state.mapper.relationships[name].entity
    mapper = target.mapper
    key = [getattr(target.entity, mapper.get_property_by_column(column).key) for column in mapper.primary_key]
    members = session.execute(select(*key).where(with_parent(state.obj(), getattr(state.class_, name))))
    cached = {row._sa_instance_state.identity for row in state.attrs[name].history.non_added() if row is not None}
    if {tuple(member) for member in members} != cached:
        raise conflicts.error_for(state, f"a newer change of {name}")


def _mark_as_changed(state: Any) -> None:
    """Make the flush send each column that was assigned its cached value, directly or through a relation."""
    mapper = state.mapper
    held = state.dict
    assigned = {
        name: held[name]
        for name in state.committed_state
        if name in held and name in mapper.column_attrs and notes.is_cached(state, name)
    }
    assigned.update(_foreign_keys(state))
    fixed = [column for column in (*mapper.primary_key, mapper.version_id_col) if column is not None]
    for name in assigned.keys() - {mapper.get_property_by_column(column).key for column in fixed}:
        if not state.attrs[name].history.added:
            held[name] = assigned[name]
            state.committed_state[name] = NO_VALUE


def _foreign_keys(state: Any) -> Iterator[tuple[str, object]]:
    """Yield the name and the value of each foreign key whose relation was assigned the row that it had."""
    mapper = state.mapper
    for name, earlier in state.committed_state.items():
        link = mapper.relationships.get(name)
        if link is not None and link.direction is MANYTOONE and state.dict.get(name, link) is earlier:
            for target, own in link.synchronize_pairs:
                value = None if earlier is None else getattr(earlier, link.mapper.get_property_by_column(target).key)
                yield mapper.get_property_by_column(own).key, value
