"""Records which values of a SQLAlchemy row come from the cache.

A stored row has its notes in the `info` of its state. A row whose tables are all tracked has only an empty list of
holders there, and is saved as any row. An attribute stops counting as cached once it is written, expired or reloaded.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Collection, Iterable, Iterator
from typing import Any

from sqlalchemy import JSON
from sqlalchemy.orm.base import NO_VALUE

from ..._base.patches import install
from ..._keys.key_values import ATOMS
from ..._native import collecting
from ..sqlalchemy.events import add_listener
from . import holders
from .checksums import CONTAINERS, checksum, fingerprint, is_computed, matches

# These are our keys in `info`. Release 0.13.0 writes and reads the first two.
FUNCTION = "peerage.function"  # names the function, if the row of the miss had a session but the row of a hit has none
SESSION = "peerage.session"  # set with FUNCTION, since 0.15.0: where the miss found that session (homes.py)
CHECKSUMS = "peerage.cached"  # a checksum of each column that can be edited in place, which SQLAlchemy may not notice
FINGERPRINTS = "peerage.fingerprints"  # fingerprints of the columns that the database may normalize
HOLDERS = "peerage.holders"
DATABASES = "peerage.databases"  # the checksums of the addresses from which the row may have come
OF_VALUES = CHECKSUMS, FINGERPRINTS, DATABASES

# These are our keys in a state's `__dict__`. A pickle keeps only SQLAlchemy's own entries of that dict.
_ADDED_HOLDERS = "_peerage_holders"  # the holders that the row has got in this process
_READ_FROM = "_peerage_read_from"  # DATABASES for the row of a miss, which an outer function may return too
_RENEWED = "_peerage_renewed"  # the attributes that no longer have their cached values

_IS_WATCHED = "_peerage_notes_reloads"  # marks a class manager that has our listeners
_lock = threading.Lock()


# -- storing ---------------------------------------------------------------------------------------------


@contextlib.contextmanager
def noted(states: list[Any]) -> Iterator[None]:
    """Give these rows their notes while they are pickled.

    Afterwards the rows keep only their new holder, and the row of an inner hit keeps its own notes."""
    earlier = [dict(state.info) for state in states]
    is_tracked = holders.tracks_tables()
    databases = tuple(map(checksum, list(getattr(collecting.get(), "sources_of_rows", ()))))
    try:
        for state in states:
            info = state.info
            held_by = holders_of(state)
            if held_by or CHECKSUMS in info or not is_tracked:
                held_by = vars(state)[_ADDED_HOLDERS] = holders.with_packed(held_by)
                note_values(state)
                info.setdefault(DATABASES, vars(state).setdefault(_READ_FROM, databases))
            info[HOLDERS] = held_by
        yield
    finally:
        for state, info in zip(states, earlier, strict=True):
            state.info.clear()
            state.info.update(info)


def note_values(state: Any, names: Collection[str] | None = None) -> None:
    """Record the present values of these columns, or of all, as the cached ones. An existing note is kept."""
    info = state.info
    columns = state.mapper.column_attrs
    checksums = dict(info.get(CHECKSUMS, ()))
    is_inserted = "insert_order" in vars(state)  # no query has loaded the database's normalized values
    for name, value in state.dict.items():
        if type(value) in ATOMS or name not in columns or name in checksums or (names and name not in names):
            continue
        checksums[name] = checksum(value)
        if is_inserted and (isinstance(value, CONTAINERS) or _is_json(columns[name])):
            info[FINGERPRINTS] = info.get(FINGERPRINTS, {}) | {name: fingerprint(value)}
    info[CHECKSUMS] = checksums


# -- reading ---------------------------------------------------------------------------------------------


def info_of(state: Any) -> dict[str, Any]:
    """Return a state's `info`, without making one."""
    info: dict[str, Any] = vars(state).get("info", {})
    return info


def holders_of(state: Any) -> holders.Holders:
    found: holders.Holders = vars(state).get(_ADDED_HOLDERS) or info_of(state).get(HOLDERS, ())
    return found


def is_in_a_result(state: Any) -> bool:
    return bool(holders_of(state)) or CHECKSUMS in info_of(state)


def add_holders(state: Any, twin: Any) -> None:
    """Add the holders of `twin`, another object for the same row, to a session's row."""
    if held_by := holders_of(twin):
        vars(state)[_ADDED_HOLDERS] = holders.joined(holders_of(state), held_by)


