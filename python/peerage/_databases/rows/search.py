"""Finds the rows of SQLAlchemy in a value. It looks wherever pickle does, so it finds all that a hit would hold."""

from __future__ import annotations

import pickle
from typing import Any


class _Nowhere:
    def write(self, _: bytes) -> None:
        pass


class _Search(pickle.Pickler):
    def __init__(self) -> None:
        super().__init__(_Nowhere(), 5)
        self.rows: list[Any] = []

    def reducer_override(self, part: Any) -> Any:
        if hasattr(type(part), "_sa_class_manager") and hasattr(part, "_sa_instance_state"):
            self.rows.append(part)
        return NotImplemented


def rows_in(value: Any) -> list[Any]:
    """Return each row that the value holds, also through other rows."""
    search = _Search()
    search.dump(value)
    return list({id(row): row for row in search.rows}.values())
