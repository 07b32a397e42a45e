"""Loads the columns that a query has left out of its rows, because the detached rows of a hit could not load them."""

from __future__ import annotations

import contextlib
from typing import Any

from sqlalchemy import and_, or_
from sqlalchemy.util.concurrency import in_greenlet

from .._interruptions import ignoring
from .lost_columns import lacking_columns

BATCH_ROWS = 500


def complete(states: list[Any]) -> None:
    """Load the lacking columns of rows that belong to a session. If that fails, the rows stay as they are."""
    groups: dict[tuple[Any, Any], list[Any]] = {}
    for state in states:
        if state.async_session is not None and not in_greenlet():       # nothing can be awaited here
            return
        groups.setdefault((state.session, state.mapper.base_mapper), []).append(state)
    with ignoring(Exception):
        for (session, mapper), group in groups.items():
            with session.no_autoflush, _sparing_transaction(session, group[0]):
                for at in range(0, len(group), BATCH_ROWS):
                    _load(session, mapper, group[at : at + BATCH_ROWS])


def _load(session: Any, mapper: Any, states: list[Any]) -> None:
    """Query these rows again, which fills in only what they lack."""
    key = mapper.primary_key
    wanted = key[0].in_([state.identity[0] for state in states]) if len(key) == 1 else or_(*(
        and_(*(column == value for column, value in zip(key, state.identity, strict=True))) for state in states))
    session.query(mapper).enable_eagerloads(False).filter(wanted).all()
    for state in states:        # a filter that the application adds to all queries may have hidden some
        for name in lacking_columns(state):
            getattr(state.obj(), name)


def _sparing_transaction(session: Any, state: Any) -> contextlib.AbstractContextManager[object]:
    """Return a savepoint if a failed query would otherwise abort the application's transaction."""
    connection = session.connection(bind_arguments={"mapper": state.mapper})
    is_at_risk = connection.dialect.name == "postgresql" and not getattr(connection.connection, "autocommit", False)
    return connection.begin_nested() if is_at_risk else contextlib.nullcontext()
