"""Arguments of caches and decorators that 12028b4 took."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

from .._native import Error
from . import warn


class LoopError(Error, RuntimeError, TypeError):
    """An async loader was given to a blocking call on an event loop."""

    __module__ = "peerage"


def blocking(loader: Callable[[], Coroutine[Any, Any, Any]]) -> Callable[[], Any]:
    """An async loader of `get_or_load`, run on an event loop of its own."""
    if asyncio._get_running_loop() is not None:
        raise LoopError("get_or_load takes a plain function; await aget_or_load for an async one")
    warn("get_or_load with an async loader", "await aget_or_load")
    return lambda: asyncio.run(loader())


def early_at_owner(cached: Callable[..., Any]) -> Callable[[Any], Any]:
    """`cached(template, early=...)`, where 12028b4 chose the owner by itself."""

    def decorate(function: Any) -> Any:
        warn("early= without at_owner=True", "add at_owner=True")
        try:
            return cached(at_owner=True)(function)
        except ValueError:      # it can't run there, and 12028b4 did not refresh such a function
            return cached(early=0)(function)

    return decorate
