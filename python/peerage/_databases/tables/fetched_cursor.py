"""Fetches the rows of a write in advance, because SQLite commits it only when the last one is fetched."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from ..drivers import Cursor


class Fetched:
    """Stands for a cursor whose rows have been fetched already, and gives them out."""

    def __init__(self, cursor: Cursor) -> None:
        vars(self).update(cursor=cursor.cursor if type(cursor) is Fetched else cursor, _rows=iter(cursor.fetchall()))

    def __getattr__(self, name: str) -> Any:
        if name.startswith("execute"):
            vars(self)["_rows"] = iter(())
        return getattr(self.cursor, name)

    def __setattr__(self, name: str, value: object) -> None:
        setattr(self.cursor, name, value)

    def __iter__(self) -> Iterator[Any]:
        return iter(self.fetchone, None)

    def fetchone(self) -> Any:
        return next(self._rows, None) or self.cursor.fetchone()     # the cursor may have run another statement since

    def fetchmany(self, size: int | None = None) -> list[Any]:
        return [row for _, row in zip(range(self.cursor.arraysize if size is None else size), self, strict=False)]

    def fetchall(self) -> list[Any]:
        return list(self)
