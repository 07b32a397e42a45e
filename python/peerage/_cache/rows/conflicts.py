"""Ends a checked write of a SQLAlchemy row: it invalidates the row's holders, and words the error of a conflict."""

from __future__ import annotations

import sys
from collections.abc import Iterable
from typing import Any

from sqlalchemy.orm.exc import StaleDataError
from sqlalchemy.util import await_only

from .. import row_port
from . import holders, notes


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
