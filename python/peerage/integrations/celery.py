"""For Celery. Call it once, where the application is made:

    from peerage.integrations import celery

    celery.connect()

Each process of a prefork pool is a node of its own. It joins the others before its first task, and leaves gracefully
when it is replaced (`worker_max_tasks_per_child`) or the worker stops. With another pool, the worker is one node.
"""

from __future__ import annotations

from typing import Any

from celery import signals  # type: ignore[import-untyped]

from .._base.patches import install
from .._node.node import close_all, start_all
from .._node.processes._servers.celery import stop_flag
from ._hooks import expect_caches


def connect() -> None:
    """Start this process's nodes with each worker process, and close them when it shuts down."""
    # Celery keeps receivers weakly: a function of this module stays.
    with install("celery.workers") as patch:
        patch.connect(signals.worker_init, _renew_stop_flag)
        patch.connect(signals.worker_shutting_down, _announce_stop)
        patch.connect(signals.worker_shutdown, _renew_stop_flag)
        patch.connect(signals.worker_process_init, _start)
        patch.connect(signals.worker_ready, _start_without_processes)
        patch.connect(signals.worker_process_shutdown, _close)
        patch.connect(signals.worker_shutdown, _close)


def _renew_stop_flag(**said: Any) -> None:
    stop_flag.renew()


def _announce_stop(**said: Any) -> None:
    stop_flag.set()


def _start(**said: Any) -> None:
    if stop_flag.is_set():  # a replacement that is forked during the stop would be killed with the saved cache
        return
    expect_caches()
    start_all()


def _start_without_processes(sender: Any, **said: Any) -> None:
    """The main process of a prefork pool runs no tasks."""
    if not getattr(sender.pool, "uses_semaphore", False):
        _start()


def _close(**said: Any) -> None:
    close_all()
