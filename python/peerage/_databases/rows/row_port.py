"""Declares what `rows/` needs from the rest of this package, which it can't import, since `terms.py` imports it."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Protocol

Holder = tuple[bytes, bytes, bytes]  # a result that holds a row: the prefix of its cache, its key and its channel


class Caches(Protocol):
    def invalidate(self, holders: Iterable[Holder]) -> None:
        """Delete these results now, and again when the caller's transactions end. A failure is logged."""

    async def ainvalidate(self, holders: Iterable[Holder]) -> None:
        """Do what `invalidate` does, from an event loop."""

    def present_request(self) -> object | None:
        """Return an object that all threads and tasks of the caller's request share, or None outside of a request."""

    def autocommits(self, connection: Any) -> bool:
        """Return whether each statement on a connection of SQLAlchemy commits at once."""


caches: Caches  # row_invalidation.py sets it
