"""Lets the rows of a hit join the session that the option `session=` names (_databases/rows)."""

from __future__ import annotations

import contextlib
import functools
import inspect
from collections.abc import Awaitable, Callable
from typing import Any

from ..._base import checks
from ..._base.greenlets import setting
from ..._cache.loading import single
from ..._cache.loading.callers import Caller
from ..._cache.loading.work import Work, loaded
from ..._cache.terms import with_value
from ..._native import LOADS, Hit
from ..ages import rows
from ..moments import moments
from ..rows import joining
from ..rows.storing import Origin, origin
from . import ages


class Visit:
    """Represents one call with `session=`. Create it before the lookup, since a hit's rows count as loaded then."""

    is_session = staticmethod(ages.is_session)

    def __init__(self, given: Any, called: str) -> None:
        """Begin a call. `given` is a session of any kind, a row (which stands for its session), or None."""
        if hasattr(type(given), "_sa_class_manager"):
            given = given._sa_instance_state.session
        if given is not None and not ages.is_session(given):
            raise TypeError(f"{called}: session= needs a session of SQLAlchemy, and got {checks.kind(given)}")
        self.session: Any = None
        if given is not None:
            self.session = ages.behind(given, opens=True)
        self._origin = Origin(self.session)
        self._since = moments()
        self._has_run = False  # the function has returned for this caller

    def join(self, value: Any) -> tuple[Any] | None:
        """Put the rows of a cached value into the session. Return `(value,)`, or None if the function must run."""
        if (prepared := joining.prepare(value, self.session)) is None:
            return None
        if prepared.rows:
            record = ages.note_use(self.session, self._since)
            had_undated_rows = record.has_undated_rows
            prepared.join(self.session)
            record.has_undated_rows = had_undated_rows  # the rows of a hit have the time of this call
            ages.note_joined(self.session, self._since)
            rows.ages.update({row._sa_instance_state: self._since for row in prepared.rows if type(row) in rows.dated})
        return (prepared.value,)

    def join_hit(self, hit: Hit) -> Hit | None:
        """Return a hit with its rows in the session, or None if the function must run."""
        joined = self.join(hit.value)
        return None if joined is None else with_value(hit, joined[0])

    def preview(self, hit: Hit) -> Hit | None:
        """Return what `join_hit` would, but leave the session as it is.

        `testing.verify` compares the value with a new run, which would return the very rows that had joined."""
        if (prepared := joining.prepare(hit.value, self.session)) is None:
            return None
        return with_value(hit, prepared.value)

    async def load(
        self,
        caller: Caller,
        work: Work,
        flags: int = LOADS,
        verify: Callable[[Work, Hit], Awaitable[None]] | None = None,
    ) -> Hit:
        """Get a call's result, as `single.load` does. If the rows of another run can't join, run the function."""
        function = work.function
        is_async = caller.is_async
        work.function = self.watched(function, is_async=is_async)
        try:
            with self.storing():
                hit = await single.load(caller, work, flags)
        finally:
            work.function = function
        if verify is not None and hit.tier != "load" and (previewed := self.preview(hit)):
            await verify(work, previewed)
        if joined := hit if self._has_run else self.join_hit(hit):
            return joined
        work.count_unshared(held=False)
        return loaded(await work.acall() if is_async else work.call())

    def storing(self) -> contextlib.AbstractContextManager[None]:
        """Store the block's results only if their rows belong to the session. Its function must be `watched`."""
        return setting(origin, self._origin)

    def watched(self, function: Callable[..., Any], *, is_async: bool) -> Callable[..., Any]:
        """Return a wrapper that notes each run, and hides the session from the cached calls within."""

        def run(*args: Any, **kwargs: Any) -> Any:
            self._origin.begin_run()
            with setting(origin, None):
                result = function(*args, **kwargs)
            self._has_run = True
            return result

        async def arun(*args: Any, **kwargs: Any) -> Any:
            self._origin.begin_run()
            with setting(origin, None):
                result = function(*args, **kwargs)
                if inspect.isawaitable(result):
                    result = await result
            self._has_run = True
            return result

        return functools.update_wrapper(arun if is_async else run, function, updated=())
