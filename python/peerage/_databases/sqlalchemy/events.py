"""Adds a listener to a SQLAlchemy event safely, even while another thread dispatches that event."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from ..._base.patches import Changes


def add_listener(
    patch: Changes, target: Any, name: str, listener: Callable[..., None], *, is_first: bool = False
) -> None:
    """Add a raw listener to a mapper or class manager, by replacing its list of listeners.

    `event.listen` changes that list in place, so an event that is running in any thread would raise. The listener is
    still registered, because SQLAlchemy can clear only a list whose members it knows."""
    from sqlalchemy.event.registry import _EventKey

    event = getattr(target.dispatch, name).for_modify(target.dispatch)
    key = _EventKey(target, name, listener, target)
    listeners = event.listeners.copy()
    (key.prepend_to_list if is_first else key.append_to_list)(event, listeners)
    patch.replace(event, "listeners", listeners)
