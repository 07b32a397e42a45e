"""Reads the rows that releases up to 0.9.0 have stored, unless they may show columns that no query has selected.

Release 0.9.0 loaded such columns just before it pickled a row. So they come last in the row's `__dict__`, and its state
has the entry `expired`, as after any later load. native/binding/unpickling.c sends the pickles with that text here.
"""

from __future__ import annotations

import io
from typing import Any

from ..._values.old_pickles import Unpickler

_OF_LATER_LOAD = frozenset({"instance", "manager", "expired"})


def load(pickled: bytes) -> object:
    """Unpickle a result. Raise LookupError, which makes it a miss, if one of its rows may have been completed."""
    unpickler = Unpickler(io.BytesIO(pickled))
    result = unpickler.load()
    memo: Any = unpickler.memo  # only the stored form of a state tells which entries it had
    for part in memo.copy().values():
        if type(part) is dict and part.keys() >= _OF_LATER_LOAD and not _has_loaded_relation_last(part):
            raise LookupError("an earlier release has stored these rows, perhaps with unselected columns")
    return result


def _has_loaded_relation_last(state: dict[str, Any]) -> bool:
    row = state["instance"]
    if row is None:
        return True
    if "modified" in state:  # it may be the row of an inner hit, which was completed earlier
        return False
    link = row._sa_instance_state.mapper.relationships.get(next(reversed(vars(row))))
    if link is None:
        return False
    # The query for the columns may have loaded an eager relation that the function's own query had left out.
    return bool(link.lazy in ("select", True) or (link.lazy == "selectin" and not state.get("load_options")))
