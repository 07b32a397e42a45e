"""Supports the arguments of caches and decorators that release 12028b4 took."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

from .._native import Error
from . import warn


class LoopError(Error, RuntimeError, TypeError):
    """Signals that an async loader was given to a blocking call on an event loop."""

    __module__ = "peerage"


def blocking(loader: Callable[[], Coroutine[Any, Any, Any]]) -> Callable[[], Any]:
    """Return a plain function that runs an async loader of `get_or_load` on an event loop of its own."""
    if asyncio._get_running_loop() is not None:
        raise LoopError("get_or_load got an async loader on an event loop; await aget_or_load for an async one")
    warn("get_or_load with an async loader", "await aget_or_load")
    return lambda: asyncio.run(loader())


def early_at_owner(cached: Callable[..., Any]) -> Callable[[Any], Any]:
    """Return a decorator for `cached(template, early=...)` without `at_owner`, where 12028b4 chose the owner by
    itself."""

    def decorate(function: Any) -> Any:
        warn("early= without at_owner=True", "add at_owner=True")
        try:
            return cached(at_owner=True)(function)
        except ValueError:  # the function can't run at the owner, and 12028b4 did not refresh such a function
            return cached(early=0)(function)

    return decorate
