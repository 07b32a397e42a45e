"""Decides whom a closing node still serves with new leases: only the work that it waits for.

A scheduled job is served for the first JOB_GRACE_S of the close, because it may loop until it gets `ClosedError`.
The work of an owned name is served until it ends, because its last save must not be lost.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import math
import threading
import time
from collections.abc import Coroutine, Iterator
from typing import Any, Literal, TypeVar

T = TypeVar("T")

JOB_GRACE_S = 5.0
REFUSAL = (
    f"the peer layer is closing. It still serves a scheduled job for {JOB_GRACE_S:g} s, and an owned name until its "
    "last save has ended. A thread that works for one of those needs its context, as asyncio.to_thread passes it on"
)

work: contextvars.ContextVar[Literal["job", "owned", ""]] = contextvars.ContextVar("peerage.work", default="")


def create_owned_task(coroutine: Coroutine[Any, Any, T], name: str | None = None) -> asyncio.Task[T]:
    """Create a task that counts as the work of an owned name."""
    context = contextvars.copy_context()
    context.run(work.set, "owned")
    return context.run(asyncio.create_task, coroutine, name=name)


class Closing:
    """Tracks the phase in which a closed node waits for its jobs and owned names."""

    def __init__(self) -> None:
        self._began_at: float | None = None  # None outside of that phase
        self._awaits_save = False
        self._older_threads: set[threading.Thread] = set()  # those that ran before that phase
        self._async_jobs: set[int] = set()  # the threads that wait for one

    @property
    def is_under_way(self) -> bool:
        return self._began_at is not None

    def begin(self) -> None:
        self._older_threads = set(threading.enumerate())
        self._began_at = time.monotonic()

    def end(self) -> None:
        self._began_at = None
        self._older_threads = set()

    @contextlib.contextmanager
    def awaiting_save(self) -> Iterator[None]:
        """Also serve asyncio's default executor and new threads during the block, because they inherit no context."""
        self._awaits_save = True
        try:
            yield
        finally:
            self._awaits_save = False

    @contextlib.contextmanager
    def awaiting_async_job(self) -> Iterator[None]:
        """Serve asyncio's default executor like a job during the block."""
        self._async_jobs.add(threading.get_ident())
        try:
            yield
        finally:
            self._async_jobs.discard(threading.get_ident())

    def seconds_left(self) -> float:
        """Return for how long the caller is still served. Outside of the phase, it sets no limit."""
        began_at = self._began_at
        if began_at is None or work.get() == "owned":
            return math.inf
        grace_s = began_at + JOB_GRACE_S - time.monotonic()
        if work.get() == "job":
            return grace_s
        thread = threading.current_thread()
        is_executor = thread.name.startswith("asyncio_")
        if self._awaits_save and (is_executor or thread not in self._older_threads):
            return math.inf
        if self._async_jobs and is_executor:
            return grace_s
        return 0.0
