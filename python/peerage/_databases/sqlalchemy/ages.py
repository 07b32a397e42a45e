"""Reports when SQLAlchemy loads rows, and how old the data in a sync or async session is.

A row's load time must be that of its query, and the event `load` may come much later, when the result is read. So the
time of each statement is stored in its query's context, where `load` finds it. A query does not overwrite the rows that
its session already has, so those keep their earlier load time.
"""

from __future__ import annotations

import functools
import sys
from collections.abc import Callable, Collection
from typing import Any

from sqlalchemy import orm
from sqlalchemy.orm import InstanceState, Mapper, QueryContext, Session, SessionTransaction

from ..._base.patches import failures, install, note_failure
from ..ages import rows
from ..ages.withheld_results import Age
from ..listeners import LIBRARY_HAS_CHANGED, calling, listener_of
from ..moments import Moments, earliest, moments
from . import LIBRARY
from .events import add_listener
from .sessions import SessionRecord, record_of_session

# These are our keys in `QueryContext.attributes`.
STATEMENT = "peerage_statement"
SINCE = "peerage_since"
PATCHES = "sqlalchemy.rows", "sqlalchemy.sessions"


def watch_classes() -> list[type]:
    # A method is wrapped in place of listening for new mappers. Adding a listener changes a list over which another
    # thread may be iterating, and that thread would raise.
    with install("sqlalchemy.models") as patch:
        patch.wrap(orm.registry, "_flag_new_mapper", calling(after=_on_mapper))
    # If SQLAlchemy lacks this private function, no existing class is found. A class is then watched only from the first
    # cache miss that is given one of its rows.
    registries: Any = getattr(orm.mapperlib, "_all_registries", tuple)()
    return [mapper.class_ for each in registries for mapper in each.mappers]


@listener_of("sqlalchemy.models")
def _on_mapper(_: object, mapper: Mapper[object], /, **__: object) -> None:
    # A class that is mapped a second time has lost its listeners, so it must be registered anew.
    rows.dated.pop(mapper.class_, None)
    rows.date_if_declared(mapper.class_)


def watch_rows(cls: type) -> None:
    if not hasattr(cls, "_sa_class_manager") or "sqlalchemy.rows" in failures:
        return
    _watch_queries()
    with install("sqlalchemy.rows") as patch:
        manager = cls._sa_class_manager
        add_listener(patch, manager, "load", _on_load)
        add_listener(patch, manager, "refresh", _on_refresh)
        add_listener(patch, manager.mapper, "before_insert", _before_insert)
        add_listener(patch, manager.mapper, "after_update", _after_update)


def was_loaded_unseen(row: object, **_: bool) -> bool:
    # A query sets `runid` in the row's state, and an insert sets `insert_order`. An unpickled copy has neither.
    state = getattr(vars(row).get("_sa_instance_state"), "__dict__", {})
    return (type(state.get("runid")) is int or "insert_order" in state) and failures.keys().isdisjoint(PATCHES)


@functools.cache
def _watch_queries() -> None:
    watch_sessions()
    with install("sqlalchemy.rows") as patch:
        patch.wrap(QueryContext, "__init__", calling(after=_on_query))


@listener_of("sqlalchemy.rows")
def _on_query(context: QueryContext, /, *_: object, **__: object) -> None:
    if context.session is not None and (record := record_of_session(context.session)).last_statement is not None:
        context.attributes[STATEMENT] = record.last_statement, record.dialect


def _since(context: QueryContext | None) -> Moments | None:
    """Return the time of the query that has loaded a row, or None if none has, as with `merge`.

    If the transaction reads a snapshot, the time of that snapshot counts. SQLite is an exception: its isolation level
    is SERIALIZABLE, but its driver begins no transaction for a SELECT."""
    notes = getattr(context, "attributes", None)
    if notes is None or STATEMENT not in notes:
        return None
    if SINCE not in notes:  # compute the time at the query's first row, and reuse it for the others
        (began, dialect) = notes[STATEMENT]
        adapter = LIBRARY.transactions
        snapshot = None
        if context and adapter and dialect != "sqlite":
            snapshot = adapter.snapshot_of(context.session)
        notes[SINCE] = earliest(began, snapshot)
    found: Moments = notes[SINCE]
    return found


