"""Keeps a record for each SQLAlchemy session, and finds a session's unflushed changes and the sessions of a call."""

from __future__ import annotations

import gc
import types
import weakref
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any

from sqlalchemy.engine import Connection, Engine
from sqlalchemy.orm import InstanceState, Session, class_mapper, was_deleted
from sqlalchemy.orm.attributes import instance_state
from sqlalchemy.util import ScopedRegistry

from ..._base.interruptions import INTERRUPTIONS
from ..transactions.transaction import numbers
from ..weak_keys import WeakKeys

if TYPE_CHECKING:
    from ..ages.withheld_results import Age
    from ..moments import Moments
    from .tables import Objects
    from .transactions import Tracked

# `sessions_in` follows at most this many references from a call's arguments. Reaching an attribute may take two,
# because of the object's `__dict__`.
SEARCH_DEPTH = 8
SEARCH_OBJECTS = 200
ROWS_MAX = 1000  # `unflushed_tables` looks at no more rows, or a bulk import would take quadratic time
PARENTS_MAX = 50  # the same limit for changed rows, which take longer to examine

# `sessions_in` does not look into objects of these classes, because they lead to the sessions of all requests.
_SHARED = type, types.ModuleType, Engine, ScopedRegistry


class SessionRecord:
    transaction: Tracked | None = None
    objects: Objects | None = None
    age: Age | None = None  # since when the session has had a connection or rows, if that was seen
    last_statement: Moments | None = None  # when the session's last statement began
    dialect = ""  # the database system of that statement, such as "sqlite"
    has_undated_rows = False  # whether the application has attached rows that were loaded at an unknown time

    def __init__(self) -> None:
        self.number = next(numbers)  # orders the session's first use among the transactions


_records: WeakKeys[Session, SessionRecord] = WeakKeys()


def record_of_session(session: Session) -> SessionRecord:
    return _records.get(session) or _records.setdefault(session, SessionRecord())


def forget(session: Session) -> None:
    """Let a closed session count as new at its next use."""
    _records.pop(session, None)


def at_transaction_end(listener: Callable[..., object]) -> Callable[..., None]:
    """Wrap a listener of `after_transaction_end`, so that it finishes despite an interruption, which is re-raised."""

    def on_transaction_end(session: Session, transaction: Any, *more: object) -> None:
        try:
            listener(session, transaction, *more)
        except INTERRUPTIONS:
            # A flush or `with session.begin()` would roll the closed transaction back, and raise an error about that.
            transaction.rollback = lambda *_, **__: None
            listener(session, transaction, *more)
            raise

    return on_transaction_end


def count_unflushed(session: Session | None) -> tuple[int, int]:
    """Return the numbers of rows that wait for a flush: the added ones, and the changed or deleted ones."""
    if session is None:
        return 0, 0
    # Use private attributes, because `session.new` and its like copy all rows. That would make a loop which adds rows
    # and calls a cached function take quadratic time.
    try:
        return len(session._new), len(session.identity_map._modified) + len(session._deleted)
    except AttributeError:
        return len(session.new), len(session.dirty) + len(session.deleted)


def last_added(session: Session | None) -> object:
    """Return an object that identifies the most recently added row that waits for a flush, or None."""
    return next(reversed(getattr(session, "_new", ())), None)


def unflushed_tables(session: Session | None) -> frozenset[str]:
    """Return the tables whose unflushed rows the session's next query would see, or `*` if it may update or delete.

    Without autoflush, a query sees no added row, but it returns the session's edited objects."""
    added, changed = count_unflushed(session)
    if session is None or not (count := changed + (added if session.autoflush else 0)):
        return frozenset()
    if count > ROWS_MAX or (
        changed
        and session.autoflush
        and (changed > PARENTS_MAX or session.deleted or not all(map(_has_only_new_children, session.dirty)))
    ):
        return frozenset("*")
    rows = [*(session.new if session.autoflush else ()), *session.dirty]
    mappers: list[Any] = [class_mapper(cls) for cls in set(map(type, rows))]
    tables = [table for each in mappers for table in (*each.tables, *(link.secondary for link in each.relationships))]
    return frozenset(getattr(table, "name", "*").casefold() for table in tables if table is not None)


def _has_only_new_children(row: object) -> bool:
    """Return whether a row has changed only by new rows in its collections, which takes no UPDATE.

    A collection that is not loaded has no history. Only a backref can change it, so the other row shows that change."""
    state = instance_state(row)
    for name in state.committed_state:
        link = state.mapper.relationships.get(name)
        if link is None or not link.uselist or link.post_update:
            return False
        added, _, removed = state.attrs[name].history
        if removed or not all(child is not None and instance_state(child).pending for child in added or ()):
            return False
    return bool(state.committed_state)


def _modified(row: object) -> dict[str, Any]:
    """Return the attributes that the application has set. Others are left out, because a flush may change them."""
    unmodified = instance_state(row).unmodified
    return {name: value for name, value in vars(row).items() if name not in unmodified}


def unflushed_stay(session: Session, *, with_added: bool) -> Callable[[], bool]:
    """Return a function that tells whether the session still has the changes that are unflushed now.

    The application can discard them without a rollback, for example with `Session.refresh`."""
    changed = [(row, _modified(row)) for row in (*(session.new if with_added else ()), *session.dirty)]
    # The reference is weak, so that a session which the application drops is collected and frees its connection.
    deleted = list(session.deleted)
    reference = weakref.ref(session)

    def stay() -> bool:
        now = reference()
        return (
            now is not None
            and all(
                row in now and all(vars(row).get(name, stay) is value for name, value in then.items())
                for row, then in changed
            )
            and all(was_deleted(row) or row in now.deleted for row in deleted)
        )

    return stay


def sessions_in(given: object) -> frozenset[weakref.ref[Any]]:
    """Return the sessions and connections that an object refers to, through its items, attributes, closures or rows.

    The search runs no code of the application."""
    found: set[Any] = set()
    level = [given]
    seen = {id(given)}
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
    if type(holder) is types.FunctionType:  # skip a function's globals, which lead to everything
        return *(holder.__closure__ or ()), holder.__defaults__, holder.__kwdefaults__
    return gc.get_referents(holder)[: 5 * SEARCH_OBJECTS]
