"""Invalidates paths in all caches of responses, within the time that the caller has."""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Awaitable, Collection, Iterable, Mapping

from ..._adapters.http.urls import Target
from ..._base.interruptions import expected
from ..._base.warn_once import warn_once
from ..._native import ClosedError, Error, LoadTimeout
from ..._node.node import Node
from .._paths import generations
from .._paths.callers import TimedCaller
from .._paths.generations import Paths
from .._sending import waits

Fleets = Mapping[Node, Collection[bytes]]  # the nodes of a request's shields, each with the names of their caches

overdue: dict[int, set[tuple[str, str]]] = {}  # the paths of each invalidation that its caller has not waited for
os.register_at_fork(after_in_child=overdue.clear)


def is_overdue(target: Target) -> bool:
    return any(target in targets for targets in overdue.copy().values())


async def invalidate(fleets: Fleets, paths: Paths, wait_s: float | None, *, is_async: bool) -> bool:
    """Invalidate paths in each fleet, and return whether that has ended within `wait_s`.

    If not, it goes on, and this process reads those paths uncached until it has ended."""
    if is_async and len(fleets) > 1:
        each = (_invalidate(node, caches, paths, wait_s, is_async=True) for node, caches in fleets.items())
        return await asyncio.shield(_all_of(each))
    began = time.monotonic()
    left_s = wait_s
    has_ended = True
    for number, (node, caches) in enumerate(fleets.items()):
        if number and wait_s:
            left_s = max(wait_s - (time.monotonic() - began), waits.healthy_s(node))
        has_ended &= await _invalidate(node, caches, paths, left_s, is_async=is_async)
    return has_ended


async def _all_of(invalidations: Iterable[Awaitable[bool]]) -> bool:
    """Await the invalidations together, and return whether all have ended in time.

    asyncio would log a bare `gather` as a lost exception if the end of its loop cancels it.
    """
    return all(await asyncio.gather(*invalidations))


async def _invalidate(
    node: Node, caches: Collection[bytes], paths: Paths, wait_s: float | None, *, is_async: bool
) -> bool:
    ended: list[None] = []  # it gets an item when the invalidation ends, perhaps in another thread

    async def delete(timeout_s: float | None) -> None:
        is_over = True
        try:
            await generations.delete(TimedCaller(node, timeout_s, is_async=is_async), caches, paths)
        except expected(ClosedError):
            warn_once(
                "A write through a shielded client has invalidated nothing, because this worker has left the fleet"
            )
        except expected(Error) as error:
            if isinstance(error, LoadTimeout) and timeout_s is not None:
                is_over = False
                raise
            warn_once(f"A write through a shielded client may not have invalidated its path: {error}")
        finally:
            if is_over:
                ended.append(None)
                overdue.pop(id(ended), None)

    if await waits.news_ends_within(wait_s, delete, node, is_async=is_async):
        return True
    warn_once("A write has returned before all workers had its invalidation, because its timeout was running out")
    overdue[id(ended)] = paths.spellings()
    if ended:
        overdue.pop(id(ended), None)
    return False
