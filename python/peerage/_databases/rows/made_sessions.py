"""Remembers the sessions that a context has made, so that a task can find those of the tasks that have started it.

A child task has a copy of its parent's context. It can read what the parent has set there, but not the other way round.
"""

from __future__ import annotations

import contextvars
import functools
import weakref
from collections.abc import Callable, Iterable
from typing import Any

from sqlalchemy.orm import session as sessions

from ..._base.patches import install

KEPT_MAX = 32  # a context remembers only its newest sessions

_made: contextvars.ContextVar[list[weakref.ref[Any]]] = contextvars.ContextVar("peerage.sessions")


@functools.cache
def watch() -> bool:
    """Begin to remember sessions. Those that exist already count as the caller's. Return False if the patch fails."""
    is_installed = False
    with install("sqlalchemy.edits") as patch:
        patch.wrap(sessions.Session, "__init__", _noting)
        _remember(sessions._sessions.valuerefs())
        is_installed = True
    return is_installed


def of_caller() -> list[Any]:
    """Return the live sessions that the caller's context has made or inherited."""
    return [session for reference in _made.get(()) if (session := reference()) is not None]


def _noting(initialize: Callable[..., None]) -> Callable[..., None]:
    @functools.wraps(initialize)
    def initialize_session(session: Any, *args: Any, **kwargs: Any) -> None:
        initialize(session, *args, **kwargs)
        _remember([weakref.ref(session)])

    return initialize_session


def _remember(references: Iterable[weakref.ref[Any]]) -> None:
    alive = [reference for reference in _made.get(()) if reference() is not None]
    _made.set([*alive, *references][-KEPT_MAX:])
