"""Records when each row was loaded.

That time is the row's *age*. Recording it costs a little for each row, so it is done only for the *dated* classes:
those with `__cache_key__`, and those whose rows a cached function has been given as ignored arguments.
"""

from __future__ import annotations

import itertools
import threading
import weakref
from typing import Any

from ..._base.patches import install
from .. import libraries
from ..keys.classes import _adapters, model_of
from ..moments import Moments
from ..weak_keys import WeakKeys
from .withheld_results import Age

# This says when each row was loaded. The key is the ORM's state object of the row. The time is not stored on the row
# itself, because it would then be pickled with the row.
ages: WeakKeys[Any, Moments | Age] = WeakKeys()
# Load times are recorded for the rows of these classes. Each class maps to a serial number from `numbers`.
dated: weakref.WeakKeyDictionary[type, int] = weakref.WeakKeyDictionary()
# This lists the generated columns whose values a row has not read since it was saved, by the ORM's state of the row.
generated: WeakKeys[Any, set[str]] = WeakKeys()
# Classes in `dated` and requests take serial numbers from this counter, to tell which came first.
numbers = itertools.count()

_lock = threading.RLock()


def watch(name: str) -> None:
    """Record the load times of rows for all of a library's classes with `__cache_key__`, also future ones."""
    with install(f"{name}.models"):
        _adapters()  # import them here, because the first miss may find no free file descriptor
        library = libraries.BY_NAME[name]
        adapter = library.load("ages")
        library.ages = adapter
        for cls in adapter.watch_classes():
            date_if_declared(cls)


def adapters() -> list[libraries.AgeAdapter]:
    return [library.ages for library in libraries.BY_NAME.values() if library.ages is not None]


def date_if_declared(cls: type) -> None:
    if hasattr(cls, "__cache_key__"):
        date(cls)


def date(cls: type) -> None:
    """Record from now on when each row of this class is loaded."""
    with _lock:
        if cls not in dated:
            dated[cls] = next(numbers)
            for adapter in adapters():
                adapter.watch_rows(cls)


def age_of(state: object) -> Age | None:
    """Return when the row with this ORM state was loaded, or None if its load was not recorded."""
    found = ages.get(state)
    if found is None or isinstance(found, Age):
        return found
    made = Age(found)
    ages[state] = made
    return made


def awaits_refresh(row: object) -> bool:
    """Return whether the database has computed a column of this row, and the row has not read that value yet."""
    model: Any = model_of(type(row))
    return bool(model and (generated.get(model.state(row)) or model.holds_expression(row)))


def renew(state: object, since: Moments | None) -> None:
    """Record that a row was loaded or saved at `since`, and drop the results that were kept for its old content.

    If `since` is None, only a part of the row was loaded or saved, so its load time stays as it was."""
    if since is not None:
        ages[state] = since
    elif isinstance(found := ages.get(state), Age):
        ages[state] = found.since
