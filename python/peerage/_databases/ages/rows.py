"""Records when each row was loaded.

That costs a little for each row, so only the rows of *dated* classes have an age: classes with `__cache_key__`, and
those of the rows that a function has been given as ignored arguments.
"""

from __future__ import annotations

import itertools
import sys
import threading
import weakref
from typing import Any

from ..._keys.rows.models import ADAPTERS, model_of
from ..._patches import install
from .. import libraries
from ..moments import Moments
from .withheld_results import Withheld


class Age:
    """Holds when a row was loaded or a session began, and its withheld results.

    A row gets one when a function is first given it, and another after it is loaded anew."""

    __slots__ = ("results", "since")

    def __init__(self, since: Moments) -> None:
        self.since = since
        self.results = Withheld()


# The age of each row, by the library's state of that row. On the row itself, an age would be pickled with it.
ages: weakref.WeakKeyDictionary[Any, Moments | Age] = weakref.WeakKeyDictionary()
# The classes whose rows get an age, each with a number that says since when.
dated: weakref.WeakKeyDictionary[type, int] = weakref.WeakKeyDictionary()
# The generated columns that a save has outdated, by the state of their row.
generated: weakref.WeakKeyDictionary[Any, set[str]] = weakref.WeakKeyDictionary()
numbers = itertools.count()     # tells whether a class got into `dated` before a request began

_unwatched = dict(ADAPTERS)
_lock = threading.RLock()


def watch() -> None:
    """Date the classes with `__cache_key__` of the libraries that the program has imported, also future ones."""
    for module in [module for module in list(_unwatched) if module in sys.modules]:
        if name := _unwatched.pop(module, None):
            with install(f"{name}.models"):
                library = libraries.BY_NAME[name]
                library.ages = adapter = library.load("ages")
                for cls in adapter.watch_classes():
                    date_if_declared(cls)


def _adapters() -> list[libraries.AgeAdapter]:
    return [library.ages for library in libraries.BY_NAME.values() if library.ages is not None]


def date_if_declared(cls: type) -> None:
    if hasattr(cls, "__cache_key__"):
        date(cls)


def date(cls: type) -> None:
    """From now on, note the age of this class's rows."""
    with _lock:
        if cls not in dated:
            dated[cls] = next(numbers)
            for adapter in _adapters():
                adapter.watch_rows(cls)


def was_loaded_unseen(row: object, *, may_predate: bool) -> bool:
    """Return whether a row without an age came from the database before its class was dated, and so is no copy."""
    return any(adapter.was_loaded_unseen(row, may_predate=may_predate) for adapter in _adapters())


def age_of(state: object) -> Age | None:
    """Return the age of the row that has this state, or None if nobody saw it being loaded."""
    found = ages.get(state)
    if found is None or isinstance(found, Age):
        return found
    made = ages[state] = Age(found)
    return made


def awaits_refresh(row: object) -> bool:
    """Return whether the database has computed a column of this row, and the row has not read that value yet."""
    model: Any = model_of(type(row))
    return bool(model and (generated.get(model.state(row)) or model.holds_expression(row)))


def forget_results(state: object) -> None:
    """Drop a row's withheld results, because a part of it was loaded or saved. The row keeps its age."""
    if isinstance(found := ages.get(state), Age):
        ages[state] = found.since
