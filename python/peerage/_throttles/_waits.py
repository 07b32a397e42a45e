"""Starts the node for a throttle, and waits for the engine: in a thread, a greenlet or a task.

A throttle never raises because peerage itself fails. A node that can't start enforces the limits locally. A node that
is closed, or out of file descriptors, can't wake a caller, so the caller polls its ticket after a short sleep.
"""

from __future__ import annotations

import asyncio
import time

from .. import _native
from .._base import greenlets
from .._base.interruptions import expected
from .._base.warn_once import warn_once
from .._node.node import Node
from . import _saved_pauses

RETRY_S = 0.01


def is_prepared(node: Node) -> bool:
    return node.is_running and node.throttles_life == node.life


def prepare(node: Node) -> None:
    """Start the node, and give it the pauses that earlier workers have saved."""
    greenlets.run_to_end(aprepare(node, is_async=False))


async def aprepare(node: Node, *, is_async: bool = True) -> None:
    """Do the work of `prepare`. It suspends only with `is_async`."""
    greenlets.refuse()
    try:
        if is_async:
            await node.aready()
        else:
            node.ready()
        if node.enabled:
            await _saved_pauses.arestore(node, is_async=is_async)
    except expected(_native.Error, OSError) as error:
        if not node.is_running and not isinstance(error, _native.ClosedError):
            node.check_settings()  # invalid settings must raise, and are not worked around
            warn_once(f"Throttles count for this process alone, because the peer layer can't start: {error}")
    if node.is_running:
        node.throttles_life = node.life


def wait(node: Node, ticket: _native.Ticket | None, timeout_ms: int = 0) -> None:
    """Wait until the ticket may have a verdict. Without a ticket, wait until the decider has this node's updates."""
    try:
        engine = node.ready() if node.in_greenlets and node.is_running else node.native
        if isinstance(engine, greenlets.HubNode):
            engine.throttle_wait(ticket, timeout_ms)
        else:
            _native.throttle_wait(engine, (ticket, timeout_ms))
    except expected(_native.Error):
        if ticket is not None:
            time.sleep(RETRY_S)


async def await_engine(node: Node, ticket: _native.Ticket | None, timeout_ms: int = 0) -> None:
    """Do the same as `wait`, from an event loop."""
    loop = asyncio.get_running_loop()
    future = loop.create_future()
    try:
        if not node.is_running:
            node.check_open()
        client = node.loops.client(loop)
        try:
            client.throttle_wait((ticket, timeout_ms), future)
            await future
        finally:
            client.leave(future)
    except expected(_native.Error):
        if ticket is not None:
            await asyncio.sleep(RETRY_S)
