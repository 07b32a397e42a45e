"""Ends a checked write of a SQLAlchemy row: it invalidates the row's holders, and prepares a conflict's error and retry."""

from __future__ import annotations

import sys
import weakref
from collections.abc import Iterable
from typing import Any

from sqlalchemy import event
from sqlalchemy.orm.exc import StaleDataError
from sqlalchemy.util import await_only

from .. import row_port
from . import holders, notes

_REPLACEABLE = "_peerage_replaceable"  # in the `__dict__` of a session: the cached rows that it had at a conflict


def error_for(state: Any, change: str) -> StaleDataError:
    return StaleDataError(
        f"this {state.class_.__name__} is a cached result, and its write would undo {change}; "
        "the result is invalidated, so roll back and try again, or cache it with tables=True"
    )


def invalidate_holders(states: Iterable[Any]) -> None:
    """Invalidate the results that hold these rows. In an async session, the event loop runs meanwhile."""
    held_by: list[row_port.Holder] = []
    for state in states:
        held_by += notes.holders_of(state)
        if notes.CHECKSUMS in state.info and notes.HOLDERS not in state.info:
            holders.outdated_classes.add(state.class_)
    if not held_by:
        return
    greenlet = sys.modules.get("greenlet")
    # Early releases of SQLAlchemy 2.0 lack `in_greenlet`.
    if greenlet is not None and type(greenlet.getcurrent()).__name__ == "_AsyncIoGreenlet":
        await_only(row_port.caches.ainvalidate(held_by))
    else:
        row_port.caches.invalidate(held_by)


def allow_retry(session: Any) -> None:
    """Let a retry add new objects for the cached rows that a session has at a conflict.

    A rollback leaves the old objects in the session for as long as they live, and the error's traceback refers to them.
    They can't be expunged now, because a retry may as well edit them again."""
    if _REPLACEABLE not in vars(session):
        vars(session)[_REPLACEABLE] = weakref.WeakSet()
        event.listen(session, "before_attach", _make_room)
    vars(session)[_REPLACEABLE].update(filter(notes.is_in_a_result, session.identity_map.all_states()))


def _make_room(session: Any, row: Any) -> None:
    earlier = session.identity_map.get(row._sa_instance_state.key)
    if earlier is not None and earlier is not row:
        state = earlier._sa_instance_state
        if state in vars(session)[_REPLACEABLE] and not state.modified and state not in session._deleted:
            session.expunge(earlier)
