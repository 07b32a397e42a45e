"""Loads the columns that a query has left out of its rows, because the detached rows of a hit could not load them."""

from __future__ import annotations

import contextlib
import functools
import sys
from collections.abc import Iterator
from typing import Any

from sqlalchemy import and_, or_
from sqlalchemy.orm.base import ATTR_WAS_SET
from sqlalchemy.util import concurrency

from ..._base.interruptions import ignoring
from ..._base.moved import portable
from . import notes
from .lost_columns import lacking_columns

BATCH_ROWS = 500


@portable
def load_stored(name: str, value: object, state: Any, _passive: object) -> object:
    """Give the row of a hit a column at its first read. Stored pickles name this function.

    A `copy.copy` of the row shares its state, so the reader's `__dict__` is known only to SQLAlchemy's calling frame.
    Returning the value would make SQLAlchemy drop this loader, and the next copy would read None."""
    attributes = sys._getframe(3).f_locals.get("dict_", state.dict)  # the wrapper of `portable` adds one frame
    attributes[name] = value
    if attributes is state.dict:
        if notes.is_cached(state, name):
            notes.note_values(state, [name])
        state.manager.dispatch.refresh(state, None, {name})  # a mutable value begins to report its edits
    return ATTR_WAS_SET


@contextlib.contextmanager
def completed(states: list[Any]) -> Iterator[None]:
    """Give a session's rows a loader with the value of each lacking column during the block, if those can be loaded.

    The values stay out of `__dict__`, all of which a serializer may show. Afterwards the rows are as they were, so that
    the caller loads what the database has when it reads such a column."""
    with contextlib.ExitStack() as stack:
        shown = [stack.enter_context(_restoring(state)) for state in states]
        _complete(states)
        for state, names in zip(states, shown, strict=True):
            loaders = {
                name: functools.partial(load_stored, name, value)
                for name, value in _take_all_but(state, names).items()
                if name in state.mapper.column_attrs
            }
            state.callables = dict(state.callables) | loaders
            state.expired_attributes.difference_update(loaders)
        yield


@contextlib.contextmanager
def _restoring(state: Any) -> Iterator[set[str]]:
    """Yield the names of a row's attributes, and afterwards unload all others."""
    shown = set(state.dict)
    lacking = state.expired_attributes - shown
    loaders = dict(state.callables)
    try:
        yield shown
    finally:
        _take_all_but(state, shown)
        state.expired_attributes.update(lacking)  # `session.expire` would make them count as lost
        state.callables = loaders


def _take_all_but(state: Any, shown: set[str]) -> dict[str, object]:
    """Remove a row's other attributes, and return them. A query also adds composites, and what listeners set."""
    return {name: state.dict.pop(name) for name in state.dict.keys() - shown}


def _complete(states: list[Any]) -> None:
    in_greenlet = getattr(concurrency, "in_greenlet", bool)  # early releases of SQLAlchemy 2.0 lack it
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
        savepoint: contextlib.AbstractContextManager[object] = connection.begin_nested()
        return savepoint
    return contextlib.nullcontext()
