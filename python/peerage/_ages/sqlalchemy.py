"""Reports when SQLAlchemy loads rows, plain and async.

The moment is taken before the statement, and travels among its execution options. The event `load` comes too late for
that: a result may be read long after its query. A query leaves the rows that its session already has as they are, and
so their ages.
"""

from __future__ import annotations

import contextlib
import functools
from typing import Any

from sqlalchemy import event
from sqlalchemy.orm import Mapper, Session, events, mapperlib

from .._patches import failures, install, note_failure
from . import rows
from .moments import Moments, earliest, moments, snapshot_finders
from .support import LIBRARY_HAS_CHANGED, listener_of

SINCE = "peerage_since"


def watch_classes() -> list[type]:
    """Return the present mapped classes, and listen for later ones."""
    is_early = hasattr(events.MapperEvents, "after_mapper_constructed")     # from 2.0.2 on
    with install("sqlalchemy.models"):
        event.listen(Mapper, "after_mapper_constructed" if is_early else "mapper_configured", _on_mapper)
    registries: Any = getattr(mapperlib, "_all_registries", tuple)()  # without it, a class is dated at its first miss
    return [mapper.class_ for registry in registries for mapper in registry.mappers]


@listener_of("sqlalchemy.models")
def _on_mapper(_: Any, cls: type) -> None:
    rows.date_if_declared(cls)


def watch_rows(cls: type) -> None:
    """Note from now on when the rows of a class are loaded and saved, if SQLAlchemy maps it."""
    if not hasattr(cls, "_sa_class_manager") or "sqlalchemy.rows" in failures:
        return
    _watch_statements()
    with install("sqlalchemy.rows"):
        event.listen(cls, "load", _on_load, raw=True)
        event.listen(cls, "refresh", _on_refresh, raw=True)
        event.listen(cls, "before_insert", _before_insert, raw=True)
        event.listen(cls, "after_update", _after_update, raw=True)


@functools.cache
def _watch_statements() -> None:
    with install("sqlalchemy.rows"):
        event.listen(*STATEMENTS)


@listener_of("sqlalchemy.rows")
def _before_statement(execution: Any) -> None:
    execution.update_execution_options(peerage_since=moments())


STATEMENTS = Session, "do_orm_execute", _before_statement


def _since(state: Any, context: Any) -> Moments | None:
    """Return the time of the query that has loaded a row, or None if none has, as with `merge`."""
    notes = getattr(context, "attributes", None)
    if notes is None:
        return None
    if SINCE not in notes:      # once for all rows of the query
        since = context.execution_options.get(SINCE)
        notes[SINCE] = None if since is None else earliest(since, _snapshot(context.session, state.mapper))
    found: Moments | None = notes[SINCE]
    return found


def _snapshot(session: Any, mapper: Any) -> Moments | None:
    """Return when the session's snapshot began, or None if it has none.

    SQLite calls its level SERIALIZABLE, but its driver begins no transaction for a SELECT."""
    find = snapshot_finders.get("sqlalchemy")
    began = find(session) if find else None
    with contextlib.suppress(Exception):        # a session with shards needs more than a mapper
        return None if began is None or session.get_bind(mapper).dialect.name == "sqlite" else began
    return began


def _on_load(state: Any, context: Any, *_: Any) -> None:
    try:        # not `listener_of`, because this runs for each row
        if (since := _since(state, context)) is not None:
            rows.ages[state] = since
    except LIBRARY_HAS_CHANGED as error:
        note_failure("sqlalchemy.rows", error)


@listener_of("sqlalchemy.rows")
def _on_refresh(state: Any, context: Any, names: Any) -> None:
    """Renew the age of a row that was loaded whole. `names` are the loaded attributes, or None for all."""
    since = _since(state, context)
    if since is not None and (names is None or all(name in names for name in _loaded(state))):
        rows.ages[state] = since
    else:
        rows.forget_results(state)


def _loaded(state: Any) -> list[str]:
    """Return the names of a row's loaded attributes, without the primary key, which can't have changed."""
    mapper = state.mapper
    key = {mapper.get_property_by_column(column).key for column in mapper.primary_key}
    return [name for name in list(state.dict) if name in mapper.attrs and name not in key]


@listener_of("sqlalchemy.rows")
def _before_insert(_mapper: Any, _connection: Any, state: Any) -> None:
    rows.ages[state] = moments()


@listener_of("sqlalchemy.rows")
def _after_update(_mapper: Any, _connection: Any, state: Any) -> None:
    rows.forget_results(state)
