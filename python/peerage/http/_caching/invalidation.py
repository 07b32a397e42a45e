"""Finds the paths that a write may have changed, and invalidates paths in all caches of responses."""

from __future__ import annotations

import asyncio
import contextvars
from collections.abc import Collection, Coroutine, Mapping
from typing import Any

from ..._adapters.http.urls import target_of
from ..._base.interruptions import expected
from ..._base.warn_once import warn_once
from ..._cache.integration_api import is_ready
from ..._native import ClosedError, Error
from ..._node.node import Node
from ..._node.writes import Place
from .._keys.request_keys import written_targets
from .._model.calls import Call
from .._paths import generations
from .._paths.callers import TimedCaller
from .._paths.generations import Paths
from .._sending import waits
from . import s3_addresses

Fleets = Mapping[Node, Collection[bytes]]  # the nodes of a request's shields, each with the names of their caches
_RETURNED_EARLY = "A write has returned before all workers had its invalidation, because its timeout was running out"


def paths_of_write(call: Call, *, has_succeeded: bool) -> Paths:
    """Return the paths to invalidate. A failed write keeps its parent paths, whose stale lists may hide an outage."""
    named = written_targets(call.url, call.response_headers)
    if "?" in call.url:
        named |= s3_addresses.listed_targets(call.url, call.body) | s3_addresses.renamed_targets(call)
    implied = s3_addresses.other_addresses(call, named, with_bucket=has_succeeded)
    return Paths(named, implied, target_of(call.url) if has_succeeded and call.model is None else None)


async def invalidate_for(call: Call, paths: Paths) -> None:
    await invalidate(call.cover.fleets_of(call.url), paths, call.news_s, is_async=call.is_async)


async def invalidate(fleets: Fleets, paths: Paths, wait_s: float | None, *, is_async: bool) -> None:
    """Invalidate paths in each fleet. The work continues if an async caller is cancelled or gives up after `wait_s`."""
    if not await waits.tell(_invalidate_all(fleets, paths, is_async=is_async), wait_s, is_async=is_async):
        warn_once(_RETURNED_EARLY)


def delete_places(node: Node, places: list[Place], call: Call) -> bool | Coroutine[Any, Any, bool]:
    """Delete the generations that the driver has named. Return False if the node must start or catch up first."""
    if not is_ready(node):
        return False
    batch: tuple[Any, ...] = places, [], True, True, 0, True  # quiet, hasty, without a timeout, and of results
    try:
        if call.is_async:
            client = node.loops.client(asyncio.get_running_loop())
            confirmation: Any = _Confirmation(node)
            client.change_many(batch, confirmation)
            contextvars.Context().run(client.run)  # on one host without a journal, this saves a loop iteration
            confirmed: bool | Coroutine[Any, Any, bool] = confirmation.done() or confirmation.wait(call.news_s)
            return confirmed
        node.ready().change_many(*batch)
        node.note_write()
    except expected(Error) as error:
        _warn(error)
    return True


class _Confirmation:
    """Receives the engine's reply like a future, but survives the cancellation of its caller."""

    _is_done = False
    _waiter: asyncio.Future[None] | None = None

    def __init__(self, node: Node) -> None:
        self._node = node

    def done(self) -> bool:
        return self._is_done

    def set_result(self, _report: object) -> None:
        self._end()
        self._node.note_write()

    def set_exception(self, error: BaseException) -> None:
        self._end()
        _warn(error)

    def _end(self) -> None:
        self._is_done = True
        self._wake()

    def _wake(self) -> None:
        if self._waiter is not None and not self._waiter.done():
            self._waiter.set_result(None)

    async def wait(self, wait_s: float | None) -> bool:
        loop = asyncio.get_running_loop()
        self._waiter = loop.create_future()
        timer = None if wait_s is None else loop.call_later(wait_s, self._wake)
        try:
            await self._waiter
        finally:
            if timer is not None:
                timer.cancel()
        if not self._is_done:
            warn_once(_RETURNED_EARLY)
        return True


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
    except expected(Error) as error:
        _warn(error)


def _warn(error: BaseException) -> None:
    if isinstance(error, ClosedError):
        warn_once("A write through a shielded client has invalidated nothing, because this worker has left the fleet")
    else:
        warn_once(f"A write through a shielded client may not have invalidated its path: {error}")
