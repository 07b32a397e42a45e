"""Makes a commit raise if it would have saved an edit after a miss, but the row of the hit belongs to no session.

When such a row is unpickled, its state gets a guard in place of `_modified_event`, which SQLAlchemy calls before each
change. No other row pays for that. The guard lists the edit wherever a commit may look for it:

1. with the sessions among the call's ignored arguments, because another thread may commit those;
2. with the caller's request;
3. outside of a request, with the caller's context, and with the sessions that it has made or inherited.

Under autocommit, the application's own flush counts as a commit.

Adding or merging the row settles its edit. So does a close or rollback, which would have discarded it after a miss.
"""

from __future__ import annotations

import contextvars
import functools
import sys
import threading
import weakref
from collections.abc import Callable
from typing import Any

from sqlalchemy.orm import Session
from sqlalchemy.orm.exc import DetachedInstanceError
from sqlalchemy.orm.session import _new_sessionid

from ..._base.interruptions import ignoring
from ..._cache.isolation.own_invalidations import present_request
from ..keys.holders import users_in
from ..keys.sources import Given, last_given
from ..sqlalchemy import connections
from . import made_sessions
from .notes import FUNCTION, info_of

# In the `__dict__` of a state, this is its open edit. In that of a session or request, it is the list of their edits.
KEY = "_peerage_edits"
_AUTOFLUSHES = "_peerage_autoflushes"  # in the `__dict__` of a session, during an autoflush
LISTED_MAX = 100  # a list keeps only its newest edits, since a program that edits rows for display may never commit

_of_context: contextvars.ContextVar[tuple[Edit, ...]] = contextvars.ContextVar("peerage.edits", default=())


class Edit:
    """Stands for the changes of one detached row, until a session takes or discards them."""

    def __init__(self, row: Any, ignored: list[Any]) -> None:
        self._row = row  # None once it is settled
        self.mapper = row._sa_instance_state.mapper
        self._ignored = {session.hash_key for session in ignored}  # the sessions among the call's ignored arguments
        self._number = _new_sessionid()  # sessions that are made later have greater ones

    def is_due_at(self, session: Any) -> bool:
        """Return whether this session's commit raises for the edit.

        If the call had an ignored session, the commit of a session that was made after the edit does not raise.
        """
        return self.is_open() and (not self._ignored or session.hash_key < self._number)

    def is_discarded_by(self, session: Any) -> bool:
        """Return whether a close or rollback of this session ends the edit, as that of the miss's session would."""
        if not isinstance(session, Session):  # a scoped one stands for all that it makes, and ends those itself
            return not self._ignored
        return session.hash_key in self._ignored if self._ignored else session.hash_key < self._number

    def is_open(self) -> bool:
        return self._row is not None and self._row._sa_instance_state.detached

    def settle(self) -> Any:
        """Close the edit. Return its row's state if the edit was still unsaved, and otherwise None."""
        row, self._row = self._row, None
        if row is None:
            return None
        state = row._sa_instance_state
        vars(state).pop(KEY, None)
        return state if state.detached and state.modified else None


# -- the guard -------------------------------------------------------------------------------------------


def guarding(set_state: Callable[..., None]) -> Callable[..., None]:
    @functools.wraps(set_state)
    def set_and_guard(state: Any, pickled: Any) -> None:
        set_state(state, pickled)
        if FUNCTION in pickled.get("info", ()):
            state._modified_event = functools.partial(_before_edit, weakref.ref(state), last_given.get())

    return set_and_guard


def guard_attached(rows: list[Any], function_name: str) -> None:
    """Guard the edits of a run's rows as for the rows of a hit, because the run's session is about to be closed."""
    for state in (row._sa_instance_state for row in rows):
        if state.session is not None:
            state.info[FUNCTION] = function_name
            state._modified_event = functools.partial(_before_edit, weakref.ref(state), None)


def _before_edit(reference: Any, given: Given | None, /, *args: Any, **kwargs: Any) -> None:
    state = reference()
    if not state.detached:  # the application has added it to a session, or made it transient
        state.info.pop(FUNCTION, None)
        vars(state).pop("_modified_event", None)
    elif KEY not in vars(state) and not _follows_other_row():
        # An event loop unpickles the answer of another worker outside of its caller's context.
        _list_edit(state, _sessions_of(state, given) or _sessions_of(state, last_given.get()))
    type(state)._modified_event(state, *args, **kwargs)


def _follows_other_row() -> bool:
    """Return whether a backref makes this change, as in `Order(user=row)`. It is saved with that other row."""
    frame = sys._getframe(2)
    while frame.f_back and frame.f_globals.get("__name__", "").startswith("sqlalchemy."):
        if frame.f_code.co_name.startswith("emit_backref"):
            return True
        frame = frame.f_back
    return False


