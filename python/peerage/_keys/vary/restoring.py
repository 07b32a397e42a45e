"""Gives a run at the owner the values of `vary` that its key has.

The run fails unless `vary` then gives the caller's key, because it would store one tenant's result for another.
"""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Callable, Iterator
from typing import Any

from .. import key_values
from ..key_values import VARIED
from .variation import Supplied, Variation

Around = Callable[..., Any]


def around_of_run(variation: Variation, around: Around | None, end: bytes, is_async: bool) -> Callable[[], Any]:
    """Return a function that makes the context manager for one run. `end` is the suffix of the run's key."""

    @contextlib.contextmanager
    def restored() -> Iterator[None]:
        with contextlib.ExitStack() as stack:
            for manager in _managers(variation, around, end):
                stack.enter_context(manager)
            _check(variation.end_if_any(), end)
            yield

    @contextlib.asynccontextmanager
    async def arestored() -> AsyncIterator[None]:
        async with contextlib.AsyncExitStack() as stack:
            for manager in _managers(variation, around, end):
                if hasattr(manager, "__aenter__"):
                    await stack.enter_async_context(manager)
                else:
                    stack.enter_context(manager)
            _check(await _end_of_queries(variation), end)
            yield

    return arestored if is_async else restored


def _managers(variation: Variation, around: Around | None, end: bytes) -> Iterator[Any]:
    """Yield a context manager for each value that an integration has added, and then `around` with the others."""
    if b"=" in (written := end.removeprefix(VARIED)):
        raise TypeError(
            "vary returns an object, which the owner can't rebuild. With at_owner=True, return a plain "
            "value, such as a name or an id"
        )
    [values] = key_values.read(written)
    own = []
    for function, value in zip(variation.functions, values, strict=True):
        if type(function) is not Supplied:
            own.append(value)
        elif function.restore is not None and function.read() != value:
            yield function.restore(value)
    if around is not None:
        yield around(*own)


async def _end_of_queries(variation: Variation) -> Any:
    """Return what `vary` gives on the thread of this task's queries, or on the loop if it gives nothing there."""
    if (source := variation.source()) is not None and (found := await source.ask(variation.end)) != b"":
        return found
    return variation.end_if_any()


def _check(found: object, end: bytes) -> None:
    if found != end:
        raise ValueError(
            "the function has not run at the owner, because vary or the framework's keys name another tenant "
            "there than at the caller. Let around= set the tenant, for an async function also on the "
            "thread of its queries"
        )
