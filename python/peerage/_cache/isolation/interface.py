"""Defines all that a miss asks about its caller's databases. `_databases/isolation.py` has the answers.

Without a transaction, the first caller gets the key's load and runs the function. The others wait, and all get its
result. With a transaction, or with arguments that may be outdated, a miss has these steps:

1. `recall` returns a result that was kept for this caller alone.
2. A dependent function's caller has a `restriction` if it has changed or locked rows, or is SERIALIZABLE. It takes only
   the stored results that pass `screen`. Unless it has written, it may get a free load (_cache/loading/spared.py).
   If only the answer shows that a result is dependent, `allows` decides (_cache/loading/screen.py).
3. It runs the `bypassed` keys itself, and nobody waits for that. They are those left by step 2, and those that its
   transaction has invalidated. For the others, it asks the node as usual.
4. The function runs inside `watching`. Then `ask_connections` finds the writes and locks that only the database knows.
5. `hold` withholds a result that was made of uncommitted rows, or of data from before an invalidation. Its load passes
   to the next caller. A commit shares a result of the first kind, and a rollback drops it. With `tables=True`, it
   also withholds the result of a run that is SERIALIZABLE.
"""

from collections.abc import Awaitable, Callable, Collection, Hashable, Mapping
from contextlib import AbstractContextManager
from typing import Any

from ..._native import Hit
from ..._node.writes import Place
from ..dependent.runs import Run
from .calls import NOTHING_WITHHELD, LookUp, Made, Restriction, Sharer, Withheld


class Isolation:
    """Answers a miss's questions for one attempt. This base class serves the calls that no database concerns."""

    locked_out: Collection[Hashable] = ()  # the keys whose misses are already counted as caused by a lock
    doubts_dependent_results = False  # the function is not declared as dependent, and its results must pass `allows`

    def allows(self, place: Place, origin: bytes) -> bool:
        """Return whether the caller may use a result that has turned out to be dependent."""
        return True

    def recall(self, keys: Collection[Hashable]) -> Mapping[Hashable, Hit | BaseException]:
        return {}

    def restriction(self) -> Restriction | None:
        return None

    async def screen(self, look_up: LookUp, ask: Callable[..., Awaitable[Any]]) -> Collection[Hashable]:
        """Call `look_up`, and return the keys whose results the caller may use. `ask` sends a further request."""
        return (await look_up())[0]

    def bypassed(self, keys: Collection[Hashable]) -> Collection[Hashable]:
        return ()

    def would_hold(self, key: Hashable) -> bool:
        """Return whether it is known before the run that `hold` will withhold this key's result."""
        return False

    def watching(self, run: Run | None) -> AbstractContextManager[None] | None:
        """Note the start of a run, and return the context manager that watches its queries, if one is needed."""
        return None

    def guard_around(self, work: Any, *, is_async: bool) -> Awaitable[Any] | None:
        """Return a run that replaces the plain call, if the function's `around` could end the caller's transaction."""
        return None

    def wants_results(self) -> bool:
        """Return whether `hold` needs the results of a run that has no load."""
        return False

    def has_to_ask(self) -> bool:
        """Find the transactions for `ask_connections` after a run, and return whether there are any."""
        return False

    async def ask_connections(self, *, is_async: bool) -> None:
        """Ask each transaction that the run has used, and that seems to have written nothing, whether that is so."""

    def may_hold(self) -> bool:
        """Return whether `hold` may have something to do after this run, even if the run has used no cached result."""
        return False

    def hold(self, made: Made, loads: Mapping[Hashable, int], sharer: Sharer) -> Withheld:
        return NOTHING_WITHHELD

    def count_held(self) -> None:
        """Count a load that has ended with HELD, under its cause."""

    def may_hide_error(self, keys: Collection[Hashable]) -> bool:
        """Return whether stale results of these keys may take the place of an error."""
        return True

    def end_run(self) -> None:
        """Forget the last run's queries. A list of ids may need a further run."""


NO_ISOLATION = Isolation()
