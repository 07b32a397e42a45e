"""Holds what is known of each session of SQLAlchemy, and finds its unflushed changes and the sessions of a call."""

from __future__ import annotations

import gc
import types
import weakref
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any

from sqlalchemy.engine import Connection, Engine
from sqlalchemy.orm import InstanceState, Session, was_deleted
from sqlalchemy.orm.attributes import instance_state
from sqlalchemy.util import ScopedRegistry

if TYPE_CHECKING:
    from ..ages.withheld_results import Age
    from ..moments import Moments
    from .tables import Objects
    from .transactions import Tracked

SEARCH_DEPTH = 8        # the most references from a call to a session, where an attribute counts as up to two
SEARCH_OBJECTS = 200

# The search skips objects of these classes, because they lead to the sessions of all requests.
_SHARED = type, types.ModuleType, Engine, ScopedRegistry


class SessionRecord:
    transaction: Tracked | None = None
    objects: Objects | None = None
    age: Age | None = None                      # since when it has had a connection or rows, if that was seen
    last_statement: Moments | None = None       # when its last statement began
    dialect = ""                                # the name of that statement's database system


_records: weakref.WeakKeyDictionary[Session, SessionRecord] = weakref.WeakKeyDictionary()


def record_of_session(session: Session) -> SessionRecord:
    return _records.get(session) or _records.setdefault(session, SessionRecord())


def count_unflushed(session: Session | None) -> tuple[int, int]:
    """Return the numbers of rows that wait for a flush: the added ones, and the changed or deleted ones."""
    if session is None:
        return 0, 0
    try:        # the public collections are copies, which would make a loop that adds rows quadratic
        return len(session._new), len(session.identity_map._modified) + len(session._deleted)
    except AttributeError:
        return len(session.new), len(session.dirty) + len(session.deleted)


def _modified(row: object) -> dict[str, Any]:
    """Return the attributes that the application has set. A flush may set the others, such as a time of change."""
    unmodified = instance_state(row).unmodified
    return {name: value for name, value in vars(row).items() if name not in unmodified}


def unflushed_stay(session: Session, *, with_added: bool) -> Callable[[], bool]:
    """Return a check of whether the session's unflushed changes still stand. `refresh` undoes them, for example."""
    changed = [(row, _modified(row)) for row in (*(session.new if with_added else ()), *session.dirty)]
    deleted, reference = list(session.deleted), weakref.ref(session)        # a dropped session must free its connection

    def stay() -> bool:
        return (now := reference()) is not None and all(
            row in now and all(vars(row).get(name, stay) is value for name, value in then.items())
            for row, then in changed) and all(was_deleted(row) or row in now.deleted for row in deleted)

    return stay


def sessions_in(given: object) -> frozenset[weakref.ref[Any]]:
    """Return the sessions and connections near an object: in its items, attributes and closures, or behind its rows.
    The search runs no code of the application."""
    found: set[Any] = set()
    level, seen = [given], {id(given)}
    for _ in range(SEARCH_DEPTH):
        below = []
        for holder in level:
            kind = type(holder)
            if issubclass(kind, (Session, Connection)):
                found.add(holder)
            elif issubclass(kind, InstanceState):
                found.add(holder.session)  # type: ignore[attr-defined]
            elif len(seen) < SEARCH_OBJECTS and not issubclass(kind, _SHARED):
                parts = [part for part in _parts(holder) if gc.is_tracked(part) and id(part) not in seen]
                below += parts[:SEARCH_OBJECTS]
                seen.update(map(id, parts[:SEARCH_OBJECTS]))
        level = below
    return frozenset(weakref.ref(session) for session in found if session is not None)


def _parts(holder: object) -> Iterable[object]:
    if type(holder) is types.FunctionType:      # without its module's variables
        return *(holder.__closure__ or ()), holder.__defaults__, holder.__kwdefaults__
    return gc.get_referents(holder)[: 5 * SEARCH_OBJECTS]