def _on_load(state: InstanceState[object], context: QueryContext | None = None, *_: object) -> None:
    # This runs for each loaded row, so it catches errors itself, to save the call that `listener_of` would add.
    try:
        if (since := _since(context)) is not None:
            rows.ages[state] = since
    except LIBRARY_HAS_CHANGED as error:
        note_failure("sqlalchemy.rows", error)


@listener_of("sqlalchemy.rows")
def _on_refresh(state: InstanceState[object], context: QueryContext | None, names: Collection[str] | None) -> None:
    """Give a reloaded row a new load time, if all its attributes were loaded. `names` lists them, or is None."""
    since = _since(context)
    is_whole = since is not None and (names is None or all(name in names for name in _loaded(state)))
    rows.renew(state, since if is_whole else None)


def _loaded(state: InstanceState[object]) -> list[str]:
    """Return the names of a row's loaded attributes, without the primary key, which can't have changed."""
    mapper = state.mapper
    key = {mapper.get_property_by_column(column).key for column in mapper.primary_key}
    return [name for name in list(state.dict) if name in mapper.attrs and name not in key]


@listener_of("sqlalchemy.rows")
def _before_insert(_mapper: object, _connection: object, state: InstanceState[object]) -> None:
    rows.ages[state] = moments()


@listener_of("sqlalchemy.rows")
def _after_update(_mapper: object, _connection: object, state: InstanceState[object]) -> None:
    rows.renew(state, None)


# -- sessions --------------------------------------------------------------------------------------------


@functools.cache
def watch_sessions() -> None:
    """Record from now on when each session sends its statements.

    A listener of `do_orm_execute` would change how SQLAlchemy runs every query, and the application's listeners would
    see an execution option. So this wraps the methods through which a query and a flush get a connection."""
    with install("sqlalchemy.sessions") as patch:
        patch.wrap(Session, "_connection_for_bind", _recording)
        patch.wrap(SessionTransaction, "connection", calling(before=_on_flush))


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
        record.last_statement = now
        record.dialect = getattr(getattr(connection, "dialect", None), "name", "")
        return connection

    return connection_for_bind


@listener_of("sqlalchemy.sessions")
def _on_flush(transaction: SessionTransaction, /, *_: object, **__: object) -> None:
    if not transaction._connections:
        note_use(transaction.session, moments())


def note_use(session: Session, since: Moments) -> SessionRecord:
    """Return the record of a session that is about to load data. If the session is empty, its age becomes `since`."""
    record = record_of_session(session)
    if is_empty(session):
        record.age = Age(since)
    return record


def note_joined(session: Session, since: Moments) -> None:
    """Note that a session has got the rows of a hit. They are older than the transaction that attaching them began."""
    if (own := record_of_session(session).transaction) is not None:
        own.loaded_since = earliest(own.loaded_since, since)


def is_empty(session: Session) -> bool:
    """Return whether a session can't return old data, because it has no connection and no unexpired rows."""
    return not getattr(session.get_transaction(), "_connections", None) and not has_rows(session)


def has_rows(session: Session) -> bool:
    """Return whether a session holds unexpired rows. A query returns those as they are, without updating them."""
    return not all(state.expired for state in reversed(session.identity_map.all_states()))


def age_of(session: Session) -> Age | None:
    """Return since when a session has held data, or None if that began before sessions were watched."""
    return record_of_session(session).age


def is_session(value: object) -> bool:
    """Return whether a value is a session of any kind: plain, async or scoped."""
    asyncio = sys.modules.get("sqlalchemy.ext.asyncio")
    async_kinds = [getattr(asyncio, name, Session) for name in ("AsyncSession", "async_scoped_session")]
    return issubclass(type(value), (Session, orm.scoped_session, *async_kinds))


def behind(value: Any, *, opens: bool) -> Session | None:
    """Return the plain `Session` behind an async or scoped one.

    If a scoped session has none yet, make one if `opens` is true, and otherwise return None."""
    if not isinstance(value, Session) and hasattr(value, "registry"):
        if not (opens or value.registry.has()):
            return None
        value = value.registry()
    found: Session = getattr(value, "sync_session", value)
    return found
