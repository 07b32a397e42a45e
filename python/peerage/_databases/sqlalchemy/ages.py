"""Reports when SQLAlchemy loads rows, and how old the data of its sessions is, plain and async.

The event `load` comes too late to tell the time: a result may be read long after its query. So the context of each
query gets the time of its statement. A query leaves the rows that its session already has as they are, and so their
ages.
"""

from __future__ import annotations

import functools
import sys
from collections.abc import Callable, Collection
from typing import Any

from sqlalchemy import orm
from sqlalchemy.orm import InstanceState, Mapper, QueryContext, Session, SessionTransaction

from ..._patches import failures, install, note_failure
from ..ages import rows
from ..ages.withheld_results import Age
from ..listeners import LIBRARY_HAS_CHANGED, calling, listener_of
from ..moments import Moments, earliest, moments
from . import LIBRARY
from .sessions import SessionRecord, record_of_session

STATEMENT, SINCE = "peerage_statement", "peerage_since"     # keys in the `attributes` of a query's context
PATCHES = "sqlalchemy.rows", "sqlalchemy.sessions"


def watch_classes() -> list[type]:
    # A listener for new mappers could only be added to a list that an event may be reading, so a method is wrapped.
    with install("sqlalchemy.models") as patch:
        patch.wrap(orm.registry, "_flag_new_mapper", calling(after=_on_mapper))
    # If SQLAlchemy lacks this private function, a class's rows get ages from its first miss on.
    registries: Any = getattr(orm.mapperlib, "_all_registries", tuple)()
    return [mapper.class_ for each in registries for mapper in each.mappers]


@listener_of("sqlalchemy.models")
def _on_mapper(_: object, mapper: Mapper[object], /, **__: object) -> None:
    rows.dated.pop(mapper.class_, None)     # a class that is mapped again has lost its listeners
    rows.date_if_declared(mapper.class_)


def watch_rows(cls: type) -> None:
    if not hasattr(cls, "_sa_class_manager") or "sqlalchemy.rows" in failures:
        return
    _watch_queries()
    with install("sqlalchemy.rows") as patch:
        manager = cls._sa_class_manager
        patch.listen(manager, "load", _on_load)
        patch.listen(manager, "refresh", _on_refresh)
        patch.listen(manager.mapper, "before_insert", _before_insert)
        patch.listen(manager.mapper, "after_update", _after_update)


def was_loaded_unseen(row: object, **_: bool) -> bool:
    # A query and an insert both leave a number in the row's state, which a copy lacks.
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

    SQLite calls its level SERIALIZABLE, but its driver begins no transaction for a SELECT, and so has no snapshot."""
    notes = getattr(context, "attributes", None)
    if notes is None or STATEMENT not in notes:
        return None
    if SINCE not in notes:      # once for all rows of the query
        (began, dialect), adapter = notes[STATEMENT], LIBRARY.transactions
        snapshot = adapter.snapshot_of(context.session) if context and adapter and dialect != "sqlite" else None
        notes[SINCE] = earliest(began, snapshot)
    found: Moments = notes[SINCE]
    return found


def _on_load(state: InstanceState[object], context: QueryContext | None = None, *_: object) -> None:
    try:        # not `listener_of`, because this runs for each row
        if (since := _since(context)) is not None:
            rows.ages[state] = since
    except LIBRARY_HAS_CHANGED as error:
        note_failure("sqlalchemy.rows", error)


@listener_of("sqlalchemy.rows")
def _on_refresh(state: InstanceState[object], context: QueryContext | None, names: Collection[str] | None) -> None:
    """Renew the age of a row that was loaded whole. `names` are the loaded attributes, or None for all."""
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

    A listener of `do_orm_execute` would change how SQLAlchemy runs every query, and an execution option would reach the
    application's listeners. So the methods are wrapped from which a query and a flush get their connection."""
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
        record.last_statement, record.dialect = now, getattr(getattr(connection, "dialect", None), "name", "")
        return connection

    return connection_for_bind


@listener_of("sqlalchemy.sessions")
def _on_flush(transaction: SessionTransaction, /, *_: object, **__: object) -> None:
    if not transaction._connections:
        note_use(transaction.session, moments())


def note_use(session: Session, since: Moments) -> SessionRecord:
    """Return the record of a session that is about to get data from that time."""
    record = record_of_session(session)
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
    return record_of_session(session).age


def is_session(value: object) -> bool:
    """Return whether a value is a session of any kind: plain, async or scoped."""
    asyncio = sys.modules.get("sqlalchemy.ext.asyncio")
    async_kinds = [getattr(asyncio, name, Session) for name in ("AsyncSession", "async_scoped_session")]
    return issubclass(type(value), (Session, orm.scoped_session, *async_kinds))


def behind(value: Any, *, opens: bool) -> Session | None:
    """Return the plain session behind one of any kind. Unless it `opens` one, a scoped session may have none."""
    if not isinstance(value, Session) and hasattr(value, "registry"):
        if not (opens or value.registry.has()):
            return None
        value = value.registry()
    found: Session = getattr(value, "sync_session", value)
    return found
