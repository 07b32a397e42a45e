"""Loads the columns that a query has left out of its rows, because the detached rows of a hit could not load them."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import Any

from sqlalchemy import and_, or_
from sqlalchemy.util.concurrency import in_greenlet

from .._interruptions import ignoring
from .lost_columns import lacking_columns

BATCH_ROWS = 500


@contextlib.contextmanager
def completed(states: list[Any]) -> Iterator[None]:
    """Give a session's rows their lacking columns during the block, if those can be loaded.

    Afterwards they lack them again, so that the caller loads what the database has when it reads one."""
    lacking = [state.expired_attributes.difference(state.dict) for state in states]
    try:
        _complete(states)
        yield
    finally:
        for state, names in zip(states, lacking, strict=True):
            state.expired_attributes.update(names)  # `session.expire` would make them count as lost
            for name in names:
                state.dict.pop(name, None)


def _complete(states: list[Any]) -> None:
    groups: dict[tuple[Any, Any], list[Any]] = {}
    for state in states:
        if state.async_session is not None and not in_greenlet():  # nothing can be awaited here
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
    if len(key) == 1:
        wanted = key[0].in_([state.identity[0] for state in states])
    else:
        wanted = or_(
            *(and_(*(column == value for column, value in zip(key, state.identity, strict=True))) for state in states)
        )
    session.query(mapper).enable_eagerloads(False).filter(wanted).all()
    for state in states:  # a filter that the application adds to all queries may have hidden some
        for name in lacking_columns(state):
            getattr(state.obj(), name)


def _sparing_transaction(session: Any, state: Any) -> contextlib.AbstractContextManager[object]:
    """Return a context in which a query neither leaves a transaction open, nor aborts the application's."""
    if not session.in_transaction():
        return contextlib.closing(session.begin())  # a commit or rollback would expire the session's rows
    connection = session.connection(bind_arguments={"mapper": state.mapper})
    is_at_risk = connection.dialect.name == "postgresql" and not getattr(connection.connection, "autocommit", False)
    if is_at_risk:
        return connection.begin_nested()
    return contextlib.nullcontext()
