"""Lets a refresh keep the old result while it runs, although it must delete a group that includes its own key.

The function first runs as for any refresh. Then the group is deleted, and a second load stores the same result again.
That result is older than the second load, so it is withheld if others invalidated the call after the first began.
"""

from __future__ import annotations

import contextlib
import copy
import functools
import inspect
from collections.abc import Awaitable, Callable
from typing import Any

from ..._base.greenlets import restore
from ..._native import FRESH, LOADS, MISS, Error
from ..._node.writes import Change
from ..dependent import runs
from ..isolation import own_invalidations
from ..loading import single
from ..loading.callers import Caller
from ..loading.work import Work
from ..terms import Loaded


class Replay:
    """Records the return value of a `Work`'s function. Create it before the first load.

    A second load knows neither a session's rows nor what the run has used. `may_repeat` is False if it would need them.
    """

    def __init__(self, caller: Caller, work: Work, *, may_repeat: bool) -> None:
        self._caller = caller
        self._work = work
        self._since = 0  # the moment at which the first load begins
        with contextlib.suppress(Error):
            self._since = caller.node.native.moment()
        self._result: Any = MISS
        self._may_repeat = may_repeat
        work.is_awaited = True  # otherwise a slow run would leave the rest of the group outdated
        function = work.function

        def run(*args: Any, **kwargs: Any) -> Any:
            return self._record(function(*args, **kwargs))

        async def arun(*args: Any, **kwargs: Any) -> Any:
            result = function(*args, **kwargs)
            return self._record(await result if inspect.isawaitable(result) else result)

        work.function = functools.update_wrapper(arun if caller.is_async else run, function, updated=())

    def _record(self, result: Any) -> Any:
        self._result = result
        if (run := runs.current()) and run.is_dependent and (run.is_used or run.refusal):
            self._may_repeat = False
        return result

    async def after(self, changes: list[Change], carry_out: Callable[[list[Change]], Awaitable[None]]) -> bool:
        """Apply the changes with `carry_out`, and store the result again. Return False if that needs another run."""
        begun = own_invalidations.begin(self._caller.node.native, changes)
        await carry_out(changes)
        if begun is None or self._result is MISS or self._work.is_refused:
            return True
        if not self._may_repeat:
            own_invalidations.end(begun)
            return False
        # Forget the caller's own earlier invalidations, so that one made during the run withholds the result too.
        token = own_invalidations.mine.set(None)
        try:
            own_invalidations.end(begun)
            with contextlib.suppress(Error):  # the caller already has its result
                await single.load(self._caller, self._second_work(), LOADS | FRESH)
        finally:
            restore(token)
        return True

    def _second_work(self) -> Work:
        first = self._work
        result = self._result
        if isinstance(result, Loaded):  # its `also` entries are already stored, and may have been deleted since
            result = copy.copy(result)
            result.also = None
        function = functools.update_wrapper(lambda: result, first.function, updated=())
        work = Work(first.terms, function, tags=first.tags, place=first.place)
        work.is_refresh = True
        node, own = self._caller.node.native, own_invalidations.mine.get()
        work.is_overtaken = functools.partial(own_invalidations.by_others, node, first.terms, self._since, own)
        return work
