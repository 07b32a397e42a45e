"""Defines what the handling of a cache miss needs to know of database transactions. `run_watcher.py` implements it."""

from __future__ import annotations

import contextlib
import functools
import sys
from collections.abc import Callable, Collection, Hashable, Iterable, Mapping, Sequence
from typing import NamedTuple

from ..._changes import Place
from ..._native import Hit, Node
from ...terms import DATABASE_LIBRARIES, Item, Terms

ERROR = -1  # the `value_type` of an item that holds an exception, which the option `negative_ttl` caches

Share = Callable[[Place, list[Item]], None]  # a function that stores a result for all callers after the commit


class Calls(NamedTuple):
    """Describes the calls whose results one run of a function computes. A function for a list of ids has several."""

    terms: Terms
    places: Mapping[Hashable, Place]
    tags: Callable[[Hashable], Sequence[str]]
    given: object  # the function and its arguments, which are searched for database sessions
    is_refresh: bool = False

    def tagged(self, key: Hashable) -> bytes:
        """Return the tags of a call, encoded as the C engine expects them."""
        # If the application's tags are invalid, don't raise here. That error is raised when the result is packed.
        with contextlib.suppress(TypeError, ValueError):
            return self.terms.names.tags(self.tags(key))
        return b""


class Isolation(contextlib.nullcontext[None]):
    """Tells one run what the caller's transactions mean for it, and watches its queries while it is entered.

    This base class serves a caller without transactions."""

    def recall(self, keys: Iterable[Hashable]) -> Mapping[Hashable, Hit | BaseException]:
        """Return the results and exceptions for these keys that open transactions have computed and not yet shared."""
        return {}

    def bypassed(self, keys: Iterable[Hashable]) -> Collection[Hashable]:
        """Return the keys for which the caller must bypass the cache, because of its transaction's invalidations."""
        return ()

    def would_hold(self, key: Hashable) -> bool:
        """Return whether it is known before the run that this key's result can't be shared until a commit."""
        return False

    @property
    def wants_results(self) -> bool:
        """Whether the results must be packed for a transaction to keep, even if the cache won't store them."""
        return False

    def hold(
        self,
        made: Mapping[Hashable, list[Item]],
        loads: Mapping[Hashable, int],
        sharer: Callable[[Hashable], Share | None],
    ) -> Collection[Hashable]:
        """Give the caller's transactions the results that other callers must not get yet, and return their keys."""
        return ()

    def oldest_moment(self) -> int | None:
        """Return when the oldest snapshot or session began that the run has read, or None if none predates the run."""
        return None

    def may_hide_error(self, keys: Collection[Hashable]) -> bool:
        """Return whether stale results of these keys may take the place of an error."""
        return True


NO_ISOLATION = Isolation()


def isolation_for(node: Node, calls: Calls) -> Isolation:
    """Return the isolation for one run. If the cache needs no transactions watched, that is NO_ISOLATION."""
    terms = calls.terms
    if not (terms.transactions or (terms.stale_ms and not sys.modules.keys().isdisjoint(DATABASE_LIBRARIES))):
        return NO_ISOLATION
    return _watcher_class()(node, calls)


@functools.cache  # the cache spares each miss the cost of the import statement
def _watcher_class() -> Callable[[Node, Calls], Isolation]:
    from .run_watcher import Watcher

    return Watcher
