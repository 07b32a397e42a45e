"""Lets the detached row of a hit join its call's session (homes.py) at its first edit. Without one, the edit raises.

When such a row is unpickled, its state gets a guard in place of `_modified_event`, which SQLAlchemy calls before each
change. The guard removes the row's notes about its session, so a copy of the row joins nothing, like a copy after a
miss.
"""

from __future__ import annotations

import contextvars
import functools
import sys
import weakref
from collections.abc import Callable
from typing import Any

from sqlalchemy.exc import InvalidRequestError
from sqlalchemy.orm.exc import DetachedInstanceError

from ..._keys.sources import Users
from ..._native import READING_READONLY, collecting
from . import homes
from .notes import FUNCTION, SESSION
from .search import first_row_in

GUARD = "_modified_event"  # in the `__dict__` of a state

functions: set[str] = set()  # the names of the functions whose hits have had guarded rows
_latest: contextvars.ContextVar[homes.Homes | None] = contextvars.ContextVar("peerage.homes", default=None)


def guarding(set_state: Callable[..., None]) -> Callable[..., None]:
    @functools.wraps(set_state)
    def set_and_guard(state: Any, pickled: Any) -> None:
        set_state(state, pickled)
        if FUNCTION in pickled.get("info", ()):
            name = state.info.pop(FUNCTION)
            note = state.info.pop(SESSION, homes.UNNOTED)
            of_hit = _latest.get()
            if of_hit is None or of_hit.function_name is not name:  # only the rows of one pickle share this str object
                _latest.set(of_hit := homes.Homes(name))
                functions.add(name)
            if note[0] not in of_hit:
                of_hit.find(note[0])
            vars(state)[GUARD] = functools.partial(_on_edit, weakref.ref(state), of_hit, note)

    return set_and_guard


def guard_attached(rows: list[Any], function_name: str) -> None:
    """Make the edits of a run's rows raise, because the run's session is about to be closed."""
    for state in (row._sa_instance_state for row in rows):
        if state.session is not None:
            vars(state)[GUARD] = functools.partial(_on_edit, weakref.ref(state), homes.Homes(function_name), homes.NONE)


def bind(value: object, function_name: str, users: Users) -> None:
    """Bind the rows of an answer to the sessions of their call. They may have been unpickled in another context."""
    if (row := first_row_in(value, lambda row: GUARD in vars(row._sa_instance_state))) is not None:
        of_hit = vars(row._sa_instance_state)[GUARD].args[1]
        if of_hit.function_name == function_name:  # otherwise the caller's own run has got the rows from an inner call
            for place in list(of_hit):
                of_hit.find(place, users)


def note_sessions(states: list[Any], function_name: str) -> None:
    """Record where each row's session is found (homes.py) while the rows are pickled, also for rows of inner hits."""
    run = collecting.get()
    is_shared = run is None or run.terms.reading & READING_READONLY  # all callers then get the same objects
    note_of = functools.cache(lambda session: homes.NONE if is_shared else homes.note_of(session, run.users))
    for state in states:
        if (session := _session_of(state)) is not None:
            state.info.update({FUNCTION: function_name, SESSION: note_of(session)})


def _session_of(state: Any) -> Any:
    """Return the session that would save an edit of a row, None if the row is simply detached, or `homes.UNKNOWN`."""
    if not state.detached or GUARD not in vars(state):
        return state.session
    _, of_hit, note = vars(state)[GUARD].args
    return of_hit.session_for(state, note)


def joining_first(fire: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap the event for a new related row, which SQLAlchemy cascades to the session before it calls the guard."""

    @functools.wraps(fire)
    def fire_event(attribute: Any, state: Any, *args: Any, **kwargs: Any) -> Any:
        if GUARD in vars(state):
            _before_edit(state)
        return fire(attribute, state, *args, **kwargs)

    return fire_event


def drop_guard(_session: Any, state: Any, *_: object, **__: object) -> None:
    """Remove the guard of a row that has got a session. If the application expunges the row, it must not rejoin."""
    vars(state).pop(GUARD, None)


def _on_edit(reference: Any, _homes: homes.Homes, _note: homes.Note, /, *args: Any, **kwargs: Any) -> None:
    state = reference()
    _before_edit(state)
    type(state)._modified_event(state, *args, **kwargs)


def _before_edit(state: Any) -> None:
    if state.detached:  # otherwise the application has made it transient
        if _follows_other_row():
            return
        if (session := _session_of(state)) is homes.UNKNOWN:
            raise _error_for(state, "belongs to no session", "add the row to a session before you edit it")
        if session is not None:
            _join(state, session)
    vars(state).pop(GUARD, None)


def _follows_other_row() -> bool:
    """Return whether a backref makes this change, as in `Order(user=row)`. The other row's save then covers it."""
    frame = sys._getframe()
    while frame.f_back and frame.f_globals.get("__name__", "").startswith(("sqlalchemy.", "peerage.")):
        if frame.f_code.co_name.startswith("emit_backref"):
            return True
        frame = frame.f_back
    return False


def _join(state: Any, session: Any) -> None:
    """Attach a row and its related rows, or none of them. `Session.add` would also insert new rows that refer to it."""
    related = state.mapper.cascade_iterator("save-update", state, halt_on=lambda each: not each.detached)
    guards = {each: vars(each).get(GUARD) for each in (state, *(each for _, _, each, _ in related))}
    try:
        for each in guards:
            session._update_impl(each)
    except InvalidRequestError as error:
        for each in filter(lambda each: each.persistent, guards):
            session._expunge_states([each])
            if guards[each] is not None:
                vars(each)[GUARD] = guards[each]
        cause = "its session has another object for it or for a related row"
        raise _error_for(state, cause, "edit what the session's merge returns") from error


def _error_for(state: Any, cause: str, fix: str) -> DetachedInstanceError:
    return DetachedInstanceError(
        f"this {state.class_.__name__} is a cached result of {vars(state)[GUARD].args[1].function_name}, and {cause}, "
        f"so its edit would not be saved; name the session with the option session=, or {fix}"
    )
