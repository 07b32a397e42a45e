"""Ends a checked write of a SQLAlchemy row: invalidates the results that hold it, and prepares for a retry."""

from __future__ import annotations

import functools
import sys
import weakref
from collections.abc import Callable, Iterable
from typing import Any

from sqlalchemy.orm.exc import StaleDataError
from sqlalchemy.util import await_only

from ..._cache.dependent.runs import Holder
from . import holders, notes, row_invalidation

_REPLACEABLE = "_peerage_replaceable"  # in the `__dict__` of a session: the cached rows that it had at a conflict


def error_for(state: Any, change: str) -> StaleDataError:
    return StaleDataError(
        f"this {state.class_.__name__} is a cached result, and its write would undo {change}; "
        "the result is invalidated, so roll back and try again, or cache it with tables=True"
    )


def invalidate_holders(states: Iterable[Any]) -> None:
    """Invalidate the results that hold these rows. In an async session, the event loop runs meanwhile."""
    held_by: list[Holder] = []
    for state in states:
        held_by += notes.holders_of(state)
        if notes.CHECKSUMS in state.info and notes.HOLDERS not in state.info:
            holders.outdated_classes.add(state.class_)
    if not held_by:
        return
    greenlet = sys.modules.get("greenlet")
    # Early releases of SQLAlchemy 2.0 lack `in_greenlet`.
    if greenlet is not None and type(greenlet.getcurrent()).__name__ == "_AsyncIoGreenlet":
        await_only(row_invalidation.ainvalidate(held_by))
    else:
        row_invalidation.invalidate(held_by)


def allow_retry(session: Any) -> None:
    """Let a retry add new objects for the cached rows that a session has at a conflict.

    A rollback leaves the old objects in the session for as long as they live, and the error's traceback refers to them.
    They can't be expunged now, because a retry may as well edit them again."""
    replaceable = vars(session).setdefault(_REPLACEABLE, weakref.WeakSet())
    replaceable.update(filter(notes.is_in_a_result, session.identity_map.all_states()))


def making_room(attach: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap the step before a row joins a session, to expunge an unedited old object for that row after a conflict."""

    @functools.wraps(attach)
    def before_attach(session: Any, state: Any, *args: Any, **kwargs: Any) -> Any:
        if _REPLACEABLE in vars(session) and (row := session.identity_map.get(state.key)) is not None:
            earlier = row._sa_instance_state
            is_edited = earlier.modified or earlier in session._deleted
            if earlier is not state and earlier in vars(session)[_REPLACEABLE] and not is_edited:
                session.expunge(row)
        return attach(session, state, *args, **kwargs)

    return before_attach