def is_cached(state: Any, name: str) -> bool:
    """Return whether an attribute still has its cached value, which SQLAlchemy assumes the database to have."""
    return CHECKSUMS in info_of(state) and name not in vars(state).get(_RENEWED, ())


def is_checkable(state: Any, name: str) -> bool:
    """Return whether a write of this attribute is checked against the database.

    It is not if the row has an empty list of holders, because no retry would then work.
    """
    return is_cached(state, name) and state.info.get(HOLDERS) != ()


def is_edited(state: Any, name: str) -> bool:
    """Return whether a cached column was assigned, or has changed in place."""
    cached = state.info[CHECKSUMS].get(name)
    return name in state.committed_state or (cached is not None and cached != checksum(state.dict[name]))


def has_computed_value(state: Any, name: str) -> bool:
    """Return whether an attribute is a column whose new value may build on the old one. Keys never do."""
    attribute = state.mapper.column_attrs.get(name)
    value = state.dict.get(name)
    if attribute is None or value is None or hasattr(value, "__clause_element__"):
        return False
    if any(column.primary_key or column.foreign_keys for column in attribute.columns):
        return False
    return is_computed(value) or _is_json(attribute)


def _is_json(attribute: Any) -> bool:
    kind = attribute.columns[0].type
    return isinstance(getattr(kind, "impl", kind), JSON)


def differs(state: Any, name: str, stored: object) -> bool:
    """Return whether the database has another value than the cached one of a column."""
    if (cached := state.info[CHECKSUMS].get(name)) is not None:
        return not matches(stored, cached, state.info.get(FINGERPRINTS, {}).get(name))
    earlier = state.committed_state.get(name, state.dict[name])
    if type(earlier) is type(NO_VALUE):  # the row has never had a value for this column
        return False
    return bool(earlier != stored) and fingerprint(earlier) != fingerprint(stored)


# -- forgetting ------------------------------------------------------------------------------------------


def forget(state: Any, names: Iterable[str] | None) -> None:
    """Note that these attributes no longer have their cached values. With None, that holds for all attributes."""
    info = info_of(state)
    if CHECKSUMS not in info:
        return
    if names is None:
        for key in OF_VALUES:
            info.pop(key, None)
        return
    renewed = vars(state).setdefault(_RENEWED, set())
    renewed.update(names)
    info[CHECKSUMS] = {name: number for name, number in info[CHECKSUMS].items() if name not in renewed}


def copy_values(state: Any, source: Any) -> None:
    """Give a row the notes of another one, all of whose values it takes."""
    state.info.update({key: source.info[key] for key in OF_VALUES if key in source.info})
    vars(state)[_RENEWED] = set(vars(source).get(_RENEWED, ()))


def watch_class(cls: Any) -> None:
    """Add listeners for when a row of this class expires, reloads or flags its attributes."""
    manager = cls._sa_class_manager
    with _lock:
        if _IS_WATCHED not in vars(manager):
            with install("sqlalchemy.renewal") as patch:
                add_listener(patch, manager, "expire", forget)
                # This listener runs after that of renewal.py, which corrects the names.
                add_listener(patch, manager, "refresh", _on_refresh)
                for attribute in list(manager.values()):
                    add_listener(patch, attribute, "modified", _on_flag)
            setattr(manager, _IS_WATCHED, True)


def _on_refresh(state: Any, context: Any, names: Any) -> None:
    if "info" in vars(state) and hasattr(context, "runid"):  # otherwise no query has caused this event
        forget(state, None if names is None else state.dict.keys() & names)


def _on_flag(state: Any, event: Any) -> None:
    """Note the cached value of a column before `flag_modified` drops it from the row's history."""
    name = event.key
    if is_cached(state, name) and name not in state.info[CHECKSUMS] and name in state.mapper.column_attrs:
        earlier = state.committed_state.get(name, state.dict.get(name, NO_VALUE))
        if type(earlier) is not type(NO_VALUE):
            state.info[CHECKSUMS] = state.info[CHECKSUMS] | {name: checksum(earlier)}
            state.info[FINGERPRINTS] = state.info.get(FINGERPRINTS, {}) | {name: fingerprint(earlier)}
