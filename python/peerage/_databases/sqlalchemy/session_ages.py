"""Records when the sessions of SQLAlchemy send their statements, which dates the sessions and the rows that they load.

A listener of `do_orm_execute` would change how SQLAlchemy runs every query, and an execution option would reach the
application's listeners. So the methods are wrapped from which a query and a flush get their connection.
"""

from __future__ import annotations

import functools
import sys
import weakref
from collections.abc import Callable
from typing import Any

from sqlalchemy.orm import Session, SessionTransaction, scoped_session

from ..._patches import install, note_failure
from ..ages.rows import Age
from ..listeners import LIBRARY_HAS_CHANGED, listener_of
from ..moments import Moments, moments


class Record:
    """Holds what is known of one session."""

    __slots__ = ("age", "dialect", "last_statement")

    def __init__(self) -> None:
        self.age: Age | None = None                     # since when it has had a connection or rows, if that was seen
        self.last_statement: Moments | None = None      # when its last statement began
        self.dialect = ""                               # the name of that statement's database system


records: weakref.WeakKeyDictionary[Session, Record] = weakref.WeakKeyDictionary()


@functools.cache
def watch() -> None:
    """Keep a record for each session from now on."""
    with install("sqlalchemy.sessions") as patch:
        patch.wrap(Session, "_connection_for_bind", _recording)
        patch.wrap(SessionTransaction, "connection", _recording_flush)


def _recording(connect: Callable[..., object]) -> Callable[..., object]:
    @functools.wraps(connect)
    def connection_for_bind(session: Session, *args: object, **kwargs: object) -> object:
        now = moments()
        try:
            record = note_use(session, now)
        except LIBRARY_HAS_CHANGED as error:
            note_failure("sqlalchemy.sessions", error)
            return connect(session, *args, **kwargs)
        connection = connect(session, *args, **kwargs)
        record.last_statement, record.dialect = now, getattr(getattr(connection, "dialect", None), "name", "")
        return connection

    return connection_for_bind


def _recording_flush(connect: Callable[..., object]) -> Callable[..., object]:
    @functools.wraps(connect)
    def connection(transaction: SessionTransaction, *args: object, **kwargs: object) -> object:
        _on_flush(transaction)
        return connect(transaction, *args, **kwargs)

    return connection


@listener_of("sqlalchemy.sessions")
def _on_flush(transaction: SessionTransaction) -> None:
    if not transaction._connections:
        note_use(transaction.session, moments())


def note_use(session: Session, since: Moments) -> Record:
    """Return the record of a session that is about to get data from that time."""
    if (record := records.get(session)) is None:
        record = records[session] = Record()
    if is_empty(session):
        record.age = Age(since)
    return record


def is_empty(session: Session) -> bool:
    """Return whether a session can hold nothing old: it has no snapshot, and would load each of its rows again."""
    return not getattr(session.get_transaction(), "_connections", None) and not has_rows(session)


def has_rows(session: Session) -> bool:
    """Return whether a session has rows that a query would leave as they are."""
    return not all(state.expired for state in reversed(session.identity_map.all_states()))


def age_of(session: Session) -> Age | None:
    """Return the age of a session that is not empty, or None if it began before sessions were watched."""
    record = records.get(session)
    return None if record is None else record.age


def is_session(value: object) -> bool:
    """Return whether a value is a session of any kind: plain, async or scoped."""
    asyncio = sys.modules.get("sqlalchemy.ext.asyncio")
    async_kinds = [getattr(asyncio, name, Session) for name in ("AsyncSession", "async_scoped_session")]
    return issubclass(type(value), (Session, scoped_session, *async_kinds))


def behind(value: Any, *, opens: bool) -> Session | None:
    """Return the plain session behind one of any kind. Unless it `opens` one, a scoped session may have none."""
    if not isinstance(value, Session) and hasattr(value, "registry"):
        if not (opens or value.registry.has()):
            return None
        value = value.registry()
    found: Session = getattr(value, "sync_session", value)
    return found
