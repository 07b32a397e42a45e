"""The adapter for the processes of Celery's prefork pool.

They are guests (client-only members), unless the application calls `connect` of `integrations/celery.py`.
"""

from __future__ import annotations

import functools
import importlib
import mmap
import os
import signal
import sys
from collections.abc import Callable
from types import FrameType

from ...._base.patches import install
from .._stacks import place_of, search
from .base import Frames, ServerAdapter, ServerProcess
from .names import local

POOL = "billiard.pool", "__call__"
COMMAND = "celery.bin.celery", "main"
SETTING_UP = "celery.worker.worker", "setup_instance"
RUNNING = "celery.worker.worker", "start"


class StopFlag:
    """Signals a shutdown from Celery's main process to its forked children, through shared memory.

    Celery itself tells them nothing until their tasks have ended."""

    def __init__(self) -> None:
        self._byte: mmap.mmap | None = None

    def renew(self) -> None:
        """Create a new flag that is not set. Call it in the main process, before it forks."""
        self._byte = mmap.mmap(-1, 1)

    def set(self) -> None:
        if self._byte:
            self._byte[0] = 1

    def is_set(self) -> bool:
        return bool(self._byte and self._byte[0])


stop_flag = StopFlag()


def _pool_process(frame: FrameType) -> ServerProcess:
    return ServerProcess("other", os.getppid())


def _frame_at(*places: tuple[str, str]) -> FrameType | None:
    """Return a frame of Celery's main process. The processes of its pool have inherited that stack."""
    if not any(module in sys.modules for module, _ in places):
        return None
    return search(lambda stack: next((frame for frame in stack if place_of(frame) in places), None))


class Celery(ServerAdapter):
    markers = {POOL: _pool_process}
    other_functions = COMMAND, SETTING_UP, RUNNING

    def patch_guest_exit(self, close: Callable[[], None]) -> None:
        if "celery.signals" in sys.modules:
            _close_with_pool_process(close)

    def is_pool_stopping(self) -> bool:
        return stop_flag.is_set()

    def count_workers(self, frames: Frames) -> int:
        frame = _frame_at(SETTING_UP, RUNNING)
        if not frame:  # `celery worker` loads the application before it knows its pool size, which is at least 1
            return 1 if "worker" in sys.argv and _frame_at(COMMAND) else 0
        pool = local(frame, "self", "pool_cls")
        if getattr(pool, "__module__", pool) not in ("celery.concurrency.prefork", "prefork", "processes"):
            return 1
        count = local(frame, "self", "concurrency")
        return count if isinstance(count, int) else os.cpu_count() or 1

    def before_serving(self, check: Callable[[], None]) -> None:
        if "celery" in sys.modules:
            _check_at_setup(check)

    def halt(self, frames: Frames, error: Exception) -> None:
        """Start a warm shutdown if tasks are already running, so that only the refused tasks fail."""
        if _frame_at(RUNNING):
            os.kill(os.getppid() if POOL in frames else os.getpid(), signal.SIGTERM)
            raise error


@functools.cache
def _check_at_setup(check: Callable[[], None]) -> None:
    with install("celery.refusal") as patch:
        patch.connect(importlib.import_module("celery.signals").worker_init, lambda **_: check(), weak=False)


@functools.cache
def _close_with_pool_process(close: Callable[[], None]) -> None:
    """Close the nodes before a pool process ends by `os._exit`. Such a process owns the keys while no worker runs."""
    with install("celery.exit") as patch:
        patch.connect(sys.modules["celery.signals"].worker_process_shutdown, lambda **_: close(), weak=False)
