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
from .s3_deletes import listed_targets

Fleets = Mapping[Node, Collection[bytes]]  # the nodes of a request's shields, each with the names of their caches


def paths_of_write(call: Call, *, has_succeeded: bool) -> Paths:
    """A failed write spares the paths above it, because their stale lists may have to hide an outage."""
    named = written_targets(call.url, call.response_headers)
    if "?" in call.url:
        named |= listed_targets(call.url, call.body) | s3_addresses.renamed_targets(call)
    implied = s3_addresses.other_addresses(call, named, with_bucket=has_succeeded)
    return Paths(named, implied, target_of(call.url) if has_succeeded and call.model is None else None)


async def invalidate_for(call: Call, paths: Paths) -> None:
    await invalidate(call.cover.fleets_of(call.url), paths, waits.news_s(call), is_async=call.is_async)


async def invalidate(fleets: Fleets, paths: Paths, wait_s: float | None, *, is_async: bool) -> None:
    """Invalidate paths in each fleet. That goes on if an async caller is cancelled, or leaves after `wait_s`."""
    await _tell(_invalidate_all(fleets, paths, is_async=is_async), wait_s, is_async=is_async)


def delete_places(node: Node, places: list[Place], call: Call) -> bool | Coroutine[Any, Any, bool]:
    """Delete the generations that the driver has named. Return False if the node must start or catch up first."""
    if not is_ready(node):
        return False
    batch: tuple[Any, ...] = places, [], True, True  # quiet and hasty
    try:
        if call.is_async:
            loop = asyncio.get_running_loop()
            client = node.loops.client(loop)
            confirmed: asyncio.Future[Any] = asyncio.Future(loop=loop)
            client.change_many(batch, confirmed)
            contextvars.Context().run(client.run)  # on one host, that spares a turn of the loop
            if not confirmed.done():
                return _tell(_confirm(node, confirmed), waits.news_s(call), is_async=True)
            confirmed.result()
        else:
            node.ready().change_many(*batch)
        node.note_write()
    except expected(Error) as error:
        _warn(error)
    return True


async def _confirm(node: Node, confirmed: asyncio.Future[Any]) -> None:
    try:
        await confirmed
        node.note_write()
    except expected(Error) as error:
        _warn(error)


async def _tell(news: Coroutine[Any, Any, None], wait_s: float | None, *, is_async: bool) -> bool:
    if not await waits.tell(news, wait_s, is_async=is_async):
        warn_once("A write has returned before all workers had its invalidation, because its timeout was running out")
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


def _warn(error: Error) -> None:
    if isinstance(error, ClosedError):
        warn_once("A write through a shielded client has invalidated nothing, because this worker has left the fleet")
    else:
        warn_once(f"A write through a shielded client may not have invalidated its path: {error}")
