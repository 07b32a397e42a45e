"""Puts the rows of a hit into a session, as a query would: a row that the session already has is taken as it is.

`Session.merge` would not do. It overwrites the session's own row, and with it the caller's unflushed edits.
"""

from __future__ import annotations

import io
import pickle
from typing import Any, NamedTuple

from sqlalchemy.orm import Session

from . import holders, hooks, notes, renewal
from .search import rows_in


class Joining(NamedTuple):
    """Holds the value of a hit, which refers to the session's own rows, and the rows that have yet to join."""

    value: Any
    rows: list[Any]

    def join(self, session: Session) -> None:
        for row in self.rows:
            _restore_collections(row._sa_instance_state)
            Session.add(session, row, _warn=False)  # a listener may call while the session flushes
            renewal.arm(row._sa_instance_state)


def prepare(value: Any, session: Session | None) -> Joining | None:
    """Prepare a value from the cache for a session. Return None if only a run can give the right answer."""
    rows = [row for row in rows_in(value) if row._sa_instance_state.key is not None]
    if not rows:
        return Joining(value, [])
    if session is None:
        return None
    own: dict[int, tuple[Any, Any]] = {}
    for row in rows:
        state = row._sa_instance_state
        if state.modified or state.expired:  # it was stored by `set`, or by an earlier release
            return None
        if notes.HOLDERS not in notes.info_of(state) and not _note_plain_row(state):
            return None
        if (found := session.identity_map.get(state.key)) is not None:
            if not _can_replace(found, row, session):
                return None
            notes.add_holders(found._sa_instance_state, state)
            own[id(row)] = row, found
    if _has_deleted(session, rows) or len({row._sa_instance_state.key for row in rows}) < len(rows):
        return None
    if own:
        return _with_own_rows(value, rows, own)
    return Joining(value, rows)


def _note_plain_row(state: Any) -> bool:
    """Give its notes to a row that `set` or 0.13.0 has stored. Return False if it must not be served."""
    if state.class_ in holders.outdated_classes or not hooks.watch():
        return False
    if state.class_ not in holders.classes_without_holders:  # it is a set value, which no write may delete
        state.info[notes.HOLDERS] = ()
    notes.watch_class(state.class_)
    notes.note_values(state)
    return True


def _restore_collections(state: Any) -> None:
    """Give a row's collections the attributes of new ones, if pickle has lost those, as with an `ordering_list`."""
    for name, relationship in state.mapper.relationships.items():
        if relationship.collection_class in (None, list, set) or not relationship.uselist:
            continue
        held = state.dict.get(name)
        if hasattr(held, "__dict__"):
            for attribute, value in vars(state.manager[name].impl.collection_factory()).items():
                vars(held).setdefault(attribute, value)


def _can_replace(own: Any, cached: Any, session: Session) -> bool:
    """Return whether the session's own row can replace a cached one, because it has all that row's attributes."""
    is_alike = type(own) is type(cached) and vars(own).keys() >= vars(cached).keys()
    return is_alike and own._sa_instance_state not in session._deleted


def _has_deleted(session: Any, rows: list[Any]) -> bool:
    """Return whether the session has flushed the deletion of one of these rows, and not yet committed it."""
    transaction = session._transaction
    deleted: set[Any] = set()
    while transaction is not None:
        deleted.update(state.key for state in list(getattr(transaction, "_deleted", ())))
        transaction = transaction.parent
    return bool(deleted) and any(row._sa_instance_state.key in deleted for row in rows)


def _with_own_rows(value: Any, rows: list[Any], own: dict[int, tuple[Any, Any]]) -> Joining:
    """Copy a value, with the session's own rows in place of their cached twins.

    A row's state and collections are replaced with it, because their copies would attach themselves to the row."""
    replacements: dict[int, Any] = {}
    for cached, found in own.values():
        replacements[id(cached)] = found
        replacements[id(cached._sa_instance_state)] = found._sa_instance_state
        replacements.update(
            {
                id(part): vars(found)[name]
                for name, part in vars(cached).items()
                if hasattr(type(part), "_sa_instrumented")
            }
        )
    if id(value) in replacements:
        return Joining(replacements[id(value)], [])
    file = io.BytesIO()
    writer = _Writer(file, replacements)
    writer.dump(value)
    writer.dump([row for row in rows if id(row) in writer.seen])  # the others are behind replaced rows
    file.seek(0)
    reader = _Reader(file, replacements)
    return Joining(reader.load(), reader.load())


class _Writer(pickle.Pickler):
    def __init__(self, file: io.BytesIO, replacements: dict[int, Any]) -> None:
        super().__init__(file, 5)
        self._replacements = replacements
        self.seen: set[int] = set()

    def persistent_id(self, part: Any) -> bytes | None:
        if id(part) in self._replacements:
            return b"%d" % id(part)
        self.seen.add(id(part))
        return None


class _Reader(pickle.Unpickler):
    def __init__(self, file: io.BytesIO, replacements: dict[int, Any]) -> None:
        super().__init__(file)
        self._replacements = replacements

    def persistent_load(self, name: bytes) -> Any:
        return self._replacements[int(name)]
