"""Records when each row was loaded.

That costs a little for each row, so only the rows of *dated* classes have an age: classes with `__cache_key__`, and
those of the rows that a function has been given as ignored arguments.
"""

from __future__ import annotations

import itertools
import threading
import weakref
from typing import Any

from ..._keys.rows.models import model_of
from ..._patches import install
from .. import libraries
from ..moments import Moments
from .withheld_results import Age

# The age of each row, by the library's state of that row. On the row itself, an age would be pickled with it.
ages: weakref.WeakKeyDictionary[Any, Moments | Age] = weakref.WeakKeyDictionary()
# The classes whose rows get an age, each with a number that says since when.
dated: weakref.WeakKeyDictionary[type, int] = weakref.WeakKeyDictionary()
# The generated columns that a save has outdated, by the state of their row.
generated: weakref.WeakKeyDictionary[Any, set[str]] = weakref.WeakKeyDictionary()
numbers = itertools.count()     # tells whether a class got into `dated` before a request began

_lock = threading.RLock()


def watch(name: str) -> None:
    """Date the classes with `__cache_key__` of one library, also future ones."""
    with install(f"{name}.models"):
        library = libraries.BY_NAME[name]
        library.ages = adapter = library.load("ages")
        for cls in adapter.watch_classes():
            date_if_declared(cls)


def adapters() -> list[libraries.AgeAdapter]:
    return [library.ages for library in libraries.BY_NAME.values() if library.ages is not None]


def date_if_declared(cls: type) -> None:
    if hasattr(cls, "__cache_key__"):
        date(cls)


def date(cls: type) -> None:
    """From now on, note the age of this class's rows."""
    with _lock:
        if cls not in dated:
            dated[cls] = next(numbers)
            for adapter in adapters():
                adapter.watch_rows(cls)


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


def renew(state: object, since: Moments | None) -> None:
    """Drop a row's withheld results, because it was loaded or saved, and record that it was up to date at `since`.

    None means that only a part of the row was loaded or saved, so it keeps its age."""
    if since is not None:
        ages[state] = since
    elif isinstance(found := ages.get(state), Age):
        ages[state] = found.since
