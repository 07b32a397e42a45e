"""Decides whom a closing node still serves with new leases: only the work that it waits for.

A scheduled job is served for the first JOB_GRACE_S of the close, because it may loop until it gets `ClosedError`.
The work of an owned name is served until it ends, because its last save must not be lost.

A context variable marks both kinds of work. Executors and queues don't pass it on, so their helpers may be unmarked.
While the close waits for a last save, every caller is therefore served. Code outside the worker's event loop counts as
a job while an async job runs, and if the worker held a name when the close began.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import math
import threading
import time
from collections.abc import Callable, Coroutine, Iterator, Sized
from typing import Any, Literal, TypeVar

T = TypeVar("T")

JOB_GRACE_S = 5.0
REFUSAL = (
    f"the peer layer is closing. It still serves a scheduled job for {JOB_GRACE_S:g} s, and an owned name until its "
    "last save has ended. Code that works for one of those needs its context, as asyncio.to_thread passes it on"
)

work: contextvars.ContextVar[Literal["job", "owned", ""]] = contextvars.ContextVar("peerage.work", default="")


def create_owned_task(coroutine: Coroutine[Any, Any, T], name: str | None = None) -> asyncio.Task[T]:
    """Create a task that counts as the work of an owned name."""
    context = contextvars.copy_context()
    context.run(work.set, "owned")
    return context.run(asyncio.create_task, coroutine, name=name)


class Closing:
    """Tracks the phase in which a closed node waits for its jobs and owned names."""

    def __init__(self, main_loop: Callable[[], asyncio.AbstractEventLoop | None]) -> None:
        self._main_loop = main_loop
        self._began_at: float | None = None  # None outside of that phase
        self._awaits_save = False
        self._held_names: dict[str, Sized] = {}  # by the name of their set
        self._began_with_names = False
        self._async_jobs: set[int] = set()  # the threads that wait for one

    @property
    def is_under_way(self) -> bool:
        return self._began_at is not None

    def begin(self) -> None:
        self._began_with_names = any(self._held_names.values())
        self._began_at = time.monotonic()

    def end(self) -> None:
        self._began_at = None

    def watch_names(self, set_name: str, held: Sized) -> None:
        """Register the collection of the names that this worker holds in one set of owned names."""
        self._held_names[set_name] = held

    @contextlib.contextmanager
    def awaiting_save(self) -> Iterator[None]:
        """Serve every caller during the block."""
        self._awaits_save = True
        try:
            yield
        finally:
            self._awaits_save = False

    @contextlib.contextmanager
    def awaiting_async_job(self) -> Iterator[None]:
        """Serve code outside the worker's event loop like a job during the block."""
        self._async_jobs.add(threading.get_ident())
        try:
            yield
        finally:
            self._async_jobs.discard(threading.get_ident())

    def seconds_left(self) -> float:
        """Return for how long the caller is still served. Outside of the phase, it sets no limit."""
        began_at = self._began_at
        if began_at is None or self._awaits_save or work.get() == "owned":
            return math.inf
        grace_s = began_at + JOB_GRACE_S - time.monotonic()
        if work.get() == "job":
            return grace_s
        loop = asyncio._get_running_loop()
        if loop is not None and loop is self._main_loop():
            return 0.0
        if self._async_jobs or self._began_with_names:
            return grace_s
        return 0.0
