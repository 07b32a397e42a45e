"""Defines `Work`, which is one call of a function whose result may be cached."""

from __future__ import annotations

import contextlib
import inspect
from collections.abc import Callable, Mapping, Sequence, Set
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from ..._base.interruptions import is_own_cancellation
from ..._native import Hit, Node
from ..._node.usage import Outcome
from ..._node.writes import Place
from .. import seams
from ..dependent.runs import Run, enclosing
from ..terms import Loaded, Terms, new_hit
from .outcomes import Judge

if TYPE_CHECKING:
    from .screen import Receiver

NOTHING = contextlib.nullcontext()


@dataclass(slots=True, eq=False, repr=False)
class Work(Judge):
    """Holds one call of a function, and the options (`terms`) for its result.

    `loader` is the name by which the owner finds the function, if it runs there. `around` makes a context manager for
    each such run.
    """

    terms: Terms
    function: Callable[..., Any]
    args: tuple[Any, ...] = ()
    kwargs: Mapping[str, Any] = field(default_factory=dict)
    loader: bytes = b""
    at_owner: bool = False
    around: Callable[[], Any] | None = None
    tags: Sequence[str] = ()
    place: Place = (b"", b"")
    around_timeout_s: float = 0.0  # the function's load_timeout, if the application has given it an `around`
    is_refresh: bool = False
    is_awaited: bool = False  # the caller has more to do after the run, so it waits beyond its `timeout`
    has_raised: bool = False
    is_refused: bool = False  # the run has used an input that the key lacks, so no other caller may get the result
    is_for_others: bool = False  # the function runs at the owner, without a local caller
    is_result: bool = True  # False if an integration loads the value for itself, so that no run depends on it
    outer: Run | None = None  # the run that has made this call
    is_private: bool = False  # only the caller's transactions have got the run's result
    # If the key can't name the caller's databases, these hold their addresses and a filter for other results.
    databases: Set[str] | None = None
    screen: Callable[[Receiver | None], Receiver] | None = None
    inputs: seams.Inputs | None = None  # the arguments that may be older than its run
    # If the result is older than its load, this says by place, tags and load id whether the result is outdated.
    is_overtaken: Callable[[Place, bytes, int], bool] | None = None
    # These repeat the fields of `Judge`, because a call of its `__init__` would slow each miss down.
    is_own_abort: Callable[[BaseException], bool] = is_own_cancellation
    _last: tuple[int, Outcome] | None = None

    def count_unshared(self, *, held: bool) -> None:
        """Count a run without a load, of which no owner knows. A `held` run is only for the caller's transactions."""
        if not self.is_refresh:
            self.terms.usage.note("not_shared")
            self.terms.usage.note("held", held)

    def begin_uncached(self, node: Node) -> None:
        """Tell the outer run that this call is about to run uncached. The outer run still depends on the call."""
        if self.is_result and (outer := enclosing()) is not None:
            outer.note_uncached(node, self.terms, self.place, self.tags)

    def end_uncached(self, node: Node, result: Any) -> Hit:
        """Return the Hit for the result of a run without the cache."""
        if self.is_result and (outer := enclosing()) is not None:
            outer.note_result(node, self.terms, self.place, self.tags, result)
        return loaded(result)

    def guarding_caller(self) -> contextlib.AbstractContextManager[None]:
        """Return the context manager for a run without the cache. It raises if `around` drops the caller's writes."""
        if self.around_timeout_s and (self.terms.tables or self.terms.transactions):
            return seams.transactions.current.noticing_rollback(self.terms)
        return NOTHING

    def call(self) -> Any:
        with self.terms.usage.run(self), NOTHING if self.around is None else self.around():
            return self.function(*self.args, **self.kwargs)

    async def acall(self, running: Any = None) -> Any:
        """Call an async function. A subclass can publish the result early through `running`, unless that is None."""
        with self.terms.usage.run(self):
            if self.around is None:
                result = self.function(*self.args, **self.kwargs)
                return await result if inspect.isawaitable(result) else result
            async with contextlib.AsyncExitStack() as stack:
                around = self.around()
                if hasattr(around, "__aenter__"):
                    await stack.enter_async_context(around)
                else:
                    stack.enter_context(around)
                result = self.function(*self.args, **self.kwargs)
                return await result if inspect.isawaitable(result) else result


def loaded(result: Any, ttl_ms: int = 0) -> Hit:
    """Return the Hit for the caller who has run the function. A result that nobody keeps has a ttl of 0."""
    return new_hit(result.value if isinstance(result, Loaded) else result, "load", ttl_ms)
