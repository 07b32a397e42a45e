"""Finds the rows of SQLAlchemy in a value. It looks wherever pickle does, so it finds all that a hit would hold."""

from __future__ import annotations

import pickle
from collections.abc import Callable
from typing import Any

from ..._base.interruptions import ignoring


class _Nowhere:
    def write(self, _: bytes) -> None:
        pass


class _Search(pickle.Pickler):
    def __init__(self, is_last: Callable[[Any], bool] | None = None) -> None:
        super().__init__(_Nowhere(), 5)
        self._is_last = is_last
        self.rows: list[Any] = []

    def reducer_override(self, part: Any) -> Any:
        if hasattr(type(part), "_sa_class_manager") and hasattr(part, "_sa_instance_state"):
            self.rows.append(part)
            if self._is_last and self._is_last(part):
                raise StopIteration
        return NotImplemented


def rows_in(value: Any) -> list[Any]:
    """Return each row that the value holds, also through other rows."""
    search = _Search()
    search.dump(value)
    return list({id(row): row for row in search.rows}.values())


def first_row_in(value: Any, is_wanted: Callable[[Any], bool]) -> Any:
    """Return the first wanted row that the value holds, or None."""
    search = _Search(is_wanted)
    with ignoring(Exception):  # the search has stopped early, or the value can't be pickled
        search.dump(value)
    return next(filter(is_wanted, search.rows[-1:]), None)
