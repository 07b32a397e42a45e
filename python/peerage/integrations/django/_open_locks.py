"""The locks that this process took by `acquire()`, outside of a `with`. As in Redis, deleting the key releases one:
test suites rely on `cache.clear()` for that."""

from __future__ import annotations

import functools
from collections.abc import Iterable
from weakref import WeakKeyDictionary, WeakValueDictionary

from ..._listing.glob import Glob
from ...leases.keeper import Claim, Keeper


class OpenLocks:
    """Of one cache. The references are weak, because many locks are left to expire."""

    def __init__(self) -> None:
        self._claims: WeakValueDictionary[str, Claim] = WeakValueDictionary()
        self._origins: WeakKeyDictionary[Claim, tuple[str, Keeper]] = WeakKeyDictionary()

    def add(self, name: str, keeper: Keeper, claim: Claim) -> None:
        self._origins[claim] = name, keeper
        self._claims[name] = claim

    def release(self, names: Iterable[str]) -> None:
        for name in names if self._claims else ():
            if claim := self._claims.pop(name, None):
                claim.reason = "its key was deleted"
                self._origins[claim][1].end(claim)

    def release_matching(self, pattern: str) -> None:
        # Unlike an iteration, `valuerefs` is safe while other threads add.
        if names := [self._origins[claim][0] for reference in self._claims.valuerefs() if (claim := reference())]:
            matches = Glob(pattern.encode(errors="surrogatepass")).matches
            self.release(name for name in names if matches(name.encode(errors="surrogatepass")))


@functools.cache
def open_locks(cache_name: str) -> OpenLocks:
    return OpenLocks()
