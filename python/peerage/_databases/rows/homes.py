"""Finds the *home* of a hit's row: the session that would have loaded it, had the call been a miss.

The miss notes the *place* of its row's session, and a checksum of that session's address. A place is the path of an
ignored argument, such as "self.db", or the number of a scoped session. A hit takes its own session from that place.
"""

from __future__ import annotations

import asyncio
import functools
import gc
import sys
import weakref
from collections.abc import Callable
from typing import Any

from sqlalchemy.orm import Session, scoped_session

from ..._base.after_import import after_import
from ..._base.interruptions import expected, ignoring
from ..._base.patches import install
from ..._keys.sources import BETWEEN, Users
from ..keys.chosen_databases import known
from ..keys.databases import address_of
from ..keys.sources import last_given
from ..listeners import calling
from ..sqlalchemy.ages import behind, is_session
from .checksums import checksum
from .notes import DATABASES

Place = str | int | None
Note = tuple[Place, int | None]

NONE: Note = None, None  # the session of the miss was not found at any place
UNNOTED: Note = "", None  # the note for a row from 0.14.0 or earlier, whose home is the call's only session
UNKNOWN = object()  # stands for a home that can't be found

_scoped: weakref.WeakSet[Any] = weakref.WeakSet()


class Homes(dict[Place, tuple[Callable[[], Any], Callable[[], Any]] | None]):
    """Maps places to the homes of one hit. A home is two weak references: to a session, and to its identity map."""

    __slots__ = ("function_name",)

    def __init__(self, function_name: str) -> None:
        self.function_name = function_name

    def find(self, place: Place, users: Users | None = None) -> None:
        """Record the session that is at a place now. Without `users`, use those of the caller's latest call, if any."""
        self[place] = None
        is_unpickling = users is None
        if users is None:
            name, users = last_given.get()
            users = users if name == self.function_name else {}
        try:
            if place and type(place) is str:
                session = users[place]()
            else:
                session = None if is_unpickling and _is_in_callback() else _only_session(place, users)
            if type(session) is not Session:
                session = behind(session, opens=False) or _open(session)
            if session is not None:
                self[place] = weakref.ref(session), weakref.ref(session.identity_map)
        except expected(Exception):  # the place is empty, or the caller is outside of its scope
            return

    def session_for(self, state: Any, note: Note) -> Any:
        """Return a row's home, or UNKNOWN. Return None if the home was closed, which would detach a miss's row too."""
        if (home := self.get(note[0])) is None:
            return UNKNOWN
        session = home[0]()
        if session is None or session.identity_map is not home[1]():  # every way of closing a session replaces that map
            return None
        with ignoring(Exception):
            if _has_database(session, state, note):
                return session
        return UNKNOWN


def note_of(session: Any, users: Users) -> Note:
    """Return the note for the rows of a session, in a run with these ignored arguments."""
    places: list[tuple[Place, Any]] = [(path, reference()) for path, reference in users.items()]
    for place, user in places + [(_number_of(scoped), scoped) for scoped in list(_scoped)]:
        with ignoring(Exception):  # the run may be outside of a scope, and a session may have no address
            if is_session(user) and behind(user, opens=False) is session:
                return place, checksum(address_of(session))
    return NONE


def _open(scoped: Any) -> Any:
    """Open the session of a scope. If that is a task which never uses it, nobody else would remove it."""
    session = behind(scoped, opens=True)
    scopes = getattr(getattr(scoped, "registry", None), "registry", None)
    task = asyncio.current_task() if asyncio._get_running_loop() else None
    if session is not None and task is not None and type(scopes) is dict and task in scopes:
        task.add_done_callback(lambda _: session.in_transaction() or scopes.pop(task, None))
    return session


def _has_database(session: Any, state: Any, note: Note) -> bool:
    """Return whether a session uses the database from which a row has come."""
    address = address_of(session)
    if note is not UNNOTED:
        return checksum(address) == note[1]
    if read_from := state.info.get(DATABASES):
        return set(read_from) <= set(map(checksum, address.split(BETWEEN)))
    return not known.are_several()


def _only_session(place: Place, users: Users) -> Any:
    """Return the session at a scoped or unnoted place, or None unless there is exactly one."""
    if place == UNNOTED[0]:
        found = {user for reference in users.values() if is_session(user := reference())} or set(_scoped)
    else:
        found = {scoped for scoped in list(_scoped) if _number_of(scoped) == place}
    return found.pop() if len(found) == 1 else None


def _number_of(scoped: Any) -> int:
    """Return a number for a scoped session that is equal in all processes."""
    return checksum(address_of(scoped.session_factory))


def _is_in_callback() -> bool:
    """Return whether an event loop or gevent's hub is reading an answer, in a scope that is not its caller's."""
    if asyncio._get_running_loop() is not None:
        return asyncio.current_task() is None
    hubs = sys.modules.get("gevent.hub")
    return hubs is not None and isinstance(hubs.getcurrent(), hubs.Hub)


@functools.cache
def watch() -> None:
    """Track all scoped sessions, including those that exist already. SQLAlchemy keeps no list of them."""
    _watch_class(scoped_session)
    module = "sqlalchemy.ext.asyncio"
    after_import(module, lambda: _watch_class(sys.modules[module].async_scoped_session))


def _watch_class(cls: type) -> None:
    with install("sqlalchemy.scopes") as patch:
        patch.wrap(cls, "__init__", calling(after=lambda scoped, *_, **__: _scoped.add(scoped)))
        _scoped.update(each for each in gc.get_referrers(cls, *cls.__subclasses__()) if issubclass(type(each), cls))
