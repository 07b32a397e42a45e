"""Counts each wait that peerage adds to a request against its caller's read timeout.

    the fleet     a quarter of the timeout, for the node's start and all lookups. The request is then sent uncached
    a queue       until a quarter of the timeout is left. With less, an overloaded upstream would get only requests
                  that time out
    a pause       the whole timeout. Its end is known, so a longer one refuses at once
    news          an invalidation or a pause may take as long as a queue, and at least long enough to get past one
                  stalled worker. But it must not let a total timeout fail a request that the upstream has answered

`_caching/coalescing.py` counts the wait for another caller's fetch.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import functools
import os
import threading
import time
from collections.abc import Callable, Coroutine, Hashable, Iterator
from concurrent.futures import Future, wait
from typing import Any

from ..._base import greenlets
from ..._base.interruptions import expected
from ..._cache.integration_api import is_ready
from ..._native import LoadTimeout
from ..._node.node import Node
from .._model.calls import Call

FLEET_SHARE = 1 / 4
QUEUE_SHARE = 3 / 4
PAUSE_SHARE = 1.0
LOOKUP_S_MIN = 0.1  # a caller with little time left may still find what is stored
PEER_TIMEOUT_S = 0.25  # the default of that setting
NEWS_ROUNDS = 2  # one reaches the key's owner, and one the holders of its copies
STALL_FACTOR = 2  # a stalled owner costs as much time again, until its backup stands in

Job = Callable[[], Coroutine[Any, Any, object]]
TimedJob = Callable[[float | None], Coroutine[Any, Any, object]]  # it raises LoadTimeout after these seconds

_tasks: set[asyncio.Task[object]] = set()  # a loop refers to its tasks only weakly
_shared_runs: dict[Hashable, Future[object]] = {}
os.register_at_fork(after_in_child=_shared_runs.clear)


def fleet_s(call: Call) -> float | None:
    """Return for how long a call may wait for the node's start or a lookup. None: it has no timeout."""
    timeout_s = call.read_timeout_s
    return max(timeout_s * FLEET_SHARE - call.waited_s, LOOKUP_S_MIN) if timeout_s else None


def queue_s(call: Call, share: float = QUEUE_SHARE) -> float | None:
    """Return for how long a call may wait in a throttle, which may use up this share of its timeout."""
    timeout_s = call.read_timeout_s
    return max(timeout_s * share - call.waited_s, 0.0) if timeout_s else None


def news_s(call: Call, node: Node, sent_at: float | None = None) -> float | None:
    """Return for how long a call may wait until the fleet has its news. `sent_at` is by `time.time`."""
    left_s = queue_s(call)
    if left_s is None:
        return None
    sending_s = 0.0 if sent_at is None else max(time.time() - sent_at, 0.0)
    least_s = STALL_FACTOR * healthy_s(node)
    if (total_s := call.total_timeout_s) is not None:
        least_s = min(least_s, max(total_s - call.waited_s - sending_s, 0.0) / 2)
    return max(left_s - sending_s, least_s)


def healthy_s(node: Node) -> float:
    """Return the time within which a healthy fleet has a node's news."""
    return NEWS_ROUNDS * float(node.settings.get("timeout") or PEER_TIMEOUT_S)


@contextlib.contextmanager
def counted(call: Call) -> Iterator[None]:
    """Take the time of the block off the call's timeout."""
    began = time.monotonic()
    try:
        yield
    finally:
        call.count_wait(began)


async def news_ends_within(wait_s: float | None, job: TimedJob, node: Node, *, is_async: bool) -> bool:
    """Run an invalidation, which may be repeated, and return whether it has ended within `wait_s`.

    Its caller runs it. It begins again in a thread or task only if that caller runs out of time, or is cancelled.
    """
    if wait_s != 0 and is_ready(node):
        try:
            await job(wait_s)
        except expected(LoadTimeout):
            wait_s = 0.0
        except asyncio.CancelledError:
            if is_async:
                _start_task(functools.partial(job, None))
            raise
        else:
            return True
    return await ends_within(wait_s, functools.partial(job, None), node, is_async=is_async)


async def ends_within(wait_s: float | None, job: Job, node: Node, *, is_async: bool, name: Hashable = None) -> bool:
    """Run a job that waits for a node's fleet, and return whether it has ended in time. If so, raise its exception.

    The job goes on when its caller leaves. Sync callers who pass the same `name` share one run."""
    if is_async:
        return await _task_ends_within(wait_s, job)
    if wait_s is not None and (node.enabled or node.has_redis) and not greenlets.is_hub_held():
        if (outcome := _run_in_thread(job, name)) is not None:
            return _future_ends_within(wait_s, outcome)
    await job()
    return True


def _start_task(job: Job) -> asyncio.Task[object]:
    task = asyncio.get_running_loop().create_task(job())
    _tasks.add(task)
    task.add_done_callback(_forget)
    return task


async def _task_ends_within(wait_s: float | None, job: Job) -> bool:
    task = _start_task(job)
    await asyncio.wait([task], timeout=wait_s)
    if task.done():
        task.result()
    return task.done()


def _forget(task: asyncio.Task[object]) -> None:
    _tasks.discard(task)
    if not task.cancelled():
        task.exception()  # or asyncio would log it as lost


def _run_in_thread(job: Job, name: Hashable) -> Future[object] | None:
    """Run a job in its caller's context, and return its future. Return None if the process can start no thread."""
    if (shared := _shared_runs.get(name)) is not None:
        return shared
    outcome: Future[object] = Future()
    context = contextvars.copy_context()

    def run() -> None:
        if name is not None:
            _shared_runs[name] = outcome
        try:
            try:
                context.run(greenlets.run_to_end, job())
            finally:
                _shared_runs.pop(name, None)
        except BaseException as error:
            outcome.set_exception(error)
        else:
            outcome.set_result(None)

    # It is no daemon, so that a script's last invalidation is not lost. A subclass would miss a later patch of gevent.
    try:
        threading.Thread(target=run, name="peerage-http-wait", daemon=False).start()
    except expected(RuntimeError):
        return None
    return outcome


def _future_ends_within(wait_s: float, outcome: Future[object]) -> bool:
    if not wait([outcome], min(wait_s, threading.TIMEOUT_MAX)).done:
        return False
    outcome.result()
    return True
