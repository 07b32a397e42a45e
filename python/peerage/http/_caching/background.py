"""Runs the revalidations of `background=True`: in threads, or for an async client in tasks."""

from __future__ import annotations

import asyncio
import contextvars
import functools
import os
import threading
from collections.abc import Callable, Coroutine
from typing import Any, NamedTuple

from ..._base import between_tests
from ..._base.greenlets import run_to_end
from ..._base.interruptions import expected, ignoring

RUNNING_MAX = 64  # beyond this, a stale response is served without a revalidation, and a later caller tries again
TEST_WAIT_S = 5.0

Job = Callable[[], Coroutine[Any, Any, object]]


class _Running(NamedTuple):
    end: threading.Event | asyncio.Task[object]
    owners: tuple[object, ...]


_running: dict[bytes, _Running] = {}  # by the key of the entry
os.register_at_fork(after_in_child=_running.clear)


def has_room_for(key: bytes) -> bool:
    """Return whether a job may start for this key. Each key has at most one."""
    if key not in _running and len(_running) < RUNNING_MAX:
        return True
    for other, running in _running.copy().items():
        if isinstance(running.end, asyncio.Task) and running.end.get_loop().is_closed():
            _running.pop(other, None)
    return key not in _running and len(_running) < RUNNING_MAX


def start_task(key: bytes, job: Job, owners: tuple[object, ...]) -> None:
    """Start a job as a task in the caller's context. Closing any of the `owners` waits for the job."""
    task = asyncio.get_running_loop().create_task(job())
    _running[key] = _Running(task, owners)
    task.add_done_callback(lambda _: _running.pop(key, None))


def start_thread(key: bytes, job: Job, owners: tuple[object, ...]) -> None:
    """Start a job in a thread, as `start_task` does for an async client."""
    done = threading.Event()

    def end() -> None:
        _running.pop(key, None)
        done.set()

    def run() -> None:
        try:
            run_to_end(job())
        finally:
            end()

    # The thread is a daemon, because a request without a timeout must not keep the process from exiting.
    thread = threading.Thread(target=contextvars.copy_context().run, args=(run,), name="peerage-http", daemon=True)
    if _running.setdefault(key, _Running(done, owners)).end is done:
        try:
            thread.start()
        except expected(RuntimeError):
            end()


def closing_later(close: Callable[..., Any]) -> Callable[..., Any]:
    """Return a method that closes a pool or client after its revalidation threads have ended."""

    def close_after_revalidations(owner: object, *arguments: Any, **options: Any) -> Any:
        try:
            for end in _ends_of(owner):
                if isinstance(end, threading.Event):
                    end.wait()
        finally:
            result = close(owner, *arguments, **options)
        return result

    return functools.wraps(close)(close_after_revalidations)


def aclosing_later(close: Callable[..., Any]) -> Callable[..., Any]:
    """Return an async method that closes a pool or client after its tasks in this loop. Cancelling it cancels them."""

    async def close_after_revalidations(owner: object, *arguments: Any, **options: Any) -> Any:
        try:
            if tasks := [end for end in _ends_of(owner) if isinstance(end, asyncio.Task)]:
                loop = asyncio.get_running_loop()
                await asyncio.gather(*(task for task in tasks if task.get_loop() is loop), return_exceptions=True)
        finally:
            result = await close(owner, *arguments, **options)
        return result

    return functools.wraps(close)(close_after_revalidations)


def _ends_of(owner: object) -> list[threading.Event | asyncio.Task[object]]:
    return [running.end for running in _running.copy().values() if any(each is owner for each in running.owners)]


def _end_all() -> None:
    for end, _ in _running.copy().values():
        if isinstance(end, threading.Event):
            end.wait(TEST_WAIT_S)
        else:
            with ignoring(RuntimeError):  # its loop is closed
                end.get_loop().call_soon_threadsafe(end.cancel)


between_tests.resets.append(_end_all)
