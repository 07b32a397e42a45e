"""Invalidates paths in all caches of responses."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Mapping

from ..._base.interruptions import expected
from ..._base.warn_once import warn_once
from ..._native import ClosedError, Error
from ..._node.node import Node
from .._paths import generations
from .._paths.callers import TimedCaller
from .._paths.generations import Paths
from .._sending import waits

Fleets = Mapping[Node, Collection[bytes]]  # the nodes of a request's shields, each with the names of their caches


async def invalidate(fleets: Fleets, paths: Paths, wait_s: float | None, *, is_async: bool) -> None:
    """Invalidate paths in each fleet. That goes on if an async caller is cancelled, or leaves after `wait_s`."""
    if not await waits.tell(_invalidate_all(fleets, paths, is_async=is_async), wait_s, is_async=is_async):
        warn_once("A write has returned before all workers had its invalidation, because its timeout was running out")


async def _invalidate_all(fleets: Fleets, paths: Paths, *, is_async: bool) -> None:
    deletions = (_invalidate(node, caches, paths, is_async=is_async) for node, caches in fleets.items())
    if is_async and len(fleets) > 1:
        await asyncio.gather(*deletions)
    else:
        for deletion in deletions:
            await deletion


async def _invalidate(node: Node, caches: Collection[bytes], paths: Paths, *, is_async: bool) -> None:
    try:
        await generations.delete(TimedCaller(node, is_async=is_async), caches, paths)
    except expected(ClosedError):
        warn_once("A write through a shielded client has invalidated nothing, because this worker has left the fleet")
    except expected(Error) as error:
        warn_once(f"A write through a shielded client may not have invalidated its path: {error}")
