"""Defines the interface through which a miss sees database transactions. `run_watcher.py` implements it."""

from __future__ import annotations

import contextlib
import functools
import sys
from collections.abc import Callable, Collection, Hashable, Iterable, Mapping, Sequence
from typing import NamedTuple

from ..._changes import Place
from ..._native import Hit, Node
from ...terms import DATABASE_LIBRARIES, Item, Terms

ERROR = -1      # the type of an item whose content is an exception for `negative_ttl`

Share = Callable[[Place, list[Item]], None]     # stores a result after the commit


class Calls(NamedTuple):
    """The calls that one run may answer, each under a key of the caller's choice."""

    terms: Terms
    places: Mapping[Hashable, Place]
    tags: Callable[[Hashable], Sequence[str]]
    given: object       # the function and its arguments
    is_refresh: bool = False

    def tagged(self, key: Hashable) -> bytes:
        """Return the tags of a call as the engine takes them."""
        # Invalid tags are reported later, when the result is packed.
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
        """Return the keys for which a transaction has turned the cache off."""
        return ()

    def would_hold(self, key: Hashable) -> bool:
        """Return whether a transaction would keep this key's result, as far as that is known before the run."""
        return False

    @property
    def wants_results(self) -> bool:
        """Whether the results of a run without loads are worth packing."""
        return False

    def hold(self, made: Mapping[Hashable, list[Item]], loads: Mapping[Hashable, int],
             sharer: Callable[[Hashable], Share | None]) -> Collection[Hashable]:
        """Keep the results that others must not get now, and return their keys."""
        return ()

    def oldest_moment(self) -> int | None:
        """Return when the oldest snapshot or session began that the run has read, if one is older than the run."""
        return None

    def may_hide_error(self, keys: Collection[Hashable]) -> bool:
        """Return whether stale results of these keys may take the place of an error."""
        return True


NO_ISOLATION = Isolation()


def isolation_for(node: Node, calls: Calls) -> Isolation:
    """Return the isolation for one run. A cache that needs no watching gets the one that does nothing."""
    terms = calls.terms
    if not (terms.transactions or (terms.stale_ms and not sys.modules.keys().isdisjoint(DATABASE_LIBRARIES))):
        return NO_ISOLATION
    return _watcher_class()(node, calls)


@functools.cache        # so that no miss runs an import statement
def _watcher_class() -> Callable[[Node, Calls], Isolation]:
    from .run_watcher import Watcher

    return Watcher
