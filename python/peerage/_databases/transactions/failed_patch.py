"""Keeps results correct when a patch that watches a library's transactions has failed.

peerage then can't see which callers have written. So it gives every caller a `WorstCase`: a transaction that has
written, has invalidated everything, can no longer commit, and never ends. Functions that are aware of the library's
transactions then run uncached, and the option `stale` hides no error.
"""

from __future__ import annotations

from ..moments import Moments
from .held_results import HeldResult
from .invalidations import PastInvalidation
from .transaction import Transaction, invalidating


class WorstCase(Transaction):
    bypasses_anything = True
    runs_everything = True

    def __init__(self, library: str) -> None:
        super().__init__()
        self.library = library
        self.writes = 1
        invalidating.add(self)

    def is_open(self) -> bool:
        return True

    def is_lost(self) -> bool:
        return True

    def memory(self) -> Moments:
        """Return the oldest possible time, so that every run counts as having read old rows of this transaction."""
        return {}

    def enter(self) -> None:
        self.invalidated.clear()  # this transaction never ends, so the dict would grow without limit
        super().enter()

    def note_invalidation(self, invalidation: PastInvalidation) -> None:
        pass

    def keep(self, result: HeldResult, *, is_dependent: bool) -> None:
        pass
