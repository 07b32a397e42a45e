"""Lets the first query that finds a cached row in its session reload the row's columns. Otherwise even
`with_for_update` would lock an outdated row, and the update of another writer would be lost.

A query fills in only what a session's row lacks, and fires no event before that. But it first compares its number with
the `runid` of the row's state. So a cached row has a `_Renewal` there:

1. The comparison takes the row's unedited columns away.
2. The query fills in those that it has selected.
3. The event `refresh` puts the others back. They wait for the next query.
4. SQLAlchemy's own listener rebuilds the row's composites. Our last listener puts back those that have not changed.
"""

from __future__ import annotations

import pickle
import threading
import weakref
from typing import Any

from ..._base.interruptions import ignoring
from ..._base.patches import install
from ..._keys.key_values import ATOMS
from ..sqlalchemy.events import add_listener

KEY = "_peerage_renewal"  # our key in the state's `__dict__`; a pickle keeps only SQLAlchemy's own entries

_columns: weakref.WeakKeyDictionary[Any, list[str]] = weakref.WeakKeyDictionary()  # by class manager
_lock = threading.Lock()


def arm(state: Any) -> None:
    """Make the next query that finds this row reload its unedited columns."""
    if (names := _columns.get(state.manager)) is None:
        names = _watch(state)
    state.runid = vars(state)[KEY] = _Renewal(state, names)


def _watch(state: Any) -> list[str]:
    """Listen to the refreshes of a row's class, and return the columns that a query can renew."""
    mapper = state.mapper
    key = {mapper.get_property_by_column(column).key for column in mapper.primary_key}
    names = [
        column.key
        for column in mapper.column_attrs
        if column.key not in key and ("query_expression", True) not in column.strategy_key
    ]
    with _lock:
        if state.manager not in _columns:
            with install("sqlalchemy.renewal") as patch:
                add_listener(patch, state.manager, "refresh", _on_refresh, is_first=True)
                if mapper.composites:
                    add_listener(patch, state.manager, "refresh", _after_refresh)
            _columns[state.manager] = names
    return names


def _on_refresh(state: Any, context: Any, names: Any) -> None:
    renewal = vars(state).get(KEY)
    if renewal is not None and hasattr(context, "runid"):  # otherwise no query has caused this event
        renewal.finish(state, context, names)


def _after_refresh(state: Any, _context: Any, _names: Any) -> None:
    if (renewal := vars(state).get(KEY)) is not None:
        renewal.keep_composites(state)


class _Renewal:
    """Stands in for the number of the query that has loaded a row."""

    __slots__ = ("_composites", "_contents", "_loader", "_pending", "_queries", "_state", "_taken")

    def __init__(self, state: Any, names: list[str]) -> None:
        held = state.dict
        self._state = weakref.ref(state)
        self._pending = {name for name in names if name in held}  # the columns that still have cached values
        self._contents = {name: _content(held[name]) for name in self._pending if type(held[name]) not in ATOMS}
        self._taken: dict[str, Any] = {}
        self._composites: dict[str, Any] = {}  # the composites from before the query
        self._queries: set[int] = set()  # a query with a join compares once for each row of its result
        self._loader: int | None = None  # the last query that has reloaded the row, as `refresh` does

    def __ne__(self, query: object) -> bool:
        if query is self or query == self._loader:
            return False
        if self._pending and type(query) is int and query not in self._queries and (state := self._state()):
            self._queries.add(query)
            self._take(state)
        return True

    def _take(self, state: Any) -> None:
        """Take the unedited columns away. An edited row keeps its version, so that its flush notices a conflict."""
        held = state.dict
        mapper = state.mapper
        self._composites = {each.key: held[each.key] for each in mapper.composites if each.key in held}
        names = self._pending.intersection(held).difference(state.committed_state)
        if state.modified and mapper.version_id_col is not None:
            names.discard(mapper.get_property_by_column(mapper.version_id_col).key)
        self._taken = {
            name: held.pop(name)
            for name in list(names)
            if name not in self._contents or _content(held[name]) == self._contents[name]
        }
        state.expired_attributes.update(self._taken)  # so that they load by themselves if step 3 fails

    def finish(self, state: Any, context: Any, names: Any) -> None:
        """Put back what a query has not loaded. `names` are the attributes that it was to load, or None for all."""
        held, taken, self._taken = state.dict, self._taken, {}
        self._pending -= self._pending if names is None else held.keys() & names
        for name, old in taken.items():
            if name not in held and name in self._pending:
                held[name] = old
                if type(names) is set and state.runid is self:
                    names.discard(name)
            elif name in held and name in self._contents and _are_equal(old, held[name]):
                held[name] = old  # the caller may refer to this list or dict, and edit it later
        state.expired_attributes.difference_update(taken.keys() & held.keys())
        if state.runid is not self and self._pending:
            state.runid = self
            self._loader = context.runid

    def keep_composites(self, state: Any) -> None:
        """Put back the composites that a query has replaced with equal ones, because the caller may still edit them."""
        held, composites, self._composites = state.dict, self._composites, {}
        held.update({name: old for name, old in composites.items() if name in held and _are_equal(old, held[name])})


def _content(value: Any) -> bytes | None:
    """Return a value's pickle, which shows whether the value was edited in place."""
    with ignoring(Exception):
        return pickle.dumps(value, 5)
    return None


def _are_equal(one: Any, other: Any) -> bool:
    with ignoring(Exception):  # comparing arrays raises
        return bool(one == other)
    return False
