"""Keeps SQLAlchemy's `merge` of a cached row from writing outdated values over newer ones.

The merge takes only the edited columns, and checks those that a flush would check (flushes.py). A merge into another
database is meant to copy the row, so there the unedited columns must be equal. A relation can only be replaced as a
whole, so the database must still have the cached members.
"""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any, NoReturn

from sqlalchemy import Column
from sqlalchemy.orm import ColumnProperty, attributes
from sqlalchemy.orm.base import NO_RAISE, PASSIVE_OFF

from ..keys.databases import of_bind
from . import conflicts, notes
from .checksums import checksum


def merging_edits(merge: Callable[..., None]) -> Callable[..., None]:
    @functools.wraps(merge)
    def merge_attribute(
        attribute: Any, session: Any, source: Any, held: Any, target: Any, target_held: Any, load: bool, *args: Any
    ) -> None:
        if "info" in vars(source):
            notes.add_holders(target, source)
            if attribute.key in held and notes.is_checkable(source, attribute.key):
                if not load:
                    notes.copy_values(target, source)
                elif not isinstance(attribute, ColumnProperty):
                    _check_relation(attribute, source, target)
                elif not _takes_column(attribute, session, source, target):
                    return
        merge(attribute, session, source, held, target, target_held, load, *args)

    return merge_attribute


def _takes_column(attribute: Any, session: Any, source: Any, target: Any) -> bool:
    """Return whether `merge` takes a cached column. Raise StaleDataError if that would lose a change."""
    name = attribute.key
    if not isinstance(attribute.columns[0], Column):  # an expression is never saved
        return True
    is_edited = notes.is_edited(source, name)
    is_checked = is_edited and notes.has_computed_value(source, name)
    if not target.has_identity:
        if is_checked and not _is_other_database(session, source):
            _refuse(source, "its deletion")
        return True
    stored = _loaded_history(target, name).non_added()  # this loads the column, if it is expired or deferred
    if (is_checked or not is_edited) and stored and notes.differs(source, name, stored[0]):
        if is_checked:
            _refuse(source, f"a newer change of {name}")
        if _is_other_database(session, source):
            _refuse(source, f"another database's value of {name}")
    if is_checked:  # the row may be merged again, after further edits
        notes.forget(source, [name])
    return is_edited


def _is_other_database(session: Any, source: Any) -> bool:
    """Return whether the row is known to come from another database than this session would write it to."""
    if not (read_from := source.info.get(notes.DATABASES)):
        return False
    connection = session.connection(bind_arguments={"mapper": source.mapper})
    return checksum(of_bind(connection)) not in read_from


def _check_relation(link: Any, source: Any, target: Any) -> None:
    """Raise StaleDataError if merging this relation would undo a change of its members."""
    is_assigned = not link.uselist and link.key in source.committed_state
    if is_assigned or link.viewonly or "merge" not in link.cascade or not target.has_identity:
        return
    if _saved_members(source, link.key) != _saved_members(target, link.key):
        _refuse(source, f"a newer change of {link.key}")


def _refuse(source: Any, change: str) -> NoReturn:
    conflicts.invalidate_holders([source])
    raise conflicts.error_for(source, change)


def _saved_members(state: Any, name: str) -> set[object]:
    return {row._sa_instance_state.key for row in _loaded_history(state, name).non_added() if row is not None}


def _loaded_history(state: Any, name: str) -> Any:
    return attributes.get_history(state.obj(), name, PASSIVE_OFF | NO_RAISE)  # this loads the attribute as `merge` does
