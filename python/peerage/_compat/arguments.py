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


def is_retired(option: str) -> bool:
    """Is it an option that nobody needs any more?"""
    if option == "raises":
        warn("raises=", "leave it out, since every exception keeps its class")
    return option == "raises"


def cached(present: Callable[..., Any], cache: Any, /, *args: Any, **given: Any) -> Any:
    """`Cache.cached` with `template=`, and with `early=` where 12028b4 chose the owner by itself."""
    if "template" in given and not args:
        warn("cached(template=...)", "pass the template as the first argument")
        args = (given.pop("template"),)
    decorator = present(cache, *args, **given)
    has_template = bool(args) and isinstance(args[0], str)
    is_early = given.get("early", cache._options["early"])
    if not (has_template and is_early) or given.keys() & {"at_owner", "around"}:
        return decorator

    def decorate(function: Any) -> Any:
        warn("early= without at_owner=True", "add at_owner=True")
        try:
            return present(cache, *args, **given, at_owner=True)(function)
        except ValueError:      # it can't run there, and 12028b4 did not refresh such a function
            return present(cache, *args, **given | {"early": 0})(function)

    return decorate
