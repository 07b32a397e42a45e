"""Lets a request wait until the fleet has its *news*: an invalidation, or the beginning of a pause.

That wait has no limit, unless the library itself would cancel a request that the upstream has answered
(`Call.news_s`). native/core/http/waits.h divides the read timeout among all other waits.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Coroutine, Iterator
from typing import Any

from ..._node.node import Node
from .._model.calls import Call

FLEET_SHARE = 1 / 4  # these three constants match native/core/http/waits.h and waits.c
QUEUE_SHARE = 3 / 4
LOOKUP_S_MIN = 0.1
PEER_TIMEOUT_S = 0.25  # the default of the setting `timeout`
NEWS_ROUNDS = 2  # one round trip reaches the key's owner, and a second the holders of its copies

_tasks: set[asyncio.Task[object]] = set()  # a loop refers to its tasks only weakly


def healthy_s(node: Node) -> float:
    """Return the time within which a healthy fleet confirms a node's update."""
    return NEWS_ROUNDS * float(node.settings.get("timeout") or PEER_TIMEOUT_S)


@contextlib.contextmanager
def counted(call: Call) -> Iterator[None]:
    """Take the time of the block off the call's timeout."""
    began = time.monotonic()
    try:
        yield
    finally:
        call.count_wait(began)


async def tell(news: Coroutine[Any, Any, object], wait_s: float | None, *, is_async: bool) -> bool:
    """Run a coroutine that tells the fleet something, and return whether it has ended within `wait_s`.

    A sync caller always waits to the end. An async caller runs the coroutine in a task that survives cancellation."""
    if not is_async:
        await news
        return True
    task = asyncio.get_running_loop().create_task(news)
    _tasks.add(task)
    task.add_done_callback(_forget)
    await asyncio.wait([task], timeout=wait_s)
    if task.done():
        task.result()
    return task.done()


def _forget(task: asyncio.Task[object]) -> None:
    _tasks.discard(task)
    if not task.cancelled():
        task.exception()  # or asyncio would log it as lost