def _sessions_of(state: Any, given: Given | None) -> list[Any]:
    """Return the sessions among these arguments, if they were given to the function that has returned this row."""
    if given is None or given[0] != info_of(state).get(FUNCTION):
        return []
    users = [user for reference in given[1].values() for user in users_in(reference())]
    sessions = [getattr(user, "sync_session", user) for user in users]
    return [session for session in sessions if isinstance(session, Session)]


def _list_edit(state: Any, ignored: list[Any]) -> None:
    request = present_request()
    if not ignored and request is None and type(threading.current_thread()).__module__.startswith("anyio."):
        # This thread has a copy of the request's context, so a dependency's commit would not find the edit.
        raise _error_for(state, "add the row to a session first, or add the middleware Transactions")
    edit = vars(state)[KEY] = Edit(state.obj(), ignored)
    owners = made_sessions.of_caller() if request is None else [request]
    for owner in (*ignored, *owners):
        vars(owner)[KEY] = _with(edit, vars(owner).get(KEY, ()))
    if request is None:
        _of_context.set(_with(edit, _of_context.get()))


def _with(edit: Edit, listed: tuple[Edit, ...]) -> tuple[Edit, ...]:
    if len(listed) >= LISTED_MAX:
        listed = tuple(filter(Edit.is_open, listed))[-LISTED_MAX // 2 :]
    return (*listed, edit)


def _error_for(state: Any, fix: str) -> DetachedInstanceError:
    return DetachedInstanceError(
        f"this {state.class_.__name__} is a cached result of {state.info.get(FUNCTION)}, and belongs to no session, so "
        f"its edit would not be saved; name the session with session=, or {fix}"
    )


# -- the end of an edit ----------------------------------------------------------------------------------


def note_taken(state: Any) -> None:
    """Note that a merge or a bulk save has taken a row's edit, although the row stays detached."""
    if (edit := vars(state).get(KEY)) is not None:
        edit.settle()


def _edits_for(session: Any) -> tuple[Edit, ...]:
    """Return the edits that are listed with a session or with its caller."""
    request = present_request()
    of_request: tuple[Edit, ...] = () if request is None else vars(request).get(KEY, ())
    of_session: tuple[Edit, ...] = vars(session).get(KEY, ())
    return of_session + _of_context.get() + of_request


def _refuse(edits: list[Edit], end: str) -> None:
    """Settle these edits, and raise if one of them is unsaved."""
    if unsaved := [state for edit in edits if (state := edit.settle()) is not None]:
        raise _error_for(unsaved[0], f"add the row to a session before the {end}")


def refusing_unsaved(commit: Callable[..., None]) -> Callable[..., None]:
    """Wrap the commit of a session's transaction. That of a savepoint or flush ends no edit."""

    @functools.wraps(commit)
    def commit_transaction(transaction: Any, *args: Any, **kwargs: Any) -> None:
        if transaction._parent is None and (edits := _edits_for(transaction.session)):
            _refuse([edit for edit in edits if edit.is_due_at(transaction.session)], "commit")
        commit(transaction, *args, **kwargs)

    return commit_transaction


def refusing_in_autocommit(flush: Callable[..., None]) -> Callable[..., None]:
    """Wrap the flush of a session. Under autocommit, no commit need follow it."""

    @functools.wraps(flush)
    def flush_session(session: Any, *args: Any, **kwargs: Any) -> None:
        if _AUTOFLUSHES not in vars(session) and (edits := _edits_for(session)):
            _refuse([edit for edit in edits if edit.is_due_at(session) and _autocommits(session, edit)], "flush")
        flush(session, *args, **kwargs)

    return flush_session


def noting_autoflush(autoflush: Callable[..., None]) -> Callable[..., None]:
    """Wrap the flush before a query or merge. It ends no edit, since the application may still add the row."""

    @functools.wraps(autoflush)
    def autoflush_session(session: Any, *args: Any, **kwargs: Any) -> None:
        try:
            vars(session)[_AUTOFLUSHES] = True
            autoflush(session, *args, **kwargs)
        finally:
            vars(session).pop(_AUTOFLUSHES, None)

    return autoflush_session


def _autocommits(session: Any, edit: Edit) -> bool:
    with ignoring(Exception):  # the session may have no database for this row
        connection = session.connection(bind_arguments={"mapper": edit.mapper})
        return connections.has_autocommit_on(connection) and not connections.has_begun(connection)
    return False


def discarding(end: Callable[..., None]) -> Callable[..., None]:
    """Wrap a method that discards the edits of a session, of its transaction, or of a scoped session."""

    @functools.wraps(end)
    def discard_edits(ending: Any, *args: Any, **kwargs: Any) -> Any:
        if getattr(ending, "_parent", None) is None:
            _discard(vars(ending).get("session", ending))
        return end(ending, *args, **kwargs)

    return discard_edits


def _discard(session: Any) -> None:
    for edit in _edits_for(session):
        if edit.is_discarded_by(session):
            edit.settle()
