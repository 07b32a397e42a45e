"""Keeps answers right when a patch for transactions has failed.

peerage then can't see which callers have written. So it assumes the worst of each: a transaction that has written, has
invalidated everything, can no longer commit, and never ends. Functions that follow the library run uncached, and
`stale` hides no error.
"""

from __future__ import annotations

import functools

from .. import libraries
from .held_results import HeldResult
from .invalidations import PastInvalidation
from .transaction import Moments, Transaction, invalidating


class _WorstCase(Transaction):
    """Stands for all transactions of one library, in every caller."""

    def __init__(self, library: str) -> None:
        super().__init__()
        self.library, self.writes = library, 1

    def is_open(self) -> bool:
        return True

    def is_lost(self) -> bool:
        return True

    @property
    def bypasses_anything(self) -> bool:
        return True

    @property
    def runs_everything(self) -> bool:
        return True

    def memory(self) -> Moments:
        """Return the oldest possible time, so that every run counts as having read this transaction."""
        return {}

    def enter(self) -> None:
        self.invalidated.clear()        # it never ends, so it must not grow
        super().enter()

    def note_invalidation(self, invalidation: PastInvalidation) -> None:
        pass

    def keep(self, result: HeldResult, *, is_dependent: bool) -> None:
        pass


@functools.cache
def turn_cache_off(*names: str) -> None:
    """From now on, run the functions that follow the transactions of these libraries uncached."""
    for library in names:
        transaction = _WorstCase(library)
        libraries.finders.append(transaction.enter)
        invalidating.add(transaction)
