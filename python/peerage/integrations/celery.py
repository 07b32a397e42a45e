"""For Celery. Call it once, where the application is made:

    from peerage.integrations import celery

    celery.connect()

Each process of a prefork pool is a node of its own. It joins the others before its first task, and leaves gracefully
when it is replaced (`worker_max_tasks_per_child`) or the worker stops. With another pool, the worker is one node.
"""

from __future__ import annotations

from typing import Any

from celery import signals  # type: ignore[import-untyped]

import peerage._release  # noqa: F401

from .._patches import install
from ..node import close_all, start_all
from ._hooks import expect_caches


def connect() -> None:
    """Start this process's nodes with each worker process, and close them when it shuts down."""
    # Celery keeps receivers weakly: a function of this module stays.
    with install("celery.workers") as patch:
        patch.connect(signals.worker_process_init, _start)
        patch.connect(signals.worker_ready, _start_without_processes)
        patch.connect(signals.worker_process_shutdown, _close)
        patch.connect(signals.worker_shutdown, _close)


def _start(**said: Any) -> None:
    expect_caches()
    start_all()


def _start_without_processes(sender: Any, **said: Any) -> None:
    """The main process of a prefork pool runs no tasks."""
    if not getattr(sender.pool, "uses_semaphore", False):
        _start()


def _close(**said: Any) -> None:
    close_all()
