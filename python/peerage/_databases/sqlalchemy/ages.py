"""Reports when SQLAlchemy loads rows, plain and async.

The event `load` comes too late to tell the time: a result may be read long after its query. So the context of each
query gets the time of its statement (session_ages.py). A query leaves the rows that its session already has as they
are, and so their ages.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Collection
from typing import Any

from sqlalchemy.orm import InstanceState, Mapper, QueryContext, mapperlib, registry

from ..._patches import failures, install, note_failure
from ..ages import rows
from ..libraries import SessionAdapter
from ..listeners import LIBRARY_HAS_CHANGED, listener_of
from ..moments import Moments, earliest, moments
from . import LIBRARY, session_ages

STATEMENT, SINCE = "peerage_statement", "peerage_since"     # keys in the `attributes` of a query's context
SESSIONS: SessionAdapter[Any] | None = session_ages
PATCHES = "sqlalchemy.rows", "sqlalchemy.sessions"


def watch_classes() -> list[type]:
    """Return the present mapped classes, and notice later ones.

    A listener for new mappers could only be added to a list that an event may be reading, so a method is wrapped."""
    with install("sqlalchemy.models") as patch:
        patch.wrap(registry, "_flag_new_mapper", _then(_on_mapper))
    # If SQLAlchemy lacks this private function, a class's rows get ages from its first miss on.
    registries: Any = getattr(mapperlib, "_all_registries", tuple)()
    return [mapper.class_ for each in registries for mapper in each.mappers]


def _then(listener: Callable[..., None]) -> Callable[[Callable[..., None]], Callable[..., None]]:
    """Return a decorator that calls the listener after a method, with the same positional arguments."""
    def decorate(method: Callable[..., None]) -> Callable[..., None]:
        @functools.wraps(method)
        def watched(*args: object, **kwargs: object) -> None:
            method(*args, **kwargs)
            listener(*args)

        return watched

    return decorate


@listener_of("sqlalchemy.models")
def _on_mapper(_: object, mapper: Mapper[object]) -> None:
    rows.dated.pop(mapper.class_, None)     # a class that is mapped again has lost its listeners
    rows.date_if_declared(mapper.class_)


def watch_rows(cls: type) -> None:
    """Note from now on when the rows of a class are loaded and saved, if SQLAlchemy maps it."""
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
    """Return whether a row without an age came from the database before its class was dated.

    A query and an insert both leave a number in the row's state, which a copy lacks."""
    state = getattr(vars(row).get("_sa_instance_state"), "__dict__", {})
    return (type(state.get("runid")) is int or "insert_order" in state) and failures.keys().isdisjoint(PATCHES)


@functools.cache
def _watch_queries() -> None:
    session_ages.watch()
    with install("sqlalchemy.rows") as patch:
        patch.wrap(QueryContext, "__init__", _then(_on_query))


def _on_query(context: QueryContext, *_: object) -> None:
    try:        # not `listener_of`, because this runs for each query
        record = None if context.session is None else session_ages.records.get(context.session)
        if record is not None and record.last_statement is not None:
            context.attributes[STATEMENT] = record.last_statement, record.dialect
    except LIBRARY_HAS_CHANGED as error:
        note_failure("sqlalchemy.rows", error)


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
    if since is not None and (names is None or all(name in names for name in _loaded(state))):
        rows.ages[state] = since
    else:
        rows.forget_results(state)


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
    rows.forget_results(state)
