"""Stands in for the cursor of an SQLAlchemy write, so that the write can return its keys (slices/returning.py).

SQLAlchemy and the application's listeners see the statement and the result that they would see without peerage.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from ..sql.restrictions import only_adds_comments


class Replacement(NamedTuple):
    original: str
    text: str  # what is sent in place of `original`
    finish: Callable[[Any], Any]  # gets the driver's cursor afterwards, and returns the cursor to show

    def applies_to(self, sent: str) -> bool:
        return sent == self.original or only_adds_comments(sent, self.original)


class WriteCursor:
    """Passes everything on to the driver's cursor, apart from the one statement that `replace` has announced."""

    def __init__(self, cursor: Any) -> None:
        # SQLAlchemy discards an exception from `close`, even that of a signal handler. So no code of ours runs there.
        vars(self).update(_real=cursor, _shown=cursor, _replacement=None, close=cursor.close)

    def replace(self, replacement: Replacement) -> None:
        vars(self)["_replacement"] = replacement

    def execute(self, query: Any, *args: object, **kwargs: object) -> object:
        vars(self)["_shown"], replacement = self._real, self._replacement
        if not (replacement and isinstance(query, str) and replacement.applies_to(query)):
            return self._real.execute(query, *args, **kwargs)
        result = self._real.execute(query.replace(replacement.original, replacement.text, 1), *args, **kwargs)
        vars(self)["_replacement"] = None
        vars(self)["_shown"] = replacement.finish(self._real)
        return self if result is self._real else result

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        """The class of the driver's cursor, so that `isinstance` takes this for one."""
        return self._real.__class__  # type: ignore[no-any-return]

    def __getattr__(self, name: str) -> Any:
        return getattr(self._shown, name)

    def __setattr__(self, name: str, value: object) -> None:
        setattr(self._real, name, value)

    def __iter__(self) -> Iterator[Any]:
        rows: Iterator[Any] = iter(self._shown)
        return rows
