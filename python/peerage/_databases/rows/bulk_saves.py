"""Checks cached rows in SQLAlchemy's `bulk_save_objects`, which bypasses the flush and so the check of flushes.py.

With `update_changed_only=False`, it also writes the unedited columns, so those are checked too. It saves no relation.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterable
from typing import Any

from sqlalchemy import Column
from sqlalchemy.orm.attributes import instance_state
from sqlalchemy.orm.exc import StaleDataError

from . import conflicts, flushes, notes


def checking(save: Callable[..., None]) -> Callable[..., None]:
    @functools.wraps(save)
    def save_objects(
        session: Any,
        objects: Iterable[object],
        return_defaults: bool = False,
        update_changed_only: bool = True,
        *args: Any,
        **kwargs: Any,
    ) -> None:
        rows = list(objects)
        states = [state for state in map(instance_state, rows) if state.key]
        checked = {
            state: _checked_columns(state, update_changed_only) for state in filter(notes.is_in_a_result, states)
        }
        written = [state for state, names in checked.items() if names]
        try:
            for state in written:
                if cached := [name for name in checked[state] if notes.is_checkable(state, name)]:
                    flushes.check_columns(state, session.connection(bind_arguments={"mapper": state.mapper}), cached)
            save(session, rows, return_defaults, update_changed_only, *args, **kwargs)
        except StaleDataError:
            written = list(checked)
            conflicts.allow_retry(session)
            raise
        finally:
            conflicts.invalidate_holders(written)
        for state in states:
            notes.forget(state, checked.get(state, ()))

    return save_objects


def _checked_columns(state: Any, is_only_changed: bool) -> list[str]:
    """Return the columns that the save writes, and whose values may be cached or be computed from cached values."""
    names = []
    for name, attribute in state.mapper.column_attrs.items():
        if name in state.committed_state:
            is_checked = notes.has_computed_value(state, name)
        else:
            is_checked = not is_only_changed and name in state.dict and isinstance(attribute.columns[0], Column)
        if is_checked:
            names.append(name)
    return names
